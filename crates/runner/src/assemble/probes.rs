//! Creates the probes of a scenario, and the guards and conditions that refer to them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::access::access;
use super::node_probe::NodeProbe;
use crate::drill::groups::{Group, fill_addresses};
use crate::drill::observation::Awaited;
use crate::drill::probe_guard::ProbeGuard;
use crate::drill::probing::Probing;
use crate::error::{Cause, Error};
use firedrill_core::address_book::AddressBook;
use firedrill_host::command::CommandEnv;
use firedrill_judge::Spec;
use firedrill_judge::spec::{self, When};
use firedrill_platform::provider::{Prepared, RunPaths};
use firedrill_probe::{Port, Probe, Program};
use firedrill_probe::{page, prometheus};
use firedrill_scenario::fault::At;
use firedrill_scenario::plan::Plan;
use firedrill_scenario::{NodeReference, OnNoData, ProbeSpec, Scenario};

/// The default time between two samples.
const INTERVAL: Duration = Duration::from_secs(1);
/// The shortest such time that firedrill chooses by itself.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Creates all probes. `Err`: one of them cannot work, for example because a certificate cannot be read.
pub(super) fn create(
    prepared @ Prepared { scenario, plan, .. }: &Prepared,
    paths: &RunPaths,
    book: &AddressBook,
    groups: &[Arc<Group>],
) -> Result<Vec<Probing>, Error> {
    let mut all = vec![];
    let folders = prepared.folder_copies(paths);
    for spec in &scenario.probes {
        let spec = &with_folders(spec, &folders);
        let name = spec.name.value.clone();
        let probe = if let Some(tls) = &spec.tls {
            super::tls_probe::create(scenario, plan, tls, book).map(Some)
        } else if has_placeholders(spec, plan) {
            with_placeholders(spec, scenario, plan, paths, book, groups).map(Some)
        } else {
            probe(spec, config_folder(scenario, spec), &paths.binary, Some(&paths.run))
        };
        let probe = probe.map_err(|source| Error::Probe { name: name.clone(), source })?;
        let probe = probe.ok_or_else(|| Error::ProbeWithoutSource(name.clone()))?;
        let every = spec.every.map_or_else(|| interval(spec, scenario, plan), |every| every.0);
        all.push(Probing { name, every, lag: spec.lag.map(|lag| lag.0), probe });
    }
    for probing in super::alerts::probes(scenario) {
        all.push(probing?);
    }
    Ok(all)
}

/// Replaces the placeholders of folders in the command of a probe.
fn with_folders(spec: &At<ProbeSpec>, folders: &[(String, String)]) -> At<ProbeSpec> {
    let mut spec = spec.clone();
    if let Some(command) = &mut spec.value.command
        && let Ok(argv) = firedrill_scenario::replace_placeholders(&command.run, folders).try_into()
    {
        command.value.run.value = argv;
    }
    spec
}

/// Whether the texts of a probe refer to nodes.
fn has_placeholders(spec: &ProbeSpec, plan: &Plan) -> bool {
    let texts = spec.texts();
    let references = NodeReference::find_all(&texts, &plan.inventory).unwrap_or_default();
    !references.is_empty()
}

/// Creates a probe whose texts get the nodes' addresses during the drill.
fn with_placeholders(
    spec: &At<ProbeSpec>,
    scenario: &Scenario,
    plan: &Plan,
    paths: &RunPaths,
    book: &AddressBook,
    groups: &[Arc<Group>],
) -> Result<Arc<dyn Probe>, Cause> {
    let inventory = plan.inventory.clone();
    let book = book.direct();
    let groups = groups.to_vec();
    let fill = move |texts: &[String]| fill_addresses(texts, &inventory, &book, &groups);

    let folder = config_folder(scenario, spec);
    let paths = paths.clone();
    let written = spec.value.clone();
    let create = move |texts| {
        let spec = written.clone().with_texts(texts);
        let probe = probe(&spec, folder.clone(), &paths.binary, Some(&paths.run))?;
        probe.ok_or_else(|| "it has no source".into())
    };
    Ok(Arc::new(NodeProbe::new(spec.texts(), Box::new(fill), Box::new(create))?))
}

