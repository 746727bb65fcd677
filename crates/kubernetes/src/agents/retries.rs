//! The pauses between attempts to start an agent.

use tokio::time::{Duration, sleep};

use crate::nodes::context::Context;

/// Retries with increasing pauses after an agent could not start. If the attach stream broke before the agent got a
/// message, that agent blocks the next one until its lease ends. Each try leaves a container that has exited in the
/// pod.
#[derive(Debug, Default)]
pub(crate) struct Retries(u32);

impl Retries {
    const MAX: u32 = 5;

    /// Waits until the next try. Returns false after the last one, or if the drill ends.
    pub async fn wait_for_next(&mut self, context: &Context) -> bool {
        if self.0 == Self::MAX {
            return false;
        }
        let pause = Duration::from_secs(1 << self.0);
        self.0 += 1;
        tokio::select! {
            () = context.agents.shutdown.cancelled() => false,
            () = sleep(pause) => true,
        }
    }
}
