//! Fills the queues before the load begins, so that a fault finds elements that it can lose.
//!
//! The checks of the data see these enqueues. Rates and outages count only from the beginning of the load.

use std::sync::Arc;

use super::Options;
use crate::client::Driver;
use crate::session::{Session, Sessions};
use crate::{Clock, Sink};
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Call, Process, Stage};

/// The process that fills the queues. The load does not use this number.
const PROCESS: Process = 1_000_001;

/// Enqueues the elements from 1 to the backlog of the mix. Stops at the first error, because a queue may be full.
pub async fn fill_queues(
    options: &Options,
    driver: Arc<dyn Driver>,
    sink: &dyn Sink,
    clock: Clock,
) {
    if options.mix.backlog == 0 {
        return;
    }
    let mut session = Session::open(&Arc::new(Sessions::new(driver, options.timeout, PROCESS)));
    session.wait_until_started().await;
    for number in 1..=options.mix.backlog {
        let call = Call::Enqueue { key: number % options.keys.max(1), element: number.into() };
        let now = clock.now();
        let id = sink.invoked(Invocation {
            process: session.process(),
            node: session.node(&call),
            intended: now,
            invoked: now,
            stage: Stage::Load,
            call: call.clone(),
        });
        let outcome = session.invoke(&call).await;
        sink.returned(id, now, clock.now(), outcome.clone());
        if !outcome.is_ok() {
            tracing::warn!("the backlog has only {} elements: {outcome:?}", number - 1);
            return;
        }
    }
}