/// Chooses the time between two samples: a quarter of the outage that `holds` allows, so that the limit is not within
/// the resolution. Prometheus has no newer figures if it is asked more often.
fn interval(probe: &ProbeSpec, scenario: &Scenario, plan: &Plan) -> Duration {
    let allowed = scenario.checks.iter().filter_map(|check| match &check.value {
        Spec::Probe(spec) if spec.name == *probe.name && probe.prometheus.is_none() => {
            let phase = match spec.when.unwrap_or_default() {
                When::All => plan.load,
                When::Steady => plan.faults.first().map_or(plan.load, |fault| fault.at),
                When::Faulted => plan.faults.iter().map(|fault| fault.length).sum(),
                When::Recovered => scenario.recover.0,
            };
            let share = 1.0 - spec.holds?.fraction();
            (share > 0.0).then(|| phase.mul_f64(share))
        }
        _ => None,
    });
    allowed.min().map_or(INTERVAL, |allowed| (allowed / 4).clamp(INTERVAL_MIN, INTERVAL))
}

/// Creates the probe with this name, outside a run.
pub(crate) fn single(
    scenario: &Scenario,
    name: &str,
    binary: &Path,
) -> Result<Arc<dyn Probe>, Cause> {
    let spec = scenario.probes.iter().find(|spec| *spec.name == name).ok_or("it does not exist")?;
    let probe = probe(spec, config_folder(scenario, spec), binary, None)?;
    let names_nodes = spec.texts().iter().any(|text| text.contains("{nodes."));
    match probe {
        Some(probe) if !names_nodes => Ok(probe),
        _ => Err("it needs the nodes of a running drill".into()),
    }
}

/// A program of the configuration file runs in that file's folder.
fn config_folder(scenario: &Scenario, spec: &At<ProbeSpec>) -> Option<PathBuf> {
    let folder = scenario.sources.config_folder(spec.place);
    folder.filter(|folder| !folder.as_os_str().is_empty()).map(Path::to_path_buf)
}

fn probe(
    spec: &ProbeSpec,
    folder: Option<PathBuf>,
    binary: &Path,
    run: Option<&str>,
) -> Result<Option<Arc<dyn Probe>>, Cause> {
    if let Some(source) = &spec.command {
        let env = CommandEnv {
            sink: None,
            folder,
            run: run.map(String::from),
            guard: Some(binary.into()),
            variables: vec![],
        };
        let argv = source.run.value.clone().into();
        return Ok(Some(Arc::new(Program { argv, timeout: source.timeout.0, env })));
    }
    if let Some(source) = &spec.tcp {
        return Ok(Some(Arc::new(Port::new(source.address.clone(), source.timeout.0))));
    }
    over_http(spec)
}

fn over_http(spec: &ProbeSpec) -> Result<Option<Arc<dyn Probe>>, Cause> {
    if let Some(source) = &spec.prometheus {
        let access =
            access(&source.auth, &source.headers, &source.tls, &source.proxy, source.timeout);
        let url = source.url.value.clone();
        let query = source.query.clone();
        return Ok(Some(Arc::new(prometheus::Query::new(&access, url, query)?)));
    }
    let Some(source) = &spec.http else { return Ok(None) };
    let access = access(&source.auth, &source.headers, &source.tls, &source.proxy, source.timeout);
    let status = source.status.0.clone();
    let contains = source.contains.clone();
    let expected = page::Expected { status, contains, follow_redirects: source.follow_redirects };
    Ok(Some(Arc::new(page::Page::new(&access, source.url.value.clone(), expected)?)))
}

/// The guards that refer to probes.
pub(super) fn guards(scenario: &Scenario) -> Vec<ProbeGuard> {
    let guards = scenario.guards.iter().filter_map(|guard| {
        let ignores_no_data = guard.on_no_data() == Some(OnNoData::Continue);
        let guard = &guard.abort_when;
        let at_most = guard.above;
        let at_least = guard.below;
        let name = guard.probe.as_ref()?.value.clone();
        let limits = spec::Probe { name, at_most, at_least, ..spec::Probe::default() };
        Some(ProbeGuard { limits, length: guard.length.0, ignores_no_data })
    });
    guards.collect()
}

/// The probes that the steady state requires.
pub(super) fn steady(scenario: &Scenario) -> Vec<spec::Probe> {
    let required = scenario.steady_state.probes.iter().map(|required| spec::Probe {
        name: required.probe.value.clone(),
        at_most: required.at_most,
        at_least: required.at_least,
        ..spec::Probe::default()
    });
    required.collect()
}

/// The checks of probes and alerts that may extend the load. An explicit `duration` is not extended.
pub(super) fn awaited(scenario: &Scenario) -> Vec<Awaited> {
    if scenario.duration.is_some() {
        return vec![];
    }
    let awaited = scenario.checks.iter().flat_map(|check| match &check.value {
        Spec::Probe(spec) => vec![Awaited::Probe(spec.clone())],
        Spec::Alert(spec) => super::alerts::awaited(scenario, spec),
        _ => vec![],
    });
    awaited.collect()
}
