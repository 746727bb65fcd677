//! Runs drills side by side, each in a process of its own.

use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};

use crate::capacity::Capacity;
use crate::child::{self, Death, Outcome};
use firedrill_runner::Controller;

/// How long [`Pool::wait`] waits at most, which is also the period over which the free capacity is measured.
const TICK: Duration = Duration::from_secs(1);
/// A single busy second is usual.
const BUSY_TICKS: u32 = 5;

/// The running drills, each with a `T` by which the caller knows it.
pub struct Pool<T> {
    jobs: usize,
    controller: Controller,
    capacity: Capacity,
    /// How many measurements in a row have found the machine too busy for a further drill.
    busy_count: u32,
    /// Each drill has a copy until its nodes have started.
    starting: Rc<()>,
    running: FuturesUnordered<LocalBoxFuture<'static, Ended<T>>>,
}

/// A drill of the pool that has ended.
pub struct Ended<T> {
    /// The value of [`Pool::start`].
    pub tag: T,
    /// Its result.
    pub outcome: Result<Outcome, Death>,
}

impl<T: 'static> Pool<T> {
    /// Creates a pool for at most `jobs` drills. They all stop when the controller does.
    pub fn new(jobs: u32, controller: Controller) -> Pool<T> {
        Pool {
            jobs: jobs as usize,
            controller,
            capacity: Capacity::default(),
            busy_count: 0,
            starting: Rc::new(()),
            running: FuturesUnordered::new(),
        }
    }

    /// The number of running drills.
    pub fn len(&self) -> usize {
        self.running.len()
    }

    /// Whether no drill runs.
    pub fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// Measures whether a further drill may start. Systems start one at a time, so that each sees which ports the
    /// others have.
    pub fn measure_room(&mut self) -> bool {
        let has_capacity = self.capacity.has_room();
        let is_starting = Rc::strong_count(&self.starting) > 1;
        let has_slot = !is_starting && self.len() < self.jobs;
        self.busy_count = if has_slot && !has_capacity { self.busy_count + 1 } else { 0 };
        self.is_empty() || has_slot && has_capacity
    }

    /// How many further drills the limit allows.
    pub fn free_slots(&self) -> usize {
        self.jobs.saturating_sub(self.len())
    }

    /// Whether only the load of the machine has kept a further drill waiting, for several seconds.
    pub fn is_machine_busy(&self) -> bool {
        self.busy_count >= BUSY_TICKS
    }

    /// Adds a process that uses [`child`]. It runs only while the caller waits.
    pub fn start(&mut self, tag: T, command: tokio::process::Command) {
        self.add(tag, command, self.starting.clone());
    }

    /// Like [`Pool::start`], for a drill whose system runs already, so that other systems may start meanwhile.
    pub fn start_on_copy(&mut self, tag: T, command: tokio::process::Command) {
        self.add(tag, command, Rc::new(()));
    }

    fn add(&mut self, tag: T, command: tokio::process::Command, starting: Rc<()>) {
        let outcome = child::supervise(command, self.controller.clone(), starting);
        self.running.push(outcome.map(|outcome| Ended { tag, outcome }).boxed_local());
    }

    /// Waits up to a second for a drill to end.
    pub async fn wait(&mut self) -> Option<Ended<T>> {
        tokio::time::timeout(TICK, self.running.next()).await.ok()?
    }

    /// Lowers the limit to the number of running drills, after one for which the machine was too busy.
    pub fn slow_down(&mut self) {
        self.jobs = self.jobs.min(self.len()).max(1);
    }
}
