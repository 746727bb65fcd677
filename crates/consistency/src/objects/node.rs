//! The nodes of a search for a linearization.

use std::hash::{BuildHasher, Hash, Hasher};
use std::rc::Rc;

use crate::mask::Mask;
use crate::used::UsedCounts;

/// A state with its hash, shared by all nodes in this state.
pub(super) struct HashedState<S>(Rc<(u64, S)>);

impl<S: Hash> HashedState<S> {
    pub fn new(state: S) -> HashedState<S> {
        HashedState(Rc::new((foldhash::fast::FixedState::default().hash_one(&state), state)))
    }
}
impl<S> HashedState<S> {
    pub fn get(&self) -> &S {
        &self.0.1
    }
}
impl<S> Clone for HashedState<S> {
    fn clone(&self) -> Self {
        HashedState(Rc::clone(&self.0))
    }
}
impl<S: PartialEq> PartialEq for HashedState<S> {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0) || (self.0.0 == other.0.0 && self.0.1 == other.0.1)
    }
}
impl<S: Eq> Eq for HashedState<S> {}
impl<S> Hash for HashedState<S> {
    fn hash<H: Hasher>(&self, to: &mut H) {
        to.write_u64(self.0.0);
    }
}

/// A node of the search.
#[derive(Clone)]
pub(super) struct Node<S> {
    pub event: u32,
    /// The operations in flight that have taken effect, by slot.
    pub done: Mask,
    pub state: HashedState<S>,
    pub used: UsedCounts,
    pub last: Last<S>,
    /// The path to this node, if paths are recorded.
    pub trail: u32,
}

/// The class of the unknown operation that led here, and the state before it. `None` if the last operation was not
/// an unknown one, or if an observation has used its effect.
pub(super) type Last<S> = Option<(u32, HashedState<S>)>;

/// Size of a node in bytes, without its state and its used operations: the map entry and the overhead of
/// allocations.
const NODE_BYTES: usize = 200;

/// Approximate size of a node in bytes.
pub(super) fn bytes<S>(node: &Node<S>, bytes_of_state: usize) -> usize {
    NODE_BYTES + node.used.bytes() + node.done.bytes() + bytes_of_state
}

/// Everything in which nodes can differ, except the used operations.
pub(super) type Key<S> = (Mask, HashedState<S>, Last<S>);

pub(super) fn key<S: Clone>(node: &Node<S>) -> Key<S> {
    (node.done.clone(), node.state.clone(), node.last.clone())
}
