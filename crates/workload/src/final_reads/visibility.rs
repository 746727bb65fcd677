//! Keeps reading after the load, until each write was seen or is overdue.
//!
//! Only a read that starts more than `visible_within` after a write shows that the write is late. For the last writes,
//! the load has no such read, and the final reads come when the delay may be over. These reads fill the time between.
//! They are recorded like those of the load, because they may be as stale.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;

use super::{Acknowledged, CONCURRENCY, Options, invocation};
use crate::client::Driver;
use crate::session::{Session, Sessions};
use crate::{Clock, Sink};
use firedrill_record::history::{Call, Outcome, Process, Stage, Time};

/// The time until the first read. The judge takes an operation for a part of the load up to 250 ms after its end.
const FIRST_PAUSE: Duration = Duration::from_millis(300);
/// The time between two reads of one object.
const PAUSE: Duration = Duration::from_millis(500);

/// A read that waits for its time.
struct PlannedRead<'a> {
    due: Time,
    call: &'a Call,
}

/// Reads the objects of the final reads while they lack writes, for at most `visible_within`. Returns the first unused
/// process number.
pub async fn read_until_visible(
    options: &Options,
    acknowledged: &Acknowledged,
    visible_within: Duration,
    driver: Arc<dyn Driver>,
    sink: &dyn Sink,
    clock: Clock,
) -> Process {
    let start = clock.now() + FIRST_PAUSE;
    let end = clock.now() + visible_within;
    let is_by_id = driver.reads_by_id();
    let reads = plan_first_reads(options, acknowledged, visible_within, start, is_by_id);
    let pause = PAUSE.max(options.interval * reads.len() as u32);
    let reads = Mutex::new(VecDeque::from(reads));
    let next_read = || reads.lock().pop_front();

    let sessions = Arc::new(Sessions::new(driver, options.timeout, options.process));
    let reader = || async {
        let mut session = None;
        while let Some(PlannedRead { due, call }) = next_read() {
            if clock.now() >= end || due >= end {
                break;
            }
            clock.sleep_until(due).await;
            let session = session.get_or_insert_with(|| Session::open(&sessions));
            let outcome = read_and_record(session, call, sink, clock).await;
            let is_complete = match &outcome {
                Outcome::Ok(reply) => !acknowledged.is_missing_from(call, reply),
                _ => false,
            };
            if !is_complete && !is_by_id {
                reads.lock().push_back(PlannedRead { due: clock.now() + pause, call });
            }
        }
    };
    join_all((0..CONCURRENCY).map(|_| reader())).await;
    sessions.next_process()
}

/// Plans the first read of each object that has an acknowledged write, in the order of time. None is before `start`.
fn plan_first_reads<'a>(
    options: &'a Options,
    acknowledged: &Acknowledged,
    visible_within: Duration,
    start: Time,
    is_by_id: bool,
) -> Vec<PlannedRead<'a>> {
    let mut reads: Vec<PlannedRead> = vec![];
    for call in &options.calls {
        let Some(written_at) = acknowledged.last_write(call) else { continue };
        let due = if is_by_id {
            // Each object has one write, and needs one read when that is overdue.
            written_at + visible_within + FIRST_PAUSE
        } else {
            start + options.interval * reads.len() as u32
        };
        if due >= start {
            reads.push(PlannedRead { due, call });
        }
    }
    reads.sort_by_key(|read| read.due);
    reads
}

/// Carries out a read, and records it as a part of the load.
async fn read_and_record(
    session: &mut Session,
    call: &Call,
    sink: &dyn Sink,
    clock: Clock,
) -> Outcome {
    let now = clock.now();
    let id =
        sink.invoked(invocation(session.process(), session.node(call), now, Stage::Load, call));
    let outcome = session.invoke(call).await;
    sink.returned(id, now, clock.now(), outcome.clone());
    session.renew(&outcome);
    outcome
}
