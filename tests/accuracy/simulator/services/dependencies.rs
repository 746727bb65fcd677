//! An API that calls a provider once for each write, in the background. The provider answers with errors, or loses its
//! answers. Its calls are simulated whenever the drill changes or reads something.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use firedrill::condition::{CallAction, CallFault, Condition};
use firedrill::drill::Options;
use firedrill::inventory::NodeId;
use firedrill_record::history::calls::{
    Acceptance, Answer, CallFact, DependencyCall, Value, value_of,
};
use firedrill_record::history::{Call, Record, Reply, Time};

use super::platform::{Behavior, Platform};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation, duration};

const FAULT_AT: Millis = 5_000.0;
/// How long the API waits for an answer, and how long a fault tells it to wait.
const TIMEOUT: Millis = 500.0;
const RETRY_AFTER: Millis = 2_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    RetriesWithoutPause,
    /// It pauses, but for less than it was told.
    IgnoresRetryAfter,
    /// It pauses for nearly as long as it was told.
    RetriesJustTooEarly,
    /// It repeats a call after a long pause, with a new key.
    LateRetryWithNewKey,
    /// A call that only validates a write succeeds, and the real one is not repeated.
    NoRetryAfterValidation,
    /// Some writes have a second recipient, whose call is not repeated.
    NoRetryForSecondRecipient,
    /// It sends the calls for the last writes again, when the load is over.
    LateDuplicate,
    /// It repeats a call with the value twice in it.
    TwiceInBatch,
    NoRetry,
    NoKey,
    NewKeyForEachAttempt,
    SameKeyForAll,
}

pub const DEFECTS: [Defect; 12] = [
    Defect::LateDuplicate,
    Defect::NoRetryForSecondRecipient,
    Defect::RetriesJustTooEarly,
    Defect::LateRetryWithNewKey,
    Defect::NoRetryAfterValidation,
    Defect::TwiceInBatch,
    Defect::RetriesWithoutPause,
    Defect::IgnoresRetryAfter,
    Defect::NoRetry,
    Defect::NoKey,
    Defect::NewKeyForEachAttempt,
    Defect::SameKeyForAll,
];

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    rate: f64,
    length: Millis,
    loses_answers: bool,
    /// Whether the calls have the values of their writes. If not, nothing tells them apart.
    has_values: bool,
    at_most: f64,
}

#[derive(Default)]
struct State {
    fault: Option<CallFault>,
    /// The values to send, by the times of their next attempts and their numbers.
    queue: BTreeMap<(u64, u64), Value>,
    /// How often the provider has carried out each write.
    counts: Vec<usize>,
    keys: BTreeSet<u64>,
    /// The writes that had a call.
    sent: BTreeSet<u64>,
    attempts: u64,
    early_retries: usize,
    lost_recipients: usize,
    /// The calls and the writes during the fault.
    during: [f64; 2],
    facts: Vec<CallFact>,
}

struct Api(Setup, Mutex<State>);

impl State {
    fn advance(&mut self, setup: &Setup, now: Millis) {
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 as Millis <= now)
        {
            let ((at, write), value) = next.remove_entry();
            self.attempts += 1;
            let key = match setup.defect {
                Some(Defect::NoKey) => None,
                Some(
                    Defect::NewKeyForEachAttempt
                    | Defect::LateRetryWithNewKey
                    | Defect::LateDuplicate,
                ) => Some(self.attempts),
                Some(Defect::SameKeyForAll) => Some(0),
                _ => Some(write),
            };
            let mut call = DependencyCall::default();
            call.to = "push".into();
            call.at = Time(at * 1_000_000);
            call.key = if setup.has_values { key } else { None };
            call.ended = call.at;
            call.rules = self.fault.iter().map(CallFault::id).collect();
            call.values.extend(setup.has_values.then(|| value.clone()));
            let is_retry = !self.sent.insert(write);
            let copies = 1 + u32::from(
                is_retry && setup.has_values && setup.defect == Some(Defect::TwiceInBatch),
            );
            call.marks = copies;
            if setup.has_values && setup.defect == Some(Defect::NoRetryAfterValidation) {
                let mut validation = call.clone();
                validation.hash = 1;
                validation.key = None;
                validation.rules = vec![];
                validation.acceptance = Acceptance::Yes;
                validation.answer = Answer::Status(200);
                self.facts.push(CallFact::Call(validation));
            }
            if setup.has_values
                && setup.defect == Some(Defect::NoRetryForSecondRecipient)
                && !is_retry
                && write % 8 == 0
            {
                let mut second = call.clone();
                second.hash = 1;
                second.key = Some(u64::MAX - write);
                if self.fault.is_none() {
                    second.acceptance = Acceptance::Yes;
                    second.answer = Answer::Status(200);
                }
                self.lost_recipients += usize::from(self.fault.is_some());
                self.during[0] += f64::from(self.fault.is_some());
                self.facts.push(CallFact::Call(second));
            }
            match self.fault.as_ref().map(|fault| &fault.action) {
                Some(CallAction::Answer(_)) => {
                    (call.answer, call.retry_after) =
                        (Answer::Status(429), Some(duration(RETRY_AFTER)))
                }
                action => {
                    call.acceptance = Acceptance::Yes;
                    call.answer = if action.is_none() { Answer::Status(200) } else { Answer::None };
                    self.counts[write as usize] +=
                        copies as usize * usize::from(key.is_none_or(|key| self.keys.insert(key)));
                }
            }
            let is_last = at as Millis > FAULT_AT + setup.length + 4_000.0;
            if setup.defect == Some(Defect::LateDuplicate)
                && setup.has_values
                && is_last
                && !is_retry
            {
                self.queue.insert((at + 8_000, write), value.clone());
            }
            let pause = match setup.defect {
                Some(Defect::RetriesWithoutPause) => 100.0,
                Some(Defect::IgnoresRetryAfter) => 0.6 * RETRY_AFTER,
                Some(Defect::RetriesJustTooEarly) => 0.95 * RETRY_AFTER,
                Some(Defect::LateRetryWithNewKey) if setup.loses_answers => 25_000.0,
                _ => RETRY_AFTER,
            };
            if self.fault.is_some()
                && !matches!(setup.defect, Some(Defect::NoRetry | Defect::NoRetryAfterValidation))
            {
                let wait = if call.answer == Answer::None { TIMEOUT + pause } else { pause };
                self.early_retries += usize::from(call.retry_after.is_some() && wait < RETRY_AFTER);
                self.queue.insert((at + wait as u64, write), value);
            }
            self.during[0] += f64::from(self.fault.is_some());
            self.facts.push(CallFact::Call(call));
        }
    }
}

