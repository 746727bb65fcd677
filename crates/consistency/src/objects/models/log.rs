//! An append-only log. The state is a shared list: an append takes O(1), a read takes O(number of values read).

use super::super::monitor::{self, log};
use super::super::{Answer, Budget, Object, Op, proof, search};
use super::calls::LogCall;
use super::list::List;

/// An append-only log. Initially empty.
#[derive(Debug, Clone, Copy, Default)]
pub struct Log;

impl Object for Log {
    type State = List;
    type Call = LogCall;

    fn first(&self) -> List {
        List::default()
    }
    fn apply(&self, state: &List, call: &LogCall) -> Option<List> {
        match call {
            LogCall::Append(value, place) => {
                place.is_none_or(|place| place == state.len()).then(|| state.push(*value))
            }
            LogCall::From(from, values) => {
                let is_end = state.len().saturating_sub(*from) == values.len();
                (is_end && state.ends_with(values)).then(|| state.clone())
            }
        }
    }
    fn observes(&self, call: &LogCall) -> bool {
        matches!(call, LogCall::From(..))
    }
    fn bytes(&self, _: &List) -> usize {
        64
    }
}

/// Judges a log with the monitor if each value is appended once, else with the search.
pub fn judge_log(ops: &[Op<LogCall>], budget: &mut Budget) -> Answer {
    match log::judge(ops) {
        monitor::Verdict::Linearizable => {
            Answer::Yes.proven(budget, |_| proof::confirm(&Log, ops, log::order(ops)))
        }
        other => monitor::with_search(other, budget, |budget| search(&Log, ops, budget)),
    }
}
