//! Calls of a platform's API: from outside async code, and their errors as text.

use crate::error::BlockOnError;
use firedrill_core::runtime::Runtime;

/// Runs async work for a caller outside async code, and blocks until it is done.
pub fn block_on<T: Send, F: Future<Output = T>>(
    work: impl FnOnce() -> F + Send,
) -> Result<T, BlockOnError> {
    let run = || {
        let runtime = Runtime::current_thread()?;
        Ok(runtime.block_on(work()))
    };
    // A separate thread, because `block_on` panics inside a Tokio runtime, and the caller may be in one.
    std::thread::scope(|scope| scope.spawn(run).join().unwrap_or(Err(BlockOnError::Panicked)))
}

/// Describes an error with its causes, each only once.
pub fn describe(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let more = inner.to_string();
        if !text.contains(&more) {
            text = format!("{text}: {more}");
        }
        cause = inner.source();
    }
    text
}
