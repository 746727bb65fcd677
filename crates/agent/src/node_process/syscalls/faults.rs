//! The current faults, as all threads of the tracer share them.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use nix::unistd::Pid;

use super::Settings;
use super::syncs::Synced;
use super::waits::Clocks;
use crate::node_process::clock::needs_tracer_to_write;
use firedrill_core::condition::{ClockSkew, Stall};

/// How long after a change of its clock a thread may still use a time that it has read before.
const SETTLE_TIME: Duration = Duration::from_millis(400);
/// How long the tracer follows all processes after a clock was set back. Their waits for a time of day end at once
/// then, so a look at the sleeping threads would not find them.
const SURVEY_TIME: Duration = Duration::from_secs(2);
/// How long the first sync waits before it fails. The node may end then, and the runner must have counted the sync.
const FIRST_FAILURE_DELAY: Duration = Duration::from_millis(300);

/// The work of the followers.
#[derive(Debug, Default)]
pub(super) struct Work {
    /// How often a thread has stopped for them.
    pub stops: u32,
    /// How often they have found no stopped thread while a sync waited.
    pub empty_polls: u32,
    /// How long stopped threads have waited for the next of these polls, at most.
    pub poll_delay: Duration,
}

#[derive(Debug)]
pub(super) struct Faults {
    settings: Settings,
    previous_clock: ClockSkew,
    clock_changed_at: Instant,
    /// False if the skew itself has to trace each process, because a process has only one tracer.
    may_survey: bool,
    /// When the first sync has met the current stalls.
    first_sync: Option<Instant>,
    /// The processes that were seen to wait for a time of day.
    pub waiting_processes: BTreeSet<Pid>,
    /// The number of affected syncs since the last report.
    pub syncs: u64,
    /// Whether a thread has used asynchronous I/O during a stall since the last report.
    pub has_async_io: bool,
    /// What the followers have done since the last report.
    pub work: Work,
}

impl Faults {
    pub fn new() -> Faults {
        Faults {
            settings: Settings::default(),
            previous_clock: ClockSkew::NONE,
            clock_changed_at: Instant::now(),
            may_survey: !needs_tracer_to_write(),
            first_sync: None,
            waiting_processes: BTreeSet::new(),
            syncs: 0,
            has_async_io: false,
            work: Work::default(),
        }
    }

    /// Returns whether the clock has changed.
    pub fn set(&mut self, settings: Settings) -> bool {
        let has_new_clock = settings.clock != self.settings.clock;
        if has_new_clock {
            self.previous_clock = self.settings.clock;
            self.clock_changed_at = Instant::now();
        }
        if settings.stalls != self.settings.stalls {
            self.first_sync = None;
        }
        self.settings = settings;
        has_new_clock
    }

    pub fn has_stalls(&self) -> bool {
        !self.settings.stalls.is_empty()
    }

    /// Whether a thread may have a deadline from a false clock.
    pub fn has_false_clock(&self) -> bool {
        let has_just_ended =
            !self.previous_clock.is_none() && self.clock_changed_at.elapsed() < SETTLE_TIME;
        !self.settings.clock.is_none() || has_just_ended
    }

    /// Whether a skew that was ahead has ended, so that waits which were not corrected now last too long.
    pub fn has_ended_ahead(&self) -> bool {
        self.settings.clock.is_none() && self.previous_clock.nanoseconds() > 0
    }

    /// Whether a fault goes wrong if the tracer does not follow this process.
    pub fn depends_on(&self, process: Pid) -> bool {
        self.has_stalls() || self.has_false_clock() && self.waiting_processes.contains(&process)
    }

    /// Whether the tracer follows this process.
    pub fn follows(&self, process: Pid) -> bool {
        let is_behind = self.settings.clock.nanoseconds() < 0;
        let is_surveying = is_behind && self.clock_changed_at.elapsed() < SURVEY_TIME;
        self.depends_on(process) || is_surveying && self.may_survey
    }

    /// The clocks of a thread. `known_since`: when the tracer found it, or when it started another program.
    pub fn clocks(&self, known_since: Instant) -> Clocks {
        let previous = if self.clock_changed_at.elapsed() < SETTLE_TIME {
            Some(self.previous_clock)
        } else {
            (known_since.elapsed() < SETTLE_TIME).then_some(ClockSkew::NONE)
        };
        Clocks { current: self.settings.clock, previous }
    }

    /// What happens to a sync now.
    pub fn stall_of(&self, synced: &Synced) -> Stall {
        let stalls = self.settings.stalls.iter().filter(|(folder, _)| synced.is_below(folder));
        stalls.map(|(_, stall)| *stall).fold(Stall::default(), Stall::join)
    }

    pub fn count_sync(&mut self) {
        self.syncs += 1;
        self.first_sync.get_or_insert_with(Instant::now);
    }

    /// Whether a sync that began at this time has to wait longer.
    pub fn holds(&self, stall: Stall, since: Instant) -> bool {
        let is_uncounted = self.first_sync.is_some_and(|at| at.elapsed() < FIRST_FAILURE_DELAY);
        stall.blocks
            || stall.latency.is_some_and(|latency| since.elapsed() < latency.0)
            || stall.fails && is_uncounted
    }
}
