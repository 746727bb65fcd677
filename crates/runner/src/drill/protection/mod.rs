//! Drills a disaster recovery plan.
//!
//! | module | content |
//! |---|---|
//! | `backups` | runs `backup` during the load |
//! | `restore`, `copy` | the faults `disaster` and `restore-copy` |
//! | `search`, `logs` | search links, data, backups and logs for clear text |
//! | `remains` | searches data and backups for erased elements |
//!
//! The injection of a disaster kills its nodes and destroys their data. Its heal is the restore, around the start of
//! the nodes. So the schedule, the guards and the checks treat it as any other fault.

mod backups;
mod copy;
mod logs;
mod remains;
mod restore;
mod search;

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::Drill;
use super::groups::Systems;
use crate::error::Abort;
use crate::leftovers::Leftover;
use firedrill_agent::plaintext::{Label, Marks, Scan};
use firedrill_core::event::EventKind;
use firedrill_core::model::Model;
use firedrill_core::secret::files;
use firedrill_judge::protection::ProtectionCheck;
use firedrill_record::history::Time;
use firedrill_record::history::protection::{Observation, Place, Source};
use firedrill_record::inventory::AddressBook;
use firedrill_scenario::Scenario;
use firedrill_target::provider::{Prepared, RunPaths, backups_in};
use firedrill_workload::Sink;
use firedrill_workload::client::{Driver, access};
use firedrill_workload::ledger::{Ledger, Reader};

/// How long the reads after a heal are repeated.
const READ_LIMIT: Duration = Duration::from_secs(10);
/// How long after its effect probes may still take a heal for a part of the fault.
const HEAL_MARGIN: Duration = Duration::from_millis(500);
/// How long a drill waits for the last sample of a probe `tls`.
const TLS_LIMIT: Duration = Duration::from_secs(60);
/// The time limit for removing credentials.
const REMOVAL_LIMIT: Duration = Duration::from_secs(30);

/// The scenario, and the folders of its run.
#[derive(Debug)]
pub struct Options {
    /// The scenario.
    pub prepared: Arc<Prepared>,
    /// The folders.
    pub paths: RunPaths,
    /// Creates the driver of a restored copy, for the run of this name.
    pub driver: fn(&Prepared, &str) -> super::MakeDriver,
    /// Asks the scenario's `preflight` again. Its argument is the path of firedrill, and its error the first refusal.
    pub preflight: for<'a> fn(&'a Prepared, &'a Path) -> BoxFuture<'a, Result<(), String>>,
}

/// The parts of a drill's state that only this module uses.
#[derive(Default)]
pub(super) struct State {
    ledger: OnceLock<Arc<Ledger>>,
    marks: OnceLock<Marks>,
    /// How many disasters are active. No backup runs meanwhile.
    disasters: watch::Sender<u32>,
    /// Locked by a running backup, and by the restore of a copy, which must not get a backup from after its start.
    backups: Arc<tokio::sync::Mutex<()>>,
    /// The restores that the heals of active faults will run.
    restores: Mutex<BTreeMap<u32, restore::Pending>>,
    healed: Notify,
    scans: Mutex<BTreeMap<Place, Scan>>,
    logs: logs::State,
    /// The elements that a client has removed, or tried to.
    removed: Mutex<HashSet<Label>>,
}

/// A text that only the data of this run has. Its name is also in paths and logs.
pub fn mark(run: &str) -> String {
    format!("fd{}", access::digest(&format!("mark/{run}"), 14))
}

impl Drill {
    fn scenario(&self) -> Option<&Scenario> {
        self.options.protection.as_ref().map(|options| &options.prepared.scenario)
    }

    fn observe(&self, observation: Observation) {
        if let Observation::Removal { key, element, .. } = observation {
            self.protection.removed.lock().insert((key, element));
        }
        self.emit(EventKind::Protection(observation));
    }

    pub(super) fn marks(&self) -> Marks {
        self.protection.marks.get().cloned().unwrap_or_default()
    }

    fn reader(&self, driver: &Arc<dyn Driver>, book: &AddressBook) -> Reader {
        Reader::new(
            driver.clone(),
            book.serving("client"),
            self.options.header.workload.timeout.0,
            self.clock,
        )
    }

    /// Repeats the final reads at each node of an application, which may have its own data or its own cache.
    pub(super) async fn read_nodes(&self, driver: &Arc<dyn Driver>, book: &AddressBook) {
        let Some(ledger) = self.protection.ledger.get() else { return };
        self.reader(driver, book)
            .read_nodes(&ledger.reads(), None, &|read| self.observe(read))
            .await;
    }

