//! Processes many histories in parallel, with a time limit for each and a memory limit for all. Searches also enforce
//! their own budget and report partial results. The limits here cover the remaining work, such as parsing, and
//! abandon a history wherever it is.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, LazyLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{fmt, fs, panic};

use firedrill_record::parallel;
use firedrill_text::quantity::Bytes;

/// The limits.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Time limit for one history, including reading it.
    pub time: Option<Duration>,
    /// Memory limit for all histories, in bytes. `None`: see [`available_memory`].
    pub memory: Option<u64>,
}

/// The limit that was exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitExceeded {
    Time(Duration),
    /// The limit, in bytes.
    Memory(u64),
}

impl fmt::Display for LimitExceeded {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            LimitExceeded::Time(time) => {
                let time = humantime::format_duration(*time);
                write!(f, "gave up after {time}, including the time to read the history")
            }
            LimitExceeded::Memory(bytes) => {
                let bytes = Bytes::of(*bytes);
                write!(f, "gave up: the checks use more than {bytes} of memory in total")
            }
        }
    }
}

/// How often to check the limits.
const LOOK: Duration = Duration::from_millis(10);

/// How long to collect further results after reporting one. Waking up for every result would take as long as checking
/// a small history.
const GATHER: Duration = Duration::from_micros(500);

/// Runs `work` on all histories, one per processor at a time, and passes the results to `tell` in order, each as soon
/// as it and its predecessors are known. Abandoned work continues until the process ends, because a thread cannot be
/// stopped. When memory runs out, all unfinished histories are abandoned.
pub fn each<R: Send + 'static>(
    all: &[PathBuf],
    bounds: Bounds,
    work: impl Fn(&PathBuf) -> R + Send + Sync + 'static,
    mut tell: impl FnMut(&PathBuf, Result<R, LimitExceeded>),
) {
    let (sender, news) = mpsc::channel();
    let next = AtomicUsize::new(0);
    let start_times = Mutex::default();
    let shared = Arc::new(Shared { all: all.to_vec(), next, start_times, work });
    let start = || Shared::worker(&shared, sender.clone());
    let mut workers: Vec<_> =
        (0..parallel::worker_count().min(all.len())).map(|_| start()).collect();
    let mut due = 0;
    let mut looked = Instant::now();
    let mut results = BTreeMap::new();
    let memory = LazyLock::new(|| bounds.memory.unwrap_or_else(available_memory));
    loop {
        let before = due;
        while let Some(result) = results.remove(&due) {
            tell(&all[due], result);
            due += 1;
        }
        if due == all.len() {
            return;
        }
        if due > before {
            thread::sleep(GATHER);
        }
        let first = news.recv_timeout(LOOK).ok();
        results.extend(
            first
                .into_iter()
                .chain(news.try_iter())
                .map(|(at, read_proc_size)| (at, Ok(read_proc_size))),
        );
        if looked.elapsed() < LOOK {
            continue;
        }
        looked = Instant::now();
        let late = |since: &Instant| bounds.time.filter(|time| since.elapsed() > *time);
        let mut start_times = shared.start_times();
        let late: Vec<_> =
            start_times.iter().filter_map(|(at, since)| Some((*at, late(since)?))).collect();
        for (place, time) in late {
            start_times.remove(&place);
            results.insert(place, Err(LimitExceeded::Time(time)));
            workers.push(start());
        }
        drop(start_times);
        if resident_memory().is_some_and(|resident_memory| resident_memory > *memory) {
            for place in due..all.len() {
                results.entry(place).or_insert(Err(LimitExceeded::Memory(*memory)));
            }
        }
        // A panic in a worker must not look like a long wait.
        while let Some(at) = workers.iter().position(JoinHandle::is_finished) {
            if let Err(defect) = workers.swap_remove(at).join() {
                panic::resume_unwind(defect);
            }
        }
    }
}

struct Shared<W> {
    all: Vec<PathBuf>,
    next: AtomicUsize,
    /// Start time of each history in progress, by index. Abandoned histories are removed.
    start_times: Mutex<BTreeMap<usize, Instant>>,
    work: W,
}

