//! Records the calls of nodes to their dependencies, and waits after the load for those that writes still owe.
//!
//! A *dependency* is a service that nodes call and that is not drilled itself. The rules for these calls are a part of
//! a node's condition, and a proxy applies them (`firedrill_agent::calls`). The check `calls` adds a *watch*, a rule
//! without a fault, for the whole drill. A time without a proxy is recorded as a gap.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::monitor::Monitor;
use super::reconcile::Reconciler;
use crate::error::Abort;
use firedrill_agent::calls::Report;
use firedrill_core::condition::{CallAction, Condition, Watch};
use firedrill_core::event::EventKind;
use firedrill_judge::calls::CallsCheck;
use firedrill_platform::Network;
use firedrill_record::history::Time;
use firedrill_record::history::calls::{
    Acceptance, CallFact, CallObservation, DependencyCall, Value,
};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::{Scenario, TargetKind};

/// The interval between two readings. A node that dies with its agent loses at most the calls of this time.
const PERIOD: Duration = Duration::from_millis(100);

/// The calls of a drill's nodes.
pub(super) struct Calls<'a> {
    context: &'a Context,
    network: Option<&'a dyn Network>,
    monitor: &'a Monitor,
    scenario: Option<&'a Scenario>,
    /// The checks that expect a call for each write.
    guarantees: Vec<&'a CallsCheck>,
    /// Whether the record has a line about calls.
    is_used: AtomicBool,
    /// The values that were accepted, by the position of the check in `guarantees`. True: the answer to the latest call
    /// was lost.
    accepted: Mutex<BTreeMap<usize, HashMap<Value, bool>>>,
    /// The idempotency keys that were accepted, each with that position.
    keys: Mutex<HashSet<(usize, u64)>>,
}

