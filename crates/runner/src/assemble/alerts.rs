//! Creates the probes and receivers that the `alert` checks of a scenario need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::access::access;
use crate::drill::observation::Awaited;
use crate::drill::probing::{Probing, Receiver};
use crate::error::Error;
use firedrill_core::secret::Secret;
use firedrill_http::client::Access;
use firedrill_judge::{Spec, spec};
use firedrill_probe::alerts::{Alerts, Subject};
use firedrill_probe::instances::Selector;
use firedrill_record::history::Sample;
use firedrill_scenario::Scenario;

/// How often the state of an alert is asked for.
const PERIOD: Duration = Duration::from_secs(1);
/// How often the reason for its state is asked for, which takes several requests.
const DIAGNOSIS_PERIOD: Duration = Duration::from_secs(2);
/// How long to wait for the answer.
const TIMEOUT: Duration = Duration::from_secs(5);

fn checks(scenario: &Scenario) -> impl Iterator<Item = &spec::Alert> {
    scenario.checks.iter().filter_map(|check| match &check.value {
        Spec::Alert(spec) => Some(spec),
        _ => None,
    })
}

fn selector(spec: &spec::Alert) -> Selector {
    Selector { name: spec.name.clone(), labels: spec.labels.clone() }
}

/// The names of a check's samples. They include the server or the receiver if another check has a different one.
fn sample_names(scenario: &Scenario, spec: &spec::Alert) -> [String; 3] {
    let differs = |source: fn(&spec::Alert) -> &Option<String>| {
        let mut same = checks(scenario).filter(|other| other.selector() == spec.selector());
        source(spec).is_some()
            && same.any(|other| source(other).is_some() && source(other) != source(spec))
    };
    let server = differs(|spec| &spec.prometheus);
    let receiver = differs(|spec| &spec.receiver);
    let short = spec.samples();
    let long = spec.samples_by_source();
    let choose = |at: usize, is_long| if is_long { &long[at] } else { &short[at] }.clone();
    [choose(0, server), choose(1, server), choose(2, receiver)]
}

/// The scenario's only Prometheus server. A check with only a `receiver` asks it whether the alert was pending before
/// the fault, and why it does not arrive.
fn only_server(scenario: &Scenario) -> Option<&str> {
    let probes = scenario.probes.iter().filter_map(|probe| probe.prometheus.as_ref()?.url.reveal());
    let mut urls = checks(scenario).filter_map(|spec| spec.prometheus.as_deref()).chain(probes);
    urls.next().filter(|first| urls.all(|url| is_same_server(url, first)))
}

fn is_same_server(a: &str, b: &str) -> bool {
    a.trim_end_matches('/') == b.trim_end_matches('/')
}

/// The probes that sample the state of each alert, its diagnosis, and the other alerts if the check asks for them.
pub(super) fn probes(scenario: &Scenario) -> impl Iterator<Item = Result<Probing, Error>> {
    let mut all = BTreeMap::new();
    for spec in checks(scenario) {
        let Some(url) = spec.prometheus.as_deref().or_else(|| only_server(scenario)) else {
            continue;
        };
        let [state, others, _] = sample_names(scenario, spec);
        all.insert(Sample::diagnosis_of(&state), (spec, url, Subject::Diagnosis));
        if spec.no_other_alerts {
            all.insert(others, (spec, url, Subject::Others));
        }
        if spec.prometheus.is_some() {
            all.insert(state, (spec, url, Subject::State));
        } else {
            all.entry(state).or_insert((spec, url, Subject::StateIfKnown));
        }
    }
    all.into_iter().map(|(name, (spec, url, subject))| {
        let mut known = scenario.probes.iter().filter_map(|probe| probe.prometheus.as_ref());
        let access = match known.rfind(|p| p.url.reveal().is_some_and(|it| is_same_server(it, url)))
        {
            Some(p) => access(&p.auth, &p.headers, &p.tls, &p.proxy, p.timeout),
            None => Access { timeout: TIMEOUT, ..Access::default() },
        };
        let probe = Alerts::new(&access, Secret::literal(url), selector(spec), subject);
        let probe = Arc::new(
            probe.map_err(|e| Error::Alert { name: spec.name.clone(), source: e.into() })?,
        );
        let every = if subject == Subject::Diagnosis { DIAGNOSIS_PERIOD } else { PERIOD };
        Ok(Probing { name, every, lag: None, probe })
    })
}

/// The addresses on which the scenario expects notifications.
pub(super) fn receivers(scenario: &Scenario) -> Vec<Receiver> {
    let mut all: BTreeMap<&String, BTreeMap<String, Selector>> = BTreeMap::new();
    for spec in checks(scenario) {
        let Some(address) = &spec.receiver else { continue };
        let [.., name] = sample_names(scenario, spec);
        all.entry(address).or_default().insert(name, selector(spec));
    }
    let receivers = all.into_iter().map(|(address, alerts)| Receiver {
        address: address.clone(),
        alerts: alerts.into_iter().collect(),
    });
    receivers.collect()
}

/// The steps of an alert that the load waits for.
pub(super) fn awaited(scenario: &Scenario, spec: &spec::Alert) -> Vec<Awaited> {
    let [state, _, notifications] = sample_names(scenario, spec);
    let source = if spec.prometheus.is_some() { &state } else { &notifications }.clone();
    let steps = [
        spec.fires.map(|limit| Awaited::Firing { samples: state, within: limit.0 }),
        spec.delivered.map(|limit| Awaited::Firing { samples: notifications, within: limit.0 }),
        spec.resolves.map(|limit| Awaited::Resolved { samples: source, within: limit.0 }),
    ];
    steps.into_iter().flatten().collect()
}
