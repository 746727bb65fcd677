//! Creates the probe `tls`.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::Cause;
use firedrill_core::address_book::AddressBook;
use firedrill_core::ssl_mode::PlaintextAccess;
use firedrill_http::tls::{Tls, Trust};
use firedrill_probe::Probe;
use firedrill_probe::tls::{AtAddress, Encryption, Options, Protocol, Rules};
use firedrill_scenario::fault::{Leaders, SeededRng, Selector};
use firedrill_scenario::plan::Plan;
use firedrill_scenario::{
    ClientSpec, PostgresClient, Scenario, TlsProbe, TlsProtocol, TlsVerify, TlsVersion,
};

/// How many paths a port that redirects to HTTPS is asked for.
const PATHS_MAX: usize = 10;

/// Creates the probe for the nodes that `spec` selects. `Err`: the selection or a file of its TLS options is invalid.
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
    let protocol = protocol(scenario, spec);
    let paths = request_paths(scenario, spec);
    let tls = tls_settings(scenario, spec);
    let trust = match spec.verify {
        TlsVerify::Name => Trust::Name,
        TlsVerify::Authority => Trust::Authority,
        TlsVerify::None => Trust::Anything,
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
        paths,
        needs_certificate: spec.needs_certificate(),
        refuses_plaintext: spec.refuses_plaintext(),
        timeout: spec.timeout.0,
    })))
}

/// The protocol in which the probe begins TLS, with the login that it needs.
fn protocol(scenario: &Scenario, spec: &TlsProbe) -> Protocol {
    match (spec.protocol(scenario), spec.client(scenario)) {
        (TlsProtocol::Direct, _) => Protocol::Direct,
        (TlsProtocol::Postgres, Some(ClientSpec::Postgres(client))) => {
            postgres_protocol(spec, Some(client))
        }
        (TlsProtocol::Postgres, _) => postgres_protocol(spec, None),
        #[cfg(feature = "mysql")]
        (TlsProtocol::Mysql, Some(ClientSpec::Mysql(client))) => {
            Protocol::Mysql(Some(super::mysql::probe_login(client.clone())))
        }
        (TlsProtocol::Mysql, _) => Protocol::Mysql(None),
    }
}

/// The user and the database are those of the probe, or else those of the client, or else `postgres`.
fn postgres_protocol(spec: &TlsProbe, client: Option<&PostgresClient>) -> Protocol {
    let name = |of_probe: &Option<String>, of_client: Option<&String>| {
        of_probe.as_ref().or(of_client).map_or("postgres".into(), String::clone)
    };
    let user = name(&spec.user, client.map(|client| &client.user));
    let database = name(&spec.database, client.map(|client| &client.database));
    let rules = Rules { has_login: client.is_some(), read: rule_reader(client, &user, &database) };
    Protocol::Postgres(user, database, rules)
}

/// `/` and the paths of the client's requests, sorted, with only visible ASCII characters other than braces.
fn request_paths(scenario: &Scenario, spec: &TlsProbe) -> Vec<String> {
    let mut paths = BTreeSet::from(["/".to_string()]);
    if let Some(http) = spec.client(scenario).and_then(ClientSpec::http) {
        for (_, request) in http.all_requests() {
            let (_, path) = request.target();
            if path.starts_with('/') {
                paths.insert(path.replace(|c: char| !c.is_ascii_graphic() || "{}".contains(c), ""));
            }
        }
    }
    paths.into_iter().take(PATHS_MAX).collect()
}

/// The probe's TLS options. The client's fill in those that it lacks.
fn tls_settings(scenario: &Scenario, spec: &TlsProbe) -> Tls {
    let mut options = spec.options();
    let client = spec.client(scenario);
    if let Some(of_client) = client.and_then(ClientSpec::tls).cloned() {
        // A server that demands a certificate answers no request without one.
        if options.cert.is_none() {
            options.cert = of_client.cert;
            options.key = of_client.key;
        }
        options.ca = options.ca.or(of_client.ca);
        options.server_name = options.server_name.or(of_client.server_name);
    }
    options.server_name = options.server_name.or_else(|| host_of_url(client?));
    super::tls_config(options)
}

/// The host name in the `url` of a client.
fn host_of_url(client: &ClientSpec) -> Option<String> {
    let http = client.http().filter(|http| http.node_access().is_none())?;
    let url = reqwest::Url::parse(http.url.as_ref()?.reveal()?).ok()?;
    url.domain().map(String::from)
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
