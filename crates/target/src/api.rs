//! Calls of a platform's API: from outside async code, and their errors as text.

use firedrill_core::runtime::Runtime;

/// Runs async work for a caller outside async code, and blocks until it is done.
pub fn block_on<T: Send, F: Future<Output = T>>(
    work: impl FnOnce() -> F + Send,
) -> Result<T, String> {
    let own = || {
        let runtime = Runtime::current_thread().map_err(|e| e.to_string())?;
        Ok(runtime.block_on(work()))
    };
    // A separate thread, because `block_on` panics inside a Tokio runtime, and the caller may be in one.
    std::thread::scope(|scope| {
        scope.spawn(own).join().unwrap_or_else(|_| Err("the thread of an API call panicked".into()))
    })
}

/// Describes an error with its causes, each only once.
pub fn words(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(deeper) = cause {
        let more = deeper.to_string();
        if !text.contains(&more) {
            text = format!("{text}: {more}");
        }
        cause = deeper.source();
    }
    text
}
