//! Creates the probe `tls`.

use std::sync::Arc;

use crate::error::Cause;
use firedrill_http::tls::Trust;
use firedrill_probe::Probe;
use firedrill_probe::tls::{Encryption, Options, Protocol};
use firedrill_record::inventory::AddressBook;
use firedrill_scenario::fault::{Leaders, SeededRng, Selector};
use firedrill_scenario::plan::Plan;
use firedrill_scenario::{ClientSpec, Scenario, TlsProbe, TlsProtocol, TlsVersion};

pub(super) fn create(
    scenario: &Scenario,
    plan: &Plan,
    spec: &TlsProbe,
    book: &AddressBook,
) -> Result<Arc<dyn Probe>, Cause> {
    let (groups, leaders, draw) =
        (&scenario.members, &Leaders::new(), SeededRng::new(plan.seed, "tls"));
    let nodes = Selector { inventory: &plan.inventory, groups, leaders, clients_in: None, draw }
        .choose(&spec.nodes)?;
    let group = spec.nodes.groups().into_iter().next().filter(|_| spec.port == "client");
    let port = group.map_or_else(|| spec.port.clone(), |group| scenario.group_port(&group));
    let protocol = match (spec.protocol(scenario), spec.client(scenario)) {
        (TlsProtocol::Direct, _) => Protocol::Direct,
        (TlsProtocol::Postgres, Some(ClientSpec::Postgres(client))) => {
            Protocol::Postgres(client.user.clone(), client.database.clone())
        }
        (TlsProtocol::Postgres, _) => Protocol::Postgres("postgres".into(), "postgres".into()),
        #[cfg(feature = "mysql")]
        (TlsProtocol::Mysql, Some(ClientSpec::Mysql(client))) => {
            Protocol::Mysql(Some(super::mysql::probe_login(client.clone())))
        }
        (TlsProtocol::Mysql, _) => Protocol::Mysql(None),
    };
    let tls = super::tls_config(spec.options());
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
        server_name: tls.server_name,
        needs_version_13: spec.min_version == TlsVersion::V13,
        valid_for: spec.valid_for.0,
        refuses_plaintext: spec.refuses_plaintext(),
        timeout: spec.timeout.0,
    })))
}
