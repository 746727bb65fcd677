//! Records the times in which other programs on this machine keep the nodes from running.

use std::convert::Infallible;
use std::time::Duration;

use super::context::Context;
use firedrill_core::event::EventKind;
use firedrill_platform::Target;
use firedrill_record::history::DelaySource;

/// The time between two measurements. The kernel counts the machine's time in steps of 10 ms.
const INTERVAL: Duration = Duration::from_millis(500);
/// A smaller share of an interval is usual on any machine, and is not recorded.
const SHARE_MIN: f64 = 0.05;

/// Measures until it is dropped.
pub(super) async fn record(context: &Context, target: &dyn Target) -> Infallible {
    let mut from = context.now();
    while let Some(lost) = target.starvation().await {
        let to = context.now();
        if lost > to.since(from).mul_f64(SHARE_MIN) {
            context.emit(EventKind::Fact(DelaySource::OtherPrograms.fact(from, to, lost)));
        }
        from = to;
        tokio::time::sleep(INTERVAL).await;
    }
    std::future::pending().await
}
