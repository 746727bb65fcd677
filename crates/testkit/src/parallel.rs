//! Runs several drills at once, each killed at a different time. Shared by the kill tests of all targets.

use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// When to kill: this many milliseconds after the runner has printed the text. An empty text stands for its start.
pub type KillTime = (&'static str, u64);

/// How many of its random times a kill test tries.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Coverage {
    /// The times at which the most is in progress.
    Sample,
    /// All of them, for the long tier.
    Full,
}

/// Draws six points in time: while agents join the nodes (`joining`, in ms), and during the injection, the fault
/// (`holds`, in ms) and the heal. A sample has one during the injection and one during the fault.
pub fn kill_times(
    rng: &mut ChaCha8Rng,
    joining: Range<u64>,
    holds: u64,
    coverage: Coverage,
) -> Vec<KillTime> {
    let extra = usize::from(coverage == Coverage::Full);
    let spans = [
        ("", joining, extra),
        ("fault 1: injecting", 0..120, 1 + extra),
        ("fault 1: injected", 0..holds - 50, 1),
        ("fault 1: injected", holds - 20..holds + 150, 2 * extra),
    ];
    let draw = |(marker, span, count): (&'static str, Range<u64>, usize)| {
        (0..count).map(|_| (marker, rng.random_range(span.clone()))).collect::<Vec<_>>()
    };
    spans.into_iter().flat_map(draw).collect()
}

/// Runs `work` for each job, with up to `workers` threads. Returns the results in the order of the jobs.
pub fn map_parallel<J: Sync, R: Send>(
    workers: usize,
    jobs: &[J],
    work: impl Fn(&J) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let worker = || {
        let mut done = vec![];
        while let index = next.fetch_add(1, Ordering::Relaxed)
            && let Some(job) = jobs.get(index)
        {
            done.push((index, work(job)));
        }
        done
    };
    let mut done = thread::scope(|scope| {
        let all: Vec<_> = (0..workers).map(|_| scope.spawn(worker)).collect();
        // The thread of a failed test has already printed its message.
        let all = all.into_iter().map(|handle| handle.join().unwrap_or_else(|e| resume_unwind(e)));
        all.flatten().collect::<Vec<_>>()
    });
    done.sort_by_key(|(index, _)| *index);
    done.into_iter().map(|(_, result)| result).collect()
}
