//! The text of one key in a key-value store.

use std::sync::Arc;

use super::super::monitor::{self, store};
use super::super::{Answer, Budget, Object, Op, proof, search};

/// A call on the text of one key, with its answer.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TextCall {
    /// Returns the whole text.
    Get(Arc<str>),
    /// Replaces the text.
    Put(Arc<str>),
    /// Appends to the text.
    Append(Arc<str>),
}

/// The text of one key in a key-value store. Initially empty. A step takes O(length).
#[derive(Debug, Clone, Copy, Default)]
pub struct Text;

impl Object for Text {
    type State = Arc<str>;
    type Call = TextCall;

    fn first(&self) -> Arc<str> {
        "".into()
    }
    fn apply(&self, state: &Arc<str>, call: &TextCall) -> Option<Arc<str>> {
        match call {
            TextCall::Get(text) => (text == state).then(|| Arc::clone(state)),
            TextCall::Put(text) => Some(Arc::clone(text)),
            TextCall::Append(text) => Some([&**state, &**text].concat().into()),
        }
    }
    fn observes(&self, call: &TextCall) -> bool {
        match call {
            TextCall::Get(_) => true,
            TextCall::Put(_) => false,
            TextCall::Append(text) => text.is_empty(),
        }
    }
    fn overwrites(&self, call: &TextCall) -> Option<Arc<str>> {
        let TextCall::Put(text) = call else { return None };
        Some(Arc::clone(text))
    }
    fn needs(&self, call: &TextCall) -> Option<Arc<str>> {
        let TextCall::Get(text) = call else { return None };
        Some(Arc::clone(text))
    }
    fn bytes(&self, state: &Arc<str>) -> usize {
        64 + state.len()
    }
}

/// Judges a text with the monitor if each read shows which writes have built it, else with the search.
pub fn judge_text(ops: &[Op<TextCall>], budget: &mut Budget) -> Answer {
    match store::judge(ops) {
        monitor::Verdict::Linearizable => {
            Answer::Yes.proven(budget, |_| proof::confirm(&Text, ops, store::order(ops)))
        }
        other => monitor::with_search(other, budget, |budget| search(&Text, ops, budget)),
    }
}
