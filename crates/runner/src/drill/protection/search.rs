//! Searches the places of `no-plaintext` and `erasure` for the drill's own values, and adds up the results.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use super::Options;
use super::logs::Logs;
use super::remains::{self, Files};
use crate::drill::context::Context;
use firedrill_agent::plaintext::{Goal, Label, Marks, Scan};
use firedrill_core::condition::{Condition, Life};
use firedrill_core::event::EventKind;
use firedrill_platform::{Storage, Target};
use firedrill_record::history::Time;
use firedrill_record::history::protection::{Observation, Place};
use firedrill_record::inventory::NodeId;

/// How often the results of links are collected. An agent loses its own when its node ends.
const PERIOD: Duration = Duration::from_millis(250);

pub(in crate::drill) struct Search {
    context: Context,
    target: Arc<dyn Target>,
    /// `None`: nothing is searched.
    options: Option<Options>,
    /// Finds the values of this run, once the driver is known.
    marks: OnceLock<Marks>,
    /// The results that are not recorded yet.
    scans: Mutex<BTreeMap<Place, Scan>>,
    logs: Logs,
    /// The elements that a client has removed, or tried to.
    removed: Mutex<HashSet<Label>>,
}

impl Search {
    pub fn new(context: Context, target: Arc<dyn Target>, options: Option<Options>) -> Search {
        let folder =
            options.as_ref().and_then(|options| options.prepared.log_folder(&options.paths));
        let logs = Logs::new(folder.unwrap_or_default().join("nodes"));
        let (marks, scans, removed) = Default::default();
        Search { context, target, options, marks, scans, logs, removed }
    }

    /// Call it before the first write. `mark`: a text that all values of this run have.
    pub async fn begin(&self, mark: String) {
        self.marks.get_or_init(|| Marks::new(mark));
        self.logs.begin(self.context.now().since(Time::ZERO));
        self.search_links().await;
    }

    pub fn marks(&self) -> Marks {
        self.marks.get().cloned().unwrap_or_default()
    }

    /// The options, if `no-plaintext` checks this place.
    fn searches(&self, place: Place) -> Option<&Options> {
        self.options.as_ref().filter(|options| options.prepared.scenario.searches(place))
    }

    /// The options, if `erasure` checks this place.
    fn erases_in(&self, place: Place) -> Option<&Options> {
        self.options.as_ref().filter(|options| options.prepared.scenario.erases_in(place))
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.options.iter().flat_map(|all| all.prepared.plan.inventory.ids()).cloned().collect()
    }

    fn storage_for(&self, place: Place) -> Option<&dyn Storage> {
        self.searches(place).and(self.target.storage())
    }

    pub(super) fn note_removal(&self, element: Label) {
        self.removed.lock().insert(element);
    }

    pub(super) fn add(&self, place: Place, mut scan: Scan) {
        if self.searches(place).is_some() {
            let mut all = self.scans.lock();
            let total = all.entry(place).or_default();
            if place == Place::Backups {
                // Each search covers the whole folder again.
                scan.bytes = scan.bytes.saturating_sub(total.bytes);
            }
            total.add(scan);
        }
    }

    async fn search_links(&self) {
        if let Some(storage) = self.storage_for(Place::Links) {
            self.add(Place::Links, storage.search_links(&self.marks()).await);
        }
    }

    pub(super) async fn watch_links(&self) {
        while self.searches(Place::Links).is_some() {
            tokio::time::sleep(PERIOD).await;
            self.search_links().await;
        }
    }

    /// Searches the backup folder, from which a later backup or a restore may remove files.
    pub(super) async fn search_backups(&self) {
        let Some(options) = self.searches(Place::Backups) else { return };
        let folder = options.backups();
        let marks = self.marks();
        let search = move || {
            let mut scan = Scan::default();
            scan.search_folder(&marks, "", &folder);
            scan
        };
        self.add(Place::Backups, spawn_blocking(search).await.unwrap_or_default());
    }

