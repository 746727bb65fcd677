//! Starts async work. These functions erase the type of a future before they hand it to Tokio. Otherwise the compiler
//! generates Tokio's scheduling code once for each future, and the future's own code several times.

use futures::FutureExt;
use tokio::runtime::Builder;
use tokio::task::JoinHandle;

pub use crate::error::StartError;

/// A Tokio runtime with I/O and timers.
#[derive(Debug)]
pub struct Runtime(tokio::runtime::Runtime);

impl Runtime {
    /// Runs all tasks on the thread that calls [`Runtime::block_on`].
    pub fn current_thread() -> Result<Runtime, StartError> {
        Runtime::build(&mut Builder::new_current_thread())
    }

    /// Runs tasks on one thread for each processor.
    pub fn multi_thread() -> Result<Runtime, StartError> {
        Runtime::build(&mut Builder::new_multi_thread())
    }

    fn build(builder: &mut Builder) -> Result<Runtime, StartError> {
        builder.enable_all().build().map(Runtime).map_err(StartError)
    }

    /// Runs a future until it is done. Panics if the caller is async code.
    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.0.block_on(future.boxed_local())
    }

    /// Ends the runtime without waiting for its blocking tasks.
    pub fn shutdown_background(self) {
        self.0.shutdown_background();
    }
}

/// Starts a task on the current runtime, like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}
