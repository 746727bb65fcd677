//! The calls to containers and logs, which their models and monitors share.

/// The result of a take or a peek.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Found {
    /// This element.
    Value(i64),
    /// The container was empty.
    Nothing,
    /// The result is unknown.
    Unknown,
}

/// A call to a container, with its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ContainerCall {
    /// Inserts an element: push, insert.
    Put(i64),
    /// Removes the next element, if there is one: pop, poll.
    Take(Found),
    /// Reads the next element without removing it: peek.
    Peek(Found),
}

/// A call to a log, with its answer if it is known.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum LogCall {
    /// Appends a value. The answer is the value's position.
    Append(i64, Option<usize>),
    /// Reads all values from this position to the end; the first position is 0. Empty if the log is not longer.
    From(usize, Vec<i64>),
}
