//! Runs work in parallel, but only if there are several items and enough work to justify a thread.

use std::ops::Range;
use std::sync::LazyLock;
use std::thread;

use rayon::iter::{IntoParallelIterator, ParallelIterator};

/// Returns the number of parallel workers: the processors available to this process.
pub fn worker_count() -> usize {
    // Cached, because the system reads several files for each query.
    static PROCESSORS: LazyLock<usize> =
        LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));
    *PROCESSORS
}

/// Applies `work` to each item and returns the results in order.
pub fn each<T: Send, R: Send>(items: Vec<T>, work: impl Fn(T) -> R + Sync + Send) -> Vec<R> {
    match items.len() {
        0 | 1 => items.into_iter().map(work).collect(),
        _ => items.into_par_iter().map(work).collect(),
    }
}

/// The length below which work is not split.
const MIN_PARALLEL_LEN: usize = 1 << 15;

/// Applies `work` to consecutive parts of `0..len`: one part if `len` is small, otherwise one for each processor.
pub fn parts<R: Send>(len: usize, work: impl Fn(Range<usize>) -> R + Sync + Send) -> Vec<R> {
    let count = if len < MIN_PARALLEL_LEN { 1 } else { worker_count() };
    let at = |part: usize| len * part / count;
    each((0..count).map(|part| at(part)..at(part + 1)).collect(), work)
}

/// Drops a large value on another thread, so that the caller need not wait. `len` is its size in items.
pub fn dispose<T: Send + 'static>(len: usize, value: T) {
    if len >= MIN_PARALLEL_LEN {
        thread::spawn(move || drop(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_consecutive_and_complete() {
        for len in [
            0,
            1,
            5,
            MIN_PARALLEL_LEN - 1,
            MIN_PARALLEL_LEN,
            MIN_PARALLEL_LEN + 1,
            10 * MIN_PARALLEL_LEN + 3,
        ] {
            let parts = parts(len, |range| range);
            assert_eq!(parts.first().unwrap().start, 0);
            assert_eq!(parts.last().unwrap().end, len);
            assert!(parts.windows(2).all(|pair| pair[0].end == pair[1].start));
            assert_eq!(parts.len(), if len < MIN_PARALLEL_LEN { 1 } else { worker_count() });
        }
    }

    #[test]
    fn each_keeps_the_order() {
        assert_eq!(each(vec![3, 1, 2], |n| n * 2), [6, 2, 4]);
        assert_eq!(each(Vec::<u8>::new(), |n| n), Vec::<u8>::new());
    }
}
