//! Reads and removes the workload's data next to the load, for the checks `data-loss` and `erasure`.
//!
//! The *ledger* lists the writes that the system has acknowledged so far, so these reads know what to ask for.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::Options;
use super::search::Search;
use crate::drill::context::Context;
use crate::drill::groups::System;
use crate::drill::monitor::Monitor;
use firedrill_core::address_book::AddressBook;
use firedrill_core::event::EventKind;
use firedrill_judge::{Spec, delivery};
use firedrill_platform::provider::Prepared;
use firedrill_record::history::WorkloadFacts;
use firedrill_record::history::protection::{Observation, Source};
use firedrill_scenario::Scenario;
use firedrill_workload::client::Driver;
use firedrill_workload::ledger::{Ledger, Reader};

/// How long the reads after a heal are repeated.
const READ_LIMIT: Duration = Duration::from_secs(10);

pub(in crate::drill) struct Reads<'a> {
    context: &'a Context,
    /// `None`: the drill has no clients that could read.
    prepared: Option<&'a Prepared>,
    workload: &'a WorkloadFacts,
    system: &'a System,
    /// `None`: nothing needs these reads.
    pub ledger: Option<Arc<Ledger>>,
    /// Notified after each heal.
    pub healed: Notify,
}

impl<'a> Reads<'a> {
    pub fn new(
        context: &'a Context,
        options: Option<&'a Options>,
        (system, workload): (&'a System, &'a WorkloadFacts),
        monitor: &Arc<Monitor>,
    ) -> Reads<'a> {
        let prepared = options.map(|options| &*options.prepared);
        let needs_ledger = |scenario: &Scenario| {
            // Subscribers show which messages are lost.
            scenario.has_check("data-loss") && workload.model != delivery::MODEL
                || scenario.has_check("erasure")
                || scenario.has_backups()
        };
        let ledger = prepared.filter(|prepared| needs_ledger(&prepared.scenario));
        let ledger = ledger.map(|_| Arc::new(Ledger::new(monitor.clone())));
        let prepared = prepared.filter(|prepared| prepared.scenario.workload.is_some());
        Reads { context, prepared, workload, system, ledger, healed: Notify::new() }
    }

    fn record(&self, observation: Observation) {
        self.context.emit(EventKind::Protection(observation));
    }

    /// A reader of the nodes in this book.
    pub(super) fn reader_of(&self, driver: Arc<dyn Driver>, book: &AddressBook) -> Reader {
        Reader::new(driver, book.serving("client"), self.workload.timeout.0, self.context.clock)
    }

    fn reader(&self) -> Reader {
        self.reader_of(self.system.driver.clone(), &self.system.book)
    }

    /// Repeats the final reads at each node of an application, which may have its own data or its own cache.
    pub async fn read_nodes(&self) {
        let Some(ledger) = &self.ledger else { return };
        self.reader().read_nodes(&ledger.reads(), None, &|read| self.record(read)).await;
    }

    /// Removes elements until `end`, and reads whether they are gone.
    pub(super) async fn erase(&self, search: &Search, end: &CancellationToken) {
        let Some((prepared, ledger)) = self.prepared.zip(self.ledger.as_ref()) else { return };
        let within = prepared.scenario.checks.iter().find_map(|check| match &check.value {
            Spec::Erasure(check) => Some(check.within),
            _ => None,
        });
        let Some(within) = within else { return };
        let interval = (10.0 / self.workload.rate.per_second()).clamp(0.1, 1.0);
        let record = |observation| {
            if let Observation::Removal { key, element, .. } = observation {
                search.note_removal((key, element));
            }
            self.record(observation);
        };
        let times = [Duration::from_secs_f64(interval), within.0];
        self.reader().erase(ledger, times, prepared.plan.seed, end, &record).await;
    }

    /// Reads all data after each heal, which shows the fault that has lost a write.
    pub(super) async fn read_after_heals(&self) {
        if self.workload.model == delivery::MODEL {
            return;
        }
        let prepared = self.prepared.filter(|prepared| prepared.scenario.has_check("data-loss"));
        let Some(ledger) = prepared.and(self.ledger.as_ref()) else { return };
        let reader = self.reader();
        let record = |read| self.record(read);
        if !self.system.driver.reads_by_id() {
            loop {
                self.healed.notified().await;
                let _ = reader.read_all(ledger.reads(), Source::System, READ_LIMIT, &record).await;
            }
        }
        // A lookup for each write would overload the service. So they keep to the rate of the load, and the newest come
        // first, until the next heal.
        let reader =
            reader.with_interval(Duration::from_secs(1).div_f64(self.workload.rate.per_second()));
        self.healed.notified().await;
        loop {
            let newest_first = ledger.reads().into_iter().rev().collect();
            tokio::select! {
                () = self.healed.notified() => {}
                _ = reader.read_all(newest_first, Source::System, READ_LIMIT, &record) => {
                    self.healed.notified().await;
                }
            }
        }
    }
}