impl<'a> Calls<'a> {
    pub fn new(
        context: &'a Context,
        network: Option<&'a dyn Network>,
        monitor: &'a Monitor,
        scenario: Option<&'a Scenario>,
    ) -> Calls<'a> {
        let checks = scenario.into_iter().flat_map(|scenario| scenario.call_checks());
        let guarantees = checks.map(|(_, check)| check).filter(|c| c.guarantee.is_some()).collect();
        let (is_used, accepted, keys) = Default::default();
        Calls { context, network, monitor, scenario, guarantees, is_used, accepted, keys }
    }

    /// Puts the proxies in place for the watches in these conditions. `mark`: a text that all values of this run have.
    pub async fn watch(
        &self,
        reconciler: &Reconciler,
        mut conditions: BTreeMap<NodeId, Condition>,
        mark: String,
    ) -> Result<(), Abort> {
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
            if let Some(nodes) = self.containers_of(&to) {
                self.observe(CallObservation::Names { to: to.clone(), nodes });
            }
            self.observe(CallObservation::Watch { to, key });
        }
        if !self.guarantees.is_empty() {
            self.monitor.keep_values();
        }
        self.context.unless_stopped(reconciler.hold(conditions)).await?.map_err(Abort::failed)
    }

    /// The containers that serve a dependency. Docker resolves only the names of those that run.
    fn containers_of(&self, dependency: &str) -> Option<Vec<NodeId>> {
        let scenario = self.scenario.filter(|one| one.target.kind() == TargetKind::Docker)?;
        let dependency = scenario.dependencies.get(dependency)?;
        let service =
            dependency.group.as_ref().map(|group| &group.value).or(dependency.host.as_ref())?;
        scenario.members.get(service).cloned()
    }

    fn observe(&self, observation: CallObservation) {
        self.is_used.store(true, Ordering::Relaxed);
        self.context.emit(EventKind::Calls(observation));
    }

    /// Records the rule of a fault with these conditions, if it has one.
    pub fn record_rule(&self, fault: u32, conditions: &BTreeMap<NodeId, Condition>) {
        if let Some(rule) = conditions.values().find_map(|condition| condition.calls.faults.first())
        {
            self.observe(CallObservation::Rule {
                fault,
                rule: rule.id(),
                to: rule.to.name.clone(),
            });
            if matches!(rule.action, CallAction::Pass | CallAction::Hang) {
                self.observe(CallObservation::Slow(fault));
            }
        }
    }

    /// Records the calls until `end`.
    pub async fn follow(&self, end: &CancellationToken) {
        while end.run_until_cancelled(sleep(PERIOD)).await.is_some() {
            self.read(false).await;
        }
    }

    /// Runs a stage before the load, and ends it as soon as a proxy cannot decrypt a call.
    pub async fn unless_undecrypted(
        &self,
        stage: impl Future<Output = Result<(), Abort>>,
    ) -> Result<(), Abort> {
        let end = CancellationToken::new();
        let run = async {
            let _ends_readings = end.drop_guard_ref();
            tokio::select! {
                result = stage => result,
                abort = super::decryption::await_failure(self.context) => Err(abort),
            }
        };
        tokio::join!(run, self.follow(&end)).0
    }

    async fn read(&self, is_last: bool) {
        let Some(network) = self.network else { return };
        for Report { node, origin, mut facts } in network.calls(is_last).await {
            let age = Instant::now().saturating_duration_since(origin);
            let now = self.context.now();
            for fact in &mut facts {
                fact.shift(now, age);
                super::decryption::note(self.context, &node, fact);
                if let CallFact::Call(call) = fact {
                    self.note_call(call);
                }
            }
            if !facts.is_empty() {
                self.observe(CallObservation::Facts { node, facts });
            }
        }
    }

    fn note_call(&self, call: &DependencyCall) {
        if call.acceptance != Acceptance::Yes {
            return;
        }
        let mut accepted = self.accepted.lock();
        let checks = self.guarantees.iter().copied().enumerate();
        for (position, check) in checks.filter(|(_, check)| check.selects(call)) {
            let key = if check.idempotency_key.is_some() { call.key } else { None };
            let is_new = key.is_none_or(|key| self.keys.lock().insert((position, key)));
            let known = accepted.entry(position).or_default();
            for value in &call.values {
                if is_new || known.contains_key(value) {
                    known.insert(value.clone(), call.has_lost_answer());
                }
            }
        }
    }

    /// Ends the observation. `waits`: first gives callers the time that the checks allow. Repetitions can come until
    /// that time after the last heal, `healed`.
    pub async fn end(&self, waits: bool, healed: Option<Time>) {
        let ended = self.context.now();
        let values = self.monitor.take_values();
        let is_open = |(position, check): (usize, &CallsCheck)| {
            let now = self.context.now();
            let mut accepted = self.accepted.lock();
            let accepted = accepted.entry(position).or_default();
            let has_all = values.iter().all(|value| accepted.contains_key(value));
            let after_heal = check.observation(accepted.values().any(|is_lost| *is_lost));
            let wait_start = match healed {
                Some(healed) if has_all && !check.forbids_duplicates() => healed,
                _ => ended,
            };
            now <= wait_start + check.within()
                || healed.is_some_and(|healed| now <= healed + after_heal)
        };
        while waits
            && self.guarantees.iter().copied().enumerate().any(is_open)
            && self.context.unless_stopped(sleep(PERIOD)).await.is_ok()
        {
            self.read(false).await;
        }
        let at = self.context.now();
        let is_read = self.context.stop.hard.run_until_cancelled(self.read(true)).await.is_some();
        if is_read && self.is_used.load(Ordering::Relaxed) {
            self.observe(CallObservation::End(at));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::drill::fixture::Fixture;
    use firedrill_record::history::calls::Answer;

    /// For how many seconds the observation continues after the load and a heal, if the dependency has seen this call.
    async fn observation(guarantee: &str, answer: Answer) -> u64 {
        let fixture = Fixture::new();
        let check = json!({"to": "push", "guarantee": guarantee, "within": "5s"});
        let check = serde_json::from_value(check).unwrap();
        let mut calls = Calls::new(&fixture.context, None, &fixture.monitor, None);
        calls.guarantees.push(&check);
        let mut call = DependencyCall::default();
        call.to = "push".into();
        call.values = vec![vec![0, 1]];
        call.acceptance = Acceptance::Yes;
        call.answer = answer;
        calls.note_call(&call);
        calls.end(true, Some(Time::ZERO)).await;
        fixture.context.now().since(Time::ZERO).as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn lost_answer_extends_the_search_for_duplicates() {
        assert_eq!(observation("exactly-once", Answer::Status(200)).await, 5);
        assert_eq!(observation("at-least-once", Answer::None).await, 5);
        assert!(observation("exactly-once", Answer::None).await > 5);
    }

    #[tokio::test(start_paused = true)]
    async fn drill_without_dependencies_records_nothing_and_does_not_wait() {
        let fixture = Fixture::new();
        Calls::new(&fixture.context, None, &fixture.monitor, None).end(true, None).await;
        assert_eq!((fixture.events(), fixture.context.now()), (vec![], Time::ZERO));
    }
}