impl<W: Send + Sync + 'static> Shared<W> {
    fn start_times(&self) -> MutexGuard<'_, BTreeMap<usize, Instant>> {
        self.start_times.lock()
    }

    /// Starts a thread that processes one history after another.
    fn worker<R: Send + 'static>(shared: &Arc<Self>, done: Sender<(usize, R)>) -> JoinHandle<()>
    where
        W: Fn(&PathBuf) -> R,
    {
        let shared = Arc::clone(shared);
        thread::spawn(move || {
            loop {
                let place = shared.next.fetch_add(1, Ordering::Relaxed);
                let Some(one) = shared.all.get(place) else { return };
                shared.start_times().insert(place, Instant::now());
                let result = (shared.work)(one);
                // Drop the result if the history was abandoned. The receiver may also be gone already.
                if shared.start_times().remove(&place).is_some() {
                    let _ = done.send((place, result));
                }
            }
        })
    }
}

/// The anonymous memory of this process in bytes, without file mappings and shared memory: see proc_pid_status(5).
pub fn resident_memory() -> Option<u64> {
    read_proc_size("/proc/self/status", "RssAnon:")
}

/// Reads a memory value from a file in /proc and converts it to bytes.
fn read_proc_size(file: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    let amount = text.lines().find_map(|line| line.strip_prefix(name))?.trim();
    Some(amount.strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}

/// 90 % of the memory that this process can use before the kernel kills it, in bytes, rounded down to whole MiB for
/// messages. The bound is the machine's available memory (proc_meminfo(5)) or the limit of the container's cgroup.
fn available_memory() -> u64 {
    let left = read_proc_size("/proc/meminfo", "MemAvailable:");
    let groups = ["memory.max", "memory/memory.limit_in_bytes"];
    let allowed = groups.iter().filter_map(|file| {
        fs::read_to_string(format!("/sys/fs/cgroup/{file}")).ok()?.trim().parse().ok()
    });
    let left = left.map(|left| left + resident_memory().unwrap_or_default());
    allowed.chain(left).min().map_or(u64::MAX, |bytes: u64| (bytes / 10 * 9) >> 20 << 20)
}

/// The memory limit needs a separate process: see `tests/cli/imported_histories.rs`.
#[cfg(test)]
mod tests {
    use super::*;

    const NONE: Bounds = Bounds { time: None, memory: Some(u64::MAX) };

    fn results<R: Send + 'static>(
        count: u64,
        bounds: Bounds,
        work: impl Fn(u64) -> R + Send + Sync + 'static,
    ) -> Vec<Result<R, LimitExceeded>> {
        let number = |path: &PathBuf| path.to_string_lossy().parse::<u64>().unwrap();
        let all = (0..count).map(|n| n.to_string().into()).collect::<Vec<_>>();
        let mut read_proc_size = vec![];
        each(
            &all,
            bounds,
            move |path| work(number(path)),
            |path, result| {
                assert_eq!(number(path), read_proc_size.len() as u64);
                read_proc_size.push(result);
            },
        );
        read_proc_size
    }

    #[test]
    fn results_are_reported_in_order() {
        for count in [0, 1, 2, 50] {
            let at_work = Arc::new(AtomicUsize::new(0));
            let results = results(count, NONE, move |n| {
                let others = at_work.fetch_add(1, Ordering::SeqCst);
                thread::sleep(Duration::from_micros(n % 7 * 300));
                at_work.fetch_sub(1, Ordering::SeqCst);
                (n, others < parallel::worker_count())
            });
            assert!(results.into_iter().eq((0..count).map(|n| Ok((n, true)))));
        }
    }

    #[test]
    fn only_late_histories_are_abandoned() {
        let time = Duration::from_secs(1);
        let work = |n| thread::sleep(Duration::from_secs(if n % 3 == 0 { 3600 } else { 0 }));
        let results = results(7, Bounds { time: Some(time), ..NONE }, work);
        let late = |n| if n % 3 == 0 { Err(LimitExceeded::Time(time)) } else { Ok(()) };
        assert_eq!(results, (0..7).map(late).collect::<Vec<_>>());
    }

    #[test]
    #[should_panic(expected = "a defect")]
    fn worker_panic_is_propagated() {
        results(3, NONE, |n| assert!(n != 1, "a defect"));
    }
}
