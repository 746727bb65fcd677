//! Searches the places of `no-plaintext` for the drill's own values.

use std::time::Duration;

use futures::future::join_all;

use crate::drill::Drill;
use firedrill_agent::plaintext::Scan;
use firedrill_core::condition::{Condition, Life};
use firedrill_record::history::protection::{Observation, Place};
use firedrill_target::provider::backups_in;

/// How often the results of links are collected. An agent loses its own when its node ends.
const PERIOD: Duration = Duration::from_millis(250);

impl Drill {
    pub(super) fn searches(&self, place: Place) -> bool {
        self.scenario().is_some_and(|scenario| scenario.searches(place))
    }

    pub(super) fn add_scan(&self, place: Place, mut scan: Scan) {
        if self.searches(place) {
            let mut all = self.protection.scans.lock();
            let total = all.entry(place).or_default();
            if place == Place::Backups {
                // Each search covers the whole folder again.
                scan.bytes = scan.bytes.saturating_sub(total.bytes);
            }
            total.add(scan);
        }
    }

    pub(super) async fn search_links(&self) {
        if let Some(storage) = self.target.storage().filter(|_| self.searches(Place::Links)) {
            self.add_scan(Place::Links, storage.search_links(&self.marks()).await);
        }
    }

    pub(super) async fn watch_links(&self) {
        while self.searches(Place::Links) {
            tokio::time::sleep(PERIOD).await;
            self.search_links().await;
        }
    }

    /// Searches the backup folder, from which a later backup or a restore may remove files.
    pub(super) async fn search_backups(&self) {
        let options = self.options.protection.as_ref().filter(|_| self.searches(Place::Backups));
        let Some(options) = options else { return };
        let (folder, marks) = (backups_in(&options.paths.data), self.marks());
        let search = move || {
            let mut scan = Scan::default();
            scan.search_folder(&marks, "", &folder);
            scan
        };
        self.add_scan(
            Place::Backups,
            tokio::task::spawn_blocking(search).await.unwrap_or_default(),
        );
    }

    async fn search_data(&self) {
        let Some(storage) = self.target.storage().filter(|_| self.searches(Place::Data)) else {
            return;
        };
        for node in self.options.plan.inventory.ids() {
            let examined = storage.examine(node, &self.marks(), None).await;
            self.add_scan(
                Place::Data,
                examined.map_or_else(Scan::failed, |examined| examined.scan),
            );
        }
    }

    /// Searches the nodes while they run, and before the clients remove their data.
    pub(in crate::drill) async fn search_running_nodes(&self) {
        self.search_log_files(self.options.plan.inventory.ids()).await;
        self.search_data_for_remains().await;
        self.search_data().await;
        self.search_links().await;
        self.search_backups().await;
    }

    /// Stops the nodes that the drill has started, and searches their data: many servers write it only then.
    pub(in crate::drill) async fn search_stopped_nodes(&self) {
        let Some(scenario) = self.scenario() else { return };
        if scenario.target.is_created()
            && (self.searches(Place::Data) || scenario.erases_in(Place::Data))
        {
            let stopped = Condition { life: Life::Stopped, ..Condition::default() };
            let nodes = self.options.plan.inventory.ids();
            join_all(nodes.map(|node| self.target.apply(node, &stopped))).await;
            self.search_data().await;
            self.search_data_for_remains().await;
            self.search_backups().await;
        }
        self.record_scans();
    }

    pub(super) fn record_scans(&self) {
        for (place, Scan { bytes, found, skipped, .. }) in
            std::mem::take(&mut *self.protection.scans.lock())
        {
            self.observe(Observation::Scan {
                place,
                bytes,
                found: Vec::from_iter(found),
                skipped: Vec::from_iter(skipped),
            });
        }
    }
}