    /// How much longer the load may continue until each probe `tls` has asked after the last heal. A fault excuses the
    /// silence of a node, so earlier samples say nothing about one that has restarted.
    pub(super) fn time_to_probe_tls(&self, healed: Option<Time>) -> Option<Duration> {
        let (from, probes) = (healed? + HEAL_MARGIN, self.scenario()?.probes.iter());
        let is_missing = probes.filter(|probe| probe.tls.is_some()).any(|probe| {
            self.samples
                .with(&probe.name, |series| series.readings.last().is_none_or(|(at, _)| *at < from))
        });
        Some((from + TLS_LIMIT).since(self.clock.now()))
            .filter(|left| is_missing && !left.is_zero())
    }

    /// The sink of the load.
    pub(super) fn sink(&self) -> Arc<dyn Sink> {
        self.protection.ledger.get().map_or(self.monitor.clone(), |ledger| ledger.clone())
    }

    /// Creates the folder `{backups}`, if the scenario needs it.
    pub(super) fn create_backup_folder(&self) -> Result<(), Abort> {
        let mut options =
            self.options.protection.iter().filter(|o| o.prepared.scenario.has_backups());
        options
            .try_for_each(|o| files::create_folder(&backups_in(&o.paths.data)))
            .map_err(Abort::failed)
    }

    /// Prepares all that must exist before the first write. Returns the journal's entry for credentials.
    pub(super) async fn prepare_protection(&self, systems: &Systems) -> Result<Option<u32>, Abort> {
        let Some(Options { prepared, paths, .. }) = &self.options.protection else {
            return Ok(None);
        };
        let (scenario, workload) = (&prepared.scenario, &systems.workload);
        self.create_backup_folder()?;
        if scenario.has_check("data-loss")
            || scenario.has_check("erasure")
            || scenario.has_backups()
        {
            self.protection.ledger.get_or_init(|| Arc::new(Ledger::new(self.monitor.clone())));
        }
        self.protection
            .marks
            .get_or_init(|| Marks::new(workload.driver.mark().unwrap_or(mark(&paths.run))));
        self.protection.logs.begin(self.clock.now().since(Time::ZERO));
        self.search_links().await;
        let Some(load) = scenario.workload.as_ref().filter(|load| load.model == Model::Access)
        else {
            return Ok(None);
        };
        if !prepared.keeps_data && load.http().is_none_or(|client| client.node_access().is_some()) {
            return Ok(None);
        }
        let entry =
            Leftover::Credentials(workload.book.read().1).save("credentials", prepared, paths);
        Ok(self.journal([entry.map_err(Abort::failed)?]).await?.pop())
    }

    /// Removes the credentials that outlive the nodes. If that fails, the journal tries again, and reports them.
    pub(super) async fn remove_credentials(&self, systems: &Systems, entry: Option<u32>) {
        let Some((id, journal)) = entry.zip(self.safety.journal.as_ref()) else { return };
        let removal =
            tokio::time::timeout(REMOVAL_LIMIT, systems.workload.driver.remove_credentials(None));
        if let Some(Ok(Ok(()))) = self.stop.hard.run_until_cancelled(removal).await {
            journal.done(id).unwrap_or_else(|error| tracing::warn!("{error}"));
            self.emit(EventKind::CleanedUp { data: "the drill's credentials".into(), kept: None });
        }
    }

    /// Works next to the load, until `end`.
    pub(super) async fn protect(&self, systems: &Systems, end: &CancellationToken) {
        let Some(scenario) = self.scenario() else { return };
        self.measure_output();
        let ledger = self.protection.ledger.get().filter(|_| scenario.workload.is_some());
        let reader = ledger
            .map(|ledger| (ledger, self.reader(&systems.workload.driver, &systems.workload.book)));
        let record = |observation| self.observe(observation);
        let erase = async {
            let mut checks = scenario
                .protection_checks()
                .filter(|check| matches!(check.value, ProtectionCheck::Erasure(_)));
            let Some(((ledger, reader), within)) =
                reader.as_ref().zip(checks.find_map(|check| check.value.within()))
            else {
                return;
            };
            let interval = (10.0 / self.options.header.workload.rate.per_second()).clamp(0.1, 1.0);
            reader
                .erase(
                    ledger,
                    [Duration::from_secs_f64(interval), within.0],
                    self.options.plan.seed,
                    end,
                    &record,
                )
                .await;
        };
        // These reads show which fault has lost a write.
        let read_after_heals = async {
            while let Some((ledger, reader)) =
                reader.as_ref().filter(|_| scenario.has_check("data-loss"))
            {
                self.protection.healed.notified().await;
                let _ = reader.read_all(ledger.reads(), Source::System, READ_LIMIT, &record).await;
            }
        };
        let (reads, links) = (
            end.run_until_cancelled(read_after_heals),
            end.run_until_cancelled(self.watch_links()),
        );
        tokio::join!(self.make_backups(systems, end), erase, reads, links, end.cancelled());
        self.measure_output();
        for probing in &self.options.probes {
            for (node, limit) in probing.probe.tls_limits() {
                self.observe(Observation::TlsLimit { probe: probing.name.clone(), node, limit });
            }
        }
    }
}
