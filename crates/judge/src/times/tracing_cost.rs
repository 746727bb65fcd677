//! The time that nodes have lost because an agent followed their system calls, for a stall or a clock skew.
//!
//! As with [`crate::times::saturation`], a failed check of service counts only if it also fails on the best record
//! that the drill could have made without that cost.

use std::time::Duration;

use crate::times::intervals::{Intervals, length};
use crate::times::saturation::without_stalls;
use crate::times::window::Window;
use firedrill_record::history::disks::DiskFact;
use firedrill_record::history::{Operation, Record, Stage};

/// An operation may also have waited for others, so it can have lost this many times its share of the cost.
const QUEUEING_FACTOR: u32 = 3;
/// If a node has lost more than this share of the fault's time, the tracer may have overloaded it. The agent's estimate
/// is too high, by up to a factor of two.
const OVERLOAD_SHARE: f64 = 0.8;

/// Returns the best record without the cost. `None`: no node was traced.
pub fn best_case(run: &Record, record: &Record) -> Option<Record> {
    let mut best = None;
    for window in Window::all(record) {
        let facts = run.disks.iter().filter(|observation| observation.fault == window.fault.id);
        let costs: Vec<_> = facts
            .filter_map(|observation| match observation.fact {
                DiskFact::Traced { cost, .. } => Some(cost),
                _ => None,
            })
            .collect();
        let Some(highest) = costs.iter().max() else { continue };
        let best = best.get_or_insert_with(|| record.clone());

        let time = window.time();
        if *highest > length(&time).mul_f64(OVERLOAD_SHARE) {
            *best = without_stalls(best, &[time].into_iter().collect::<Intervals>())?;
            continue;
        }
        let is_affected = |operation: &&mut Operation| {
            operation.stage == Stage::Load && time.contains(&operation.invoked)
        };
        let affected: Vec<_> = best.operations.iter_mut().filter(is_affected).collect();
        let share = costs.iter().sum::<Duration>().div_f64(affected.len().max(1) as f64);
        for operation in affected {
            let earlier = operation.returned.map(|at| at - share * QUEUEING_FACTOR);
            operation.returned = earlier.map(|at| at.max(operation.invoked));
        }
    }
    best
}
