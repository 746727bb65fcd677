//! Adapts the number of concurrent drills to the machine. One test of a program always runs; another one starts only
//! while processor time is spare. Clients send at a fixed rate, so on a saturated machine further drills only make each
//! other time out.
//!
//! A thread that has a turn must not wait for a thread that needs one, or for a lock that such a thread holds.

use std::cell::RefCell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long the processors are observed before another test starts.
const WINDOW: Duration = Duration::from_secs(2);
/// The processor time that must be spare in that window: half a processor.
const NEEDED: Duration = Duration::from_secs(1);

static TESTS: Gate = Gate::new();

thread_local! {
    static TURN: RefCell<Option<Turn<'static>>> = const { RefCell::new(None) };
}

/// Waits until this thread may run. It keeps its turn until it ends or calls [`end_turn`].
pub fn await_turn() {
    TURN.with_borrow_mut(|turn| _ = turn.get_or_insert_with(|| TESTS.enter(spare_time)));
}

/// Lets another thread run instead of this one.
pub fn end_turn() {
    TURN.take();
}

/// Admits threads one after the other.
pub struct Gate {
    queue: Mutex<()>,
    running: AtomicUsize,
}

/// The permission to run; released on drop.
pub struct Turn<'a>(&'a Gate);

impl Gate {
    pub const fn new() -> Gate {
        Gate { queue: Mutex::new(()), running: AtomicUsize::new(0) }
    }

    /// Waits until no other thread has a turn, or until `spare`, a total of unused processor time, grows fast enough.
    pub fn enter(&self, mut spare: impl FnMut() -> Duration) -> Turn<'_> {
        let _first = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let is_free = || self.running.load(Ordering::SeqCst) == 0;
        while !is_free() {
            let (began, before) = (Instant::now(), spare());
            while !is_free() && began.elapsed() < WINDOW {
                sleep(Duration::from_millis(100));
            }
            if spare() >= before + NEEDED {
                break;
            }
        }
        self.running.fetch_add(1, Ordering::SeqCst);
        Turn(self)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
    }
}

/// The time that the processors were idle or ran programs of lower priority, since the machine started.
fn spare_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/stat").unwrap();
    let ticks = |column| stat.split_whitespace().nth(column).unwrap().parse::<u64>().unwrap();
    let (nice, idle) = (ticks(2), ticks(4));
    let is_nice = rustix::process::getpriority_process(None).unwrap() > 0;
    Duration::from_millis(10 * if is_nice { idle } else { idle + nice })
}
