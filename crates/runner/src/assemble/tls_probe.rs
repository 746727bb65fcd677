//! Creates the probe `tls`.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::Cause;
use firedrill_core::ssl_mode::PlaintextAccess;
use firedrill_http::tls::Trust;
use firedrill_probe::Probe;
use firedrill_probe::tls::{AtAddress, Encryption, Options, Protocol, Rules};
use firedrill_record::inventory::AddressBook;
use firedrill_scenario::fault::{Leaders, SeededRng, Selector};
use firedrill_scenario::plan::Plan;
use firedrill_scenario::{ClientSpec, PostgresClient, Scenario, TlsProbe, TlsProtocol, TlsVersion};

/// How many paths a port that redirects to HTTPS is asked for.
const PATHS_MAX: usize = 10;

pub(super) fn create(
    scenario: &Scenario,
    plan: &Plan,
    spec: &TlsProbe,
    book: &AddressBook,
) -> Result<Arc<dyn Probe>, Cause> {
    let groups = &scenario.members;
    let leaders = &Leaders::new();
    let draw = SeededRng::new(plan.seed, "tls");
    let nodes = Selector {
        inventory: &plan.inventory,
        dependencies: &Default::default(),
        groups,
        leaders,
        clients_in: None,
        draw,
    }
    .choose(&spec.nodes)?;
    let port = match spec.nodes.groups().into_iter().next() {
        Some(group) if spec.port == "client" => scenario.group_port(&group),
        _ => spec.port.clone(),
    };
    let protocol = match (spec.protocol(scenario), spec.client(scenario)) {
        (TlsProtocol::Direct, _) => Protocol::Direct,
        (TlsProtocol::Postgres, client) => {
            let client = match client {
                Some(ClientSpec::Postgres(client)) => Some(client),
                _ => None,
            };
            let name = |own: &Option<String>, of_client: Option<&String>| {
                own.as_ref().or(of_client).map_or("postgres".into(), String::clone)
            };
            let user = name(&spec.user, client.map(|client| &client.user));
            let database = name(&spec.database, client.map(|client| &client.database));
            let rules =
                Rules { has_login: client.is_some(), read: rule_reader(client, &user, &database) };
            Protocol::Postgres(user, database, rules)
        }
        #[cfg(feature = "mysql")]
        (TlsProtocol::Mysql, Some(ClientSpec::Mysql(client))) => {
            Protocol::Mysql(Some(super::mysql::probe_login(client.clone())))
        }
        (TlsProtocol::Mysql, _) => Protocol::Mysql(None),
    };
    let http = spec.client(scenario).and_then(ClientSpec::http).into_iter();
    let requests = http.flat_map(|http| http.all_requests().map(|(_, request)| request.target().1));
    let paths = requests.chain(["/"]).filter(|path| path.starts_with('/'));
    let paths: BTreeSet<_> = paths
        .map(|path| path.replace(|c: char| !c.is_ascii_graphic() || "{}".contains(c), ""))
        .collect();
    let mut options = spec.options();
    // A server that demands a certificate answers no request without one.
    if options.cert.is_none()
        && let Some(client) = spec.client(scenario).and_then(ClientSpec::tls)
    {
        options.cert = client.cert.clone();
        options.key = client.key.clone();
    }
    let tls = super::tls_config(options);
    let trust = match (&tls.ca, &tls.server_name) {
        (None, _) => Trust::Anything,
        (_, None) => Trust::Authority,
        _ => Trust::Name,
    };
    let mut config = tls.config_for(trust)?;
    // A resumed session would hide a new certificate.
    config.resumption = firedrill_probe::tls::Resumption::disabled();
    Ok(Arc::new(Encryption::new(Options {
        book: book.direct().view(Some(&nodes), &port),
        nodes,
        protocol,
        config: Arc::new(config),
        authorities: tls.authorities()?,
        server_name: tls.server_name,
        needs_version_13: spec.min_version == TlsVersion::V13,
        valid_for: spec.valid_for.0,
        paths: paths.into_iter().take(PATHS_MAX).collect(),
        needs_certificate: spec.needs_certificate(),
        refuses_plaintext: spec.refuses_plaintext(),
        timeout: spec.timeout.0,
    })))
}

/// Reads the rules of PostgreSQL as the client, or else as this user, without a password.
#[cfg(feature = "postgres")]
fn rule_reader(
    client: Option<&PostgresClient>,
    user: &str,
    database: &str,
) -> Option<AtAddress<String, PlaintextAccess>> {
    use firedrill_workload::client::postgres::{Login, read_rules};
    let own = || Login { user: user.into(), database: database.into(), ..Login::default() };
    let login = client.cloned().map_or_else(own, super::postgres_login);
    let refused = [user, database].map(String::from);
    Some(Box::new(move |address| Box::pin(read_rules(login.clone(), address, refused.clone()))))
}

#[cfg(not(feature = "postgres"))]
fn rule_reader(
    _: Option<&PostgresClient>,
    _: &str,
    _: &str,
) -> Option<AtAddress<String, PlaintextAccess>> {
    None
}
