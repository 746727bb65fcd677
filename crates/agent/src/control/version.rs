//! Which agents a runner can use. On Kubernetes, the agent comes from an image that may be older than the runner.

use crate::error::UPGRADE;
use crate::network::protocol::Hello;
use firedrill_core::condition::{CallAction, Condition};

/// The version of this program.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The earlier versions whose agents understand this runner. Their hellos say which orders they know.
const EARLIER: [&str; 5] = ["0.1.0", "0.1.1", "0.1.2", "0.1.3", "0.1.4"];

pub(super) fn is_supported(version: &str) -> bool {
    version == VERSION || EARLIER.contains(&version)
}

/// Says why this agent is too old for a condition, and how to replace it.
pub fn too_old(condition: &Condition, hello: &Hello) -> Option<String> {
    // It drops the answers to logins in place of those to writes, which would pass a caller that repeats writes.
    let loses_answers = condition.calls.faults.iter().any(|f| f.action == CallAction::LoseAnswer);
    let lack = match () {
        () if !hello.intercepts && !condition.calls.is_empty() => "the fault `dependency`",
        () if hello.version == EARLIER[0] && loses_answers => "`lose: answer`",
        () if !hello.knows_silence && condition.is_silent => "`how: dark` and `silent: true`",
        () => return None,
    };
    Some(format!("its agent of version {} is too old for {lack}; {UPGRADE}", hello.version))
}