    async fn search_data(&self) {
        let Some(storage) = self.storage_for(Place::Data) else { return };
        for node in self.nodes() {
            let examined = storage.examine(&node, &self.marks(), None).await;
            self.add(Place::Data, examined.map_or_else(Scan::failed, |examined| examined.scan));
        }
    }

    /// Searches the log files of these nodes, which should still run.
    pub(super) async fn search_log_files(&self, nodes: &[NodeId]) {
        let Some(storage) = self.storage_for(Place::Logs) else { return };
        for node in nodes {
            if let Some(scan) = self.logs.search_files(storage, node, self.marks()).await {
                self.add(Place::Logs, scan);
            }
        }
    }

    /// See [`Logs::measure_output`].
    pub fn measure_output(&self) {
        if self.searches(Place::Logs).is_some() {
            self.logs.measure_output();
        }
    }

    fn record_remains(&self, place: Place, from: Time, scan: Scan) {
        let observation = remains::observation(place, from, scan, &self.removed.lock());
        self.context.emit(EventKind::Protection(observation));
    }

    async fn search_data_for_remains(&self) {
        let Some(storage) = self.erases_in(Place::Data).and(self.target.storage()) else { return };
        let from = self.context.now();
        let marks = self.marks().with_goal(Goal::Labels);
        let mut all = Scan::default();
        for node in self.nodes() {
            let examined = storage.examine(&node, &marks, None).await;
            all.add(examined.map_or_else(Scan::failed, |examined| examined.scan));
        }
        self.record_remains(Place::Data, from, all);
    }

    /// The files in the backup folder, if a check needs them.
    pub(super) async fn backup_files(&self) -> Option<Files> {
        let folder = self.erases_in(Place::Backups)?.backups();
        spawn_blocking(|| remains::list(folder)).await.ok()
    }

    /// Searches the backup that began at `from`, when the folder had the files `before`.
    pub(super) async fn search_backup_for_remains(&self, from: Time, before: Option<Files>) {
        let Some((before, options)) = before.zip(self.options.as_ref()) else { return };
        let folder = options.backups();
        let marks = self.marks().with_goal(Goal::Labels);
        let scan = spawn_blocking(move || remains::search_backup(&folder, &before, &marks)).await;
        self.record_remains(Place::Backups, from, scan.unwrap_or_else(Scan::failed));
    }

    /// Searches the nodes while they run, and before the clients remove their data.
    pub async fn search_running_nodes(&self) {
        self.search_log_files(&self.nodes()).await;
        self.search_data_for_remains().await;
        self.search_data().await;
        self.search_links().await;
        self.search_backups().await;
    }

    /// Stops the nodes that the drill has started, and searches their data: many servers write it only then.
    pub async fn search_stopped_nodes(&self) {
        let options = self.searches(Place::Data).or(self.erases_in(Place::Data));
        if options.is_some_and(|options| options.prepared.scenario.target.is_created()) {
            let stopped = Condition { life: Life::Stopped, ..Condition::default() };
            join_all(self.nodes().iter().map(|node| self.target.apply(node, &stopped))).await;
            self.search_data().await;
            self.search_data_for_remains().await;
            self.search_backups().await;
        }
        self.record_scans();
    }

    /// Searches the nodes' output, after the target has stopped.
    pub async fn search_output(&self) {
        let Some(options) = self.searches(Place::Logs) else { return };
        let nodes = options.prepared.plan.inventory.clone();
        self.add(Place::Logs, self.logs.search_output(nodes, self.marks()).await);
        self.record_scans();
    }

    fn record_scans(&self) {
        for (place, Scan { bytes, found, skipped, .. }) in std::mem::take(&mut *self.scans.lock()) {
            let found: Vec<_> = found.into_iter().collect();
            let skipped: Vec<_> = skipped.into_iter().collect();
            let observation = Observation::Scan { place, bytes, found, skipped };
            self.context.emit(EventKind::Protection(observation));
        }
    }
}
