//! The main thread of the tracer: finds the threads that the faults need, and reports to the agent.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::unistd::{Pid, getppid};
use parking_lot::Mutex;

use super::call::Call;
use super::faults::{Faults, Work};
use super::{Report, Settings, follower, waits};
use crate::node_process::protocol::TracedCalls;
use crate::node_process::threads::{self, FIRST_PID};

/// How often it looks again for threads that a process has created while the tracer attached to it.
const ROUNDS_MAX: usize = 10;

/// Main function of the tracer. Runs until its input ends.
pub fn run_tracer() -> io::Result<()> {
    let mut tracer = Tracer { faults: Arc::new(Mutex::new(Faults::new())), times: BTreeMap::new() };
    let mut output = io::stdout().lock();
    for line in io::stdin().lock().lines() {
        let report = tracer.apply(serde_json::from_str(&line?)?);
        writeln!(output, "{}", serde_json::to_string(&report)?)?;
        output.flush()?;
    }
    Ok(())
}

struct Tracer {
    faults: Arc<Mutex<Faults>>,
    /// The times of each follower at the last report.
    times: BTreeMap<i32, ThreadTimes>,
}

impl Tracer {
    fn apply(&mut self, settings: Settings) -> Report {
        let has_new_clock = self.faults.lock().set(settings);
        let mut report = Report::default();
        for process in threads::foreign_processes(getppid().as_raw()) {
            let process = Pid::from_raw(process);
            // The runtime sets up a command for the container, such as a probe.
            if threads::name(process.as_raw()).starts_with("runc:") {
                continue;
            }
            self.find_waits(process, has_new_clock, &mut report);
            if self.faults.lock().follows(process) {
                self.follow(process, &mut report);
            }
        }

        let cost = self.take_cost();
        let mut faults = self.faults.lock();
        let syncs = std::mem::take(&mut faults.syncs);
        let has_async_io = std::mem::take(&mut faults.has_async_io);
        report.calls = TracedCalls { syncs, cost, has_async_io };
        report.is_idle = !faults.has_stalls() && !faults.has_false_clock();
        report
    }

    /// Notes whether a process waits for a time of day. A process can have many descriptors, so it looks for timers
    /// only if the clock has changed.
    fn find_waits(&self, process: Pid, has_new_clock: bool, report: &mut Report) {
        let faults = self.faults.lock();
        if !faults.has_false_clock() || faults.waiting_processes.contains(&process) {
            return;
        }
        let has_ended_ahead = faults.has_ended_ahead();
        drop(faults);

        let has_timer = has_new_clock && waits::has_wall_timer(process);
        // A timer that is already set cannot be corrected.
        if has_timer && has_ended_ahead && tracing_of(process) != Tracing::Followed {
            report.late_processes.push(describe(process));
        }
        if has_timer || sleeps_until_time_of_day(process) {
            self.faults.lock().waiting_processes.insert(process);
        }
    }

    /// Follows all threads of a process.
    fn follow(&self, process: Pid, report: &mut Report) {
        let mut followed = 0;
        for _ in 0..ROUNDS_MAX {
            let mut has_new = false;
            followed = 0;
            for thread in threads_of(process) {
                match tracing_of(thread) {
                    Tracing::Followed => followed += 1,
                    Tracing::NotNeeded => {}
                    Tracing::Missing => {
                        match follower::follow(process, thread, self.faults.clone()) {
                            Ok(()) => has_new = true,
                            // It has ended, or the follower of its creator has got it.
                            Err(_) if tracing_of(thread) != Tracing::Missing => {}
                            Err(cause) => return self.report_error(process, &cause, report),
                        }
                    }
                }
            }
            if !has_new {
                break;
            }
        }
        report.threads += followed;
    }

    fn report_error(&self, process: Pid, cause: &io::Error, report: &mut Report) {
        // A command from outside the container may still have the security label of the runtime.
        let is_command = process.as_raw() != FIRST_PID && threads::parent(process.as_raw()) == 0;
        let faults = self.faults.lock();
        if is_command || !faults.depends_on(process) {
            return;
        }
        report.errors.push(format!("{}: {cause}", describe(process)));
        if faults.has_ended_ahead() && faults.waiting_processes.contains(&process) {
            report.late_processes.push(describe(process));
        }
    }

    /// Estimates how long the node's threads have waited for the followers since the last call.
    fn take_cost(&mut self) -> Duration {
        let followers = threads::of(Pid::this().as_raw()).into_iter();
        let followers = followers.filter(|thread| *thread != Pid::this().as_raw());
        let times = followers.filter_map(|thread| Some((thread, ThreadTimes::read(thread)?)));
        let before = std::mem::replace(&mut self.times, times.collect());

        let mut running = Duration::ZERO;
        let mut longest_wait = Duration::ZERO;
        for (thread, now) in &self.times {
            let before = before.get(thread).copied().unwrap_or_default();
            running += now.running.saturating_sub(before.running);
            longest_wait = longest_wait.max(now.waiting.saturating_sub(before.waiting));
        }
        let Work { stops, empty_polls, poll_delay } = std::mem::take(&mut self.faults.lock().work);
        let share_of_stops = f64::from(stops) / f64::from((stops + empty_polls).max(1));
        // To stop and to continue takes a thread at most as long as its follower works.
        (2 * running + longest_wait).mul_f64(share_of_stops) + poll_delay / 2
    }
}

/// How long a thread has run, and has waited for a processor.
#[derive(Debug, Clone, Copy, Default)]
struct ThreadTimes {
    running: Duration,
    waiting: Duration,
}

impl ThreadTimes {
    fn read(thread: i32) -> Option<ThreadTimes> {
        let text = fs::read_to_string(format!("/proc/self/task/{thread}/schedstat")).ok()?;
        let mut fields = text.split(' ').map(|field| field.parse().map(Duration::from_nanos));
        Some(ThreadTimes { running: fields.next()?.ok()?, waiting: fields.next()?.ok()? })
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Tracing {
    Followed,
    /// The thread has ended, or a signal has stopped it.
    NotNeeded,
    Missing,
}

fn tracing_of(thread: Pid) -> Tracing {
    let status = fs::read(format!("/proc/{thread}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    if field("State:").is_none_or(|state| state.starts_with(['Z', 'X', 'T'])) {
        Tracing::NotNeeded
    } else if field("TracerPid:").is_some_and(|id| Path::new("/proc/self/task").join(id).exists()) {
        Tracing::Followed
    } else {
        Tracing::Missing
    }
}

fn sleeps_until_time_of_day(process: Pid) -> bool {
    threads_of(process).any(|thread| {
        let call = Call::of_sleeping(thread);
        call.is_some_and(|call| waits::deadline_address(thread, &call).is_some())
    })
}

/// Describes a process of the node that the tracer would follow during a skew.
pub(in crate::node_process) fn find_waiting_process() -> Option<String> {
    threads::foreign_processes(Pid::this().as_raw())
        .into_iter()
        .map(Pid::from_raw)
        .find(|process| waits::has_wall_timer(*process) || sleeps_until_time_of_day(*process))
        .map(describe)
}

fn threads_of(process: Pid) -> impl Iterator<Item = Pid> {
    threads::of(process.as_raw()).into_iter().map(Pid::from_raw)
}

fn describe(process: Pid) -> String {
    format!("{} (process {process})", threads::name(process.as_raw()))
}
