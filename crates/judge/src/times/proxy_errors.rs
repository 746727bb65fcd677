//! The errors that firedrill's proxies have caused. A failed check of service counts only if it also fails without the
//! operations that they may have cost.

use std::time::Duration;

use crate::times::saturation::instant_success;
use firedrill_record::history::calls::ProxyError;
use firedrill_record::history::{Operation, Outcome, Record, Reply, Stage, Time};

/// How late the time of an error can be: an agent's clock is read with the delay of its answer.
const CLOCK_ERROR: Duration = Duration::from_millis(20);

/// Returns the best record without these errors, which must be in order. A late refusal costs one operation, and the
/// others all that were in flight. `None`: there are none.
pub fn best_case(errors: &[(Time, ProxyError)], record: &Record) -> Option<Record> {
    if errors.is_empty() {
        return None;
    }
    let mut best = record.clone();
    let mut errors = errors.to_vec();
    let timeout = record.header.workload.timeout.0;
    let end_of = |operation: &Operation| operation.returned.unwrap_or(operation.invoked + timeout);
    let mut load: Vec<_> = best.operations.iter_mut().filter(|o| o.stage == Stage::Load).collect();
    // The operation that ends first has the fewest errors to choose from.
    load.sort_by_key(|operation| end_of(operation));
    for operation in load {
        let end = end_of(operation) + CLOCK_ERROR;
        let is_ok = matches!(operation.outcome, Outcome::Ok(_));
        let Some(index) = first_between(&errors, operation.invoked, end) else { continue };
        // A late refusal explains only a failure, and only one.
        if errors[index].1 == ProxyError::LateRefusal {
            if is_ok {
                continue;
            }
            errors.remove(index);
        }
        // At best, the operation would have succeeded at once.
        operation.returned = Some(operation.invoked);
        if !is_ok {
            operation.outcome = Outcome::Ok(Reply::Done);
        }
    }
    // Connections that wait for a file keep their workers.
    errors.retain(|(_, error)| *error == ProxyError::NoFiles);
    let is_excused = |due: &mut Time| first_between(&errors, *due - timeout, *due).is_some();
    best.operations.extend(best.dropped.extract_if(.., is_excused).map(instant_success));
    Some(best)
}

/// The index of the first error from `from` to `to`, both included.
fn first_between(errors: &[(Time, ProxyError)], from: Time, to: Time) -> Option<usize> {
    let index = errors.partition_point(|(at, _)| *at < from);
    let (at, _) = errors.get(index)?;
    (*at <= to).then_some(index)
}
