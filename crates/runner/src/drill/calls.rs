//! Records the calls of nodes to their dependencies, and waits after the load for those that writes still owe.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Drill;
use super::reconcile::Reconciler;
use crate::error::Abort;
use firedrill_agent::calls::Report;
use firedrill_core::condition::{Condition, Watch};
use firedrill_core::event::EventKind;
use firedrill_judge::calls::CallsCheck;
use firedrill_record::history::calls::{
    Acceptance, CallFact, CallObservation, DependencyCall, Value,
};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::Driver;

/// The interval between two readings. A node that dies with its agent loses at most the calls of this time.
const PERIOD: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct State {
    /// Whether the record has a line about calls.
    is_used: AtomicBool,
    /// The values that were accepted, by the position of the check in `guarantees`. True: the answer to the latest call
    /// was lost.
    accepted: Mutex<BTreeMap<usize, HashMap<Value, bool>>>,
    /// The idempotency keys that were accepted, each with that position.
    keys: Mutex<HashSet<(usize, u64)>>,
}

impl Drill {
    /// Puts the proxies in place, and starts to record the calls that checks need.
    pub(super) async fn watch_calls(
        &self,
        reconciler: &Reconciler,
        driver: &dyn Driver,
    ) -> Result<(), Abort> {
        let mut conditions = self.options.plan.watched.clone();
        let mark =
            driver.mark().unwrap_or_else(|| super::protection::mark(&self.options.header.run));
        let mut all = BTreeSet::new();
        for Condition { calls, .. } in conditions.values_mut() {
            all.extend(
                calls.watches.iter().map(|watch| (watch.to.name.clone(), watch.key.clone())),
            );
            calls.watches = calls
                .watches
                .iter()
                .map(|watch| Watch { mark: mark.clone(), ..watch.clone() })
                .collect();
        }
        for (to, key) in all {
            self.observe_calls(CallObservation::Watch { to, key });
        }
        if self.guarantees().next().is_some() {
            self.monitor.keep_values();
        }
        self.unless_stopped(reconciler.hold(conditions)).await?.map_err(Abort::failed)
    }

    fn observe_calls(&self, observation: CallObservation) {
        self.calls.is_used.store(true, Ordering::Relaxed);
        self.emit(EventKind::Calls(observation));
    }

    fn guarantees(&self) -> impl Iterator<Item = &CallsCheck> {
        let checks = self.options.admission.iter().flat_map(|drill| drill.scenario.call_checks());
        checks.map(|(_, check)| check).filter(|check| check.guarantee.is_some())
    }

    /// Records the rule of a fault with these conditions, if it has one.
    pub(super) fn record_rule(&self, fault: u32, conditions: &BTreeMap<NodeId, Condition>) {
        if let Some(rule) = conditions.values().find_map(|condition| condition.calls.faults.first())
        {
            self.observe_calls(CallObservation::Rule {
                fault,
                rule: rule.id(),
                to: rule.to.name.clone(),
            });
        }
    }

    /// Records the calls until `end`.
    pub(super) async fn follow_calls(&self, end: &CancellationToken) {
        while end.run_until_cancelled(sleep(PERIOD)).await.is_some() {
            self.read_calls(false).await;
        }
    }

    async fn read_calls(&self, is_last: bool) {
        for Report { node, origin, mut facts } in self.target.calls(is_last).await {
            let age = Instant::now().saturating_duration_since(origin);
            let now = self.clock.now();
            for fact in &mut facts {
                fact.shift(now, age);
                if let CallFact::Call(call) = fact {
                    self.note_call(call);
                }
            }
            if !facts.is_empty() {
                self.observe_calls(CallObservation::Facts { node, facts });
            }
        }
    }

    fn note_call(&self, call: &DependencyCall) {
        let mut accepted = self.calls.accepted.lock();
        let checks = self.guarantees().enumerate().filter(|_| call.acceptance == Acceptance::Yes);
        for (position, check) in checks.filter(|(_, check)| check.selects(call)) {
            let key = call.key.filter(|_| check.idempotency_key.is_some());
            let is_new = key.is_none_or(|key| self.calls.keys.lock().insert((position, key)));
            let known = accepted.entry(position).or_default();
            for value in &call.values {
                if is_new || known.contains_key(value) {
                    known.insert(value.clone(), call.has_lost_answer());
                }
            }
        }
    }

    /// Ends the observation. `waits`: first gives callers the time that the checks allow. Repetitions can come until
    /// that time after the last heal.
    pub(super) async fn end_calls(&self, waits: bool) {
        let (ended, healed) = (self.clock.now(), *self.healed.lock());
        let values = self.monitor.take_values();
        let is_open = |(position, check): (usize, &CallsCheck)| {
            let (now, mut accepted) = (self.clock.now(), self.calls.accepted.lock());
            let accepted = accepted.entry(position).or_default();
            let has_all = values.iter().all(|value| accepted.contains_key(value));
            let after_heal = check.observation(accepted.values().any(|is_lost| *is_lost));
            now <= healed.filter(|_| has_all && !check.forbids_duplicates()).unwrap_or(ended)
                + check.within()
                || healed.is_some_and(|healed| now <= healed + after_heal)
        };
        while waits
            && self.guarantees().enumerate().any(is_open)
            && self.unless_stopped(sleep(PERIOD)).await.is_ok()
        {
            self.read_calls(false).await;
        }
        let at = self.clock.now();
        let is_read = self.stop.hard.run_until_cancelled(self.read_calls(true)).await.is_some();
        if is_read && self.calls.is_used.load(Ordering::Relaxed) {
            self.observe_calls(CallObservation::End(at));
        }
    }
}
