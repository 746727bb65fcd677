//! Searches the places of `no-plaintext` for the drill's own values.

use std::path::PathBuf;
use std::time::Duration;

use futures::future::join_all;

use crate::drill::Drill;
use firedrill_agent::plaintext::Scan;
use firedrill_core::condition::{Condition, Life};
use firedrill_record::history::protection::{Observation, Place};
use firedrill_target::provider::backups_in;

/// How often the results of links are collected. An agent loses its own when its node ends.
const PERIOD: Duration = Duration::from_millis(250);
/// How the first line of a saved log begins if a part of it is missing.
const INCOMPLETE: &[u8] = b"[firedrill: ";

impl Drill {
    fn searches(&self, place: Place) -> bool {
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

    async fn search_folder(&self, place: Place, folder: PathBuf) {
        let marks = self.marks();
        let search = move || {
            let mut scan = Scan::default();
            scan.search_folder(&marks, "", &folder);
            for log in std::fs::read_dir(folder)
                .into_iter()
                .flatten()
                .flatten()
                .filter(|_| place == Place::Logs)
            {
                if std::fs::read(log.path()).is_ok_and(|text| text.starts_with(INCOMPLETE)) {
                    scan.skip(&log.file_name().to_string_lossy(), "only a part of it was saved");
                }
            }
            scan
        };
        if self.searches(place) {
            self.add_scan(place, tokio::task::spawn_blocking(search).await.unwrap_or_default());
        }
    }

    /// Searches the backup folder, from which a later backup or a restore may remove files.
    pub(super) async fn search_backups(&self) {
        let Some(options) = &self.options.protection else { return };
        self.search_folder(Place::Backups, backups_in(&options.paths.data)).await;
    }

    /// Searches what ends with the nodes.
    pub(in crate::drill) async fn search_storage(&self) {
        let Some(options) = &self.options.protection else { return };
        self.search_links().await;
        self.search_backups().await;
        if let Some(storage) = self.target.storage().filter(|_| self.searches(Place::Data)) {
            // Many servers write their data only when they stop.
            let stopped = Condition { life: Life::Stopped, ..Condition::default() };
            let own = self
                .options
                .plan
                .inventory
                .ids()
                .filter(|_| options.prepared.scenario.target.is_created());
            join_all(own.map(|node| self.target.apply(node, &stopped))).await;
            for node in self.options.plan.inventory.ids() {
                let mut scan = Scan::default();
                match storage.examine(node, &self.marks(), None).await {
                    Ok(examined) => scan = examined.scan,
                    Err(error) => _ = scan.skipped.insert(error.to_string()),
                }
                self.add_scan(Place::Data, scan);
            }
        }
        self.record_scans();
    }

    /// Searches the logs, which the target saves when it stops.
    pub(in crate::drill) async fn search_logs(&self) {
        let folder = self.options.folder.join("nodes");
        let mut scan = Scan::default();
        let unsaved = self.options.plan.inventory.ids().filter(|node| {
            self.searches(Place::Logs) && !folder.join(format!("{node}.log")).exists()
        });
        unsaved.for_each(|node| scan.skip(node.as_str(), "its log was not saved"));
        self.add_scan(Place::Logs, scan);
        self.search_folder(Place::Logs, folder).await;
        self.record_scans();
    }

    fn record_scans(&self) {
        for (place, Scan { bytes, found, skipped }) in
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