impl Behavior for Api {
    fn execute(&self, platform: &Platform, call: &Call, _: Millis) -> Reply {
        let state = &mut *self.1.lock().unwrap();
        let Some(value) = value_of(call) else { return Reply::Values(vec![]) };
        state.queue.insert((platform.now() as u64, state.counts.len() as u64), value);
        state.counts.push(0);
        state.during[1] += f64::from(state.fault.is_some());
        Reply::Done
    }

    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        let state = &mut *self.1.lock().unwrap();
        state.advance(&self.0, now);
        state.fault = condition.calls.faults.first().cloned();
    }

    fn calls(&self, now: Millis) -> Vec<CallFact> {
        let state = &mut *self.1.lock().unwrap();
        state.advance(&self.0, now);
        std::mem::take(&mut state.facts)
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        Setup {
            seed,
            defect: dice.chance(0.6).then(|| dice.pick(&DEFECTS)),
            rate: dice.between(8.0, 40.0),
            length: dice.between(2_500.0, 9_000.0),
            loses_answers: dice.chance(0.4),
            has_values: dice.chance(0.7),
            at_most: dice.between(2.0, 6.0),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, rate, length, at_most, .. } = self;
        let action = if self.loses_answers {
            "lose: answer"
        } else {
            "status: 429, headers: {Retry-After: 2}"
        };
        let checks = [
            Some(format!("at_most: {at_most}x")),
            self.has_values
                .then(|| "guarantee: exactly-once, idempotency_key: {header: Key}".into()),
            (!self.loses_answers).then(|| "retry_after: true".into()),
        ];
        let checks: String = checks
            .into_iter()
            .flatten()
            .map(|check| format!("  - calls: {{to: push, {check}}}\n"))
            .collect();
        format!(
            "name: simulated\nseed: {seed}\n\
             target: {{local: {{groups: {{api: {{command: [a]}}, push: {{command: [b]}}}}}}}}\n\
             dependencies: {{push: {{group: push}}}}\n\
             workload: {{client: store, group: api, model: set, rate: {rate}/s}}\n\
             check_data: false\nrecover: 5s\n\
             faults: [{{at: {FAULT_AT}ms, for: {length}ms, inject: {{dependency: {{to: push, {action}}}}}}}]\n\
             checks:\n{checks}"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Dependencies)
    }

    fn run(&self) -> (Drill, Reality) {
        let api = Arc::new(Api(self.clone(), Mutex::default()));
        let (drill, ()) = drill::run(
            &self.yaml(),
            None,
            |options: &mut Options| Platform::new(options, api.clone()),
            |_| (),
        );
        let mut state = api.1.lock().unwrap();
        state.advance(self, 1e6);
        // Calls that cannot be told apart, and two calls for each write, leave the verdict open.
        let has_several_calls = matches!(
            self.defect,
            Some(Defect::NoRetryAfterValidation | Defect::NoRetryForSecondRecipient)
        );
        let is_readable = self.has_values && !has_several_calls;
        let of_count = |count, is_readable: bool| Truth {
            is_clear: count == 0 && is_readable,
            margin: if is_readable { 0.0 } else { NEVER },
            ..Truth::of_count(count, count, 0)
        };
        // The writes just before the fault count, too, and the retries after the heal add one call for each write.
        let factor = state.during[0] / state.during[1];
        let best = state.during[0] / (state.during[1] + 0.1 * self.rate + 2.0);
        let worst = factor + 1.2;
        let limit = self.at_most;
        let wrong =
            state.counts.iter().filter(|count| **count != 1).count() + state.lost_recipients;
        let truths = [
            Some(Truth {
                best: if has_several_calls { best / 2.0 } else { best },
                worst,
                limit,
                is_clear: worst < limit && !has_several_calls,
                margin: 0.0,
                figures: vec![],
            }),
            self.has_values
                .then(|| of_count(wrong, is_readable && self.defect != Some(Defect::TwiceInBatch))),
            (!self.loses_answers).then(|| of_count(state.early_retries, is_readable)),
        ];
        let truths = truths.into_iter().flatten().map(|truth| ("calls", truth)).collect();

        (drill, Reality { truths, is_well_designed: true, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        Setup { at_most: (self.at_most * 0.6).max(1.0), ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        let from = record.faults[0].injected.as_ref().unwrap().effective + duration(200.0);
        record
            .calls
            .facts
            .retain(|(_, fact)| !matches!(fact, CallFact::Call(call) if call.at > from));
        record
            .calls
            .facts
            .push((NodeId::new("api"), CallFact::Gap { from, until: record.calls.ended.unwrap() }));
        "an agent that dies during the fault"
    }
}
