//! Keeps the clocks of the node's processes skewed, and measures the offset.
//!
//! Invariant: a skew that is not renewed expires after [`LEASE`], so the clocks heal even if the agent is killed.

use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use super::clock::{ClockSkewer, Held, KERNEL_RULE, Witness, needs_tracer_to_write};
use super::protocol::Clocks;
use super::syscalls::{find_waiting_process, is_tracer};
use crate::error::SkewError;
use firedrill_core::condition::ClockSkew;

/// How long processes see the wrong time after the last renewal.
const LEASE: Duration = Duration::from_secs(2);
/// Tolerance for the witness's offset, in addition to the duration of its measurement.
const SLACK: Duration = Duration::from_millis(1);

/// Why a skew of this node would fail: the renewal and the correction of waits both have to trace a process.
pub(super) fn obstacle() -> Option<String> {
    if !needs_tracer_to_write() {
        return None;
    }
    let process = find_waiting_process()?;
    Some(format!(
        "`clock-skew` has to trace {process}, which waits for a time of day, and {KERNEL_RULE}"
    ))
}

/// Keeps a clock skew active.
#[derive(Debug, Default)]
pub(super) struct SkewRenewal {
    /// Created when first needed.
    skewer: Option<Arc<ClockSkewer>>,
    skew: ClockSkew,
    /// Time of the last renewal; `None` without an active skew.
    renewed_at: Option<Instant>,
    lapses: Vec<String>,
    jobs: SerialJobs,
}

/// Runs blocking jobs one at a time.
///
/// A job continues even if its caller is dropped, as happens to an order when its runner is gone. Without this
/// serialization, such a job could skew clocks again after they were restored.
#[derive(Debug, Default)]
struct SerialJobs {
    /// The latest job, unless it is known to have ended.
    latest: Option<JoinHandle<()>>,
}

impl SerialJobs {
    async fn run<T: Send + 'static>(
        &mut self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, SkewError> {
        if let Some(before) = &mut self.latest {
            let _ = before.await; // its caller has already received any error
            self.latest = None;
        }
        let (sender, receiver) = oneshot::channel();
        // The caller may be gone.
        self.latest = Some(spawn_blocking(move || drop(sender.send(job()))));
        receiver.await.map_err(|_| SkewError::Panicked)
    }
}

impl SkewRenewal {
    pub(super) fn is_idle(&self) -> bool {
        self.skew.is_none()
    }

    /// Replaces the clock offset of all processes.
    pub(super) async fn set(&mut self, skew: ClockSkew) -> Result<(), SkewError> {
        if self.skewer.is_none() && skew.is_none() {
            return Ok(());
        }
        if self.skewer.is_none() {
            // The tracer needs the true time to correct deadlines.
            let all = ClockSkewer::new("/proc", |process| !is_tracer(process))?;
            self.skewer = Some(Arc::new(all));
        }
        self.skew = skew;
        self.renewed_at = None;
        let held = self.renew().await?;
        match held.refused.first() {
            None => Ok(()),
            Some(first) => Err(SkewError::Processes {
                failed: held.refused.len(),
                total: held.refused.len() + held.skewed,
                name: first.name.clone(),
                pid: first.pid,
                reason: first.why.clone(),
            }),
        }
    }

    /// Renews the skew, and records a failure as an interruption.
    pub(super) async fn renew_or_record(&mut self) {
        if let Err(error) = self.renew().await {
            self.lapse(error);
        }
    }

    /// Returns the interruptions of the skew since the last call.
    pub(super) fn lapses(&mut self) -> Vec<String> {
        std::mem::take(&mut self.lapses)
    }

    fn lapse(&mut self, error: SkewError) {
        let message = error.to_string();
        if !self.lapses.contains(&message) {
            self.lapses.push(message);
        }
    }

    /// Renews the lease of all processes, and skews new ones.
    async fn renew(&mut self) -> Result<Held, SkewError> {
        let Some(skewer) = self.skewer.clone() else { return Ok(Held::default()) };
        let skew = self.skew;
        if self.renewed_at.is_some_and(|last| last.elapsed() >= LEASE) {
            self.lapse(SkewError::LeaseExpired(LEASE));
        }
        // Restoring clocks may have to wait for threads.
        let held = self.jobs.run(move || skewer.hold(skew, LEASE)).await??;
        self.renewed_at = (!skew.is_none()).then(Instant::now);
        Ok(held)
    }

    /// Measures the clocks, both from the processes' memory and with a newly started process.
    pub(super) async fn measure(&mut self) -> Result<Option<Clocks>, SkewError> {
        let Some(skewer) = self.skewer.clone() else { return Ok(None) };
        let skew = self.skew;
        let measured = self.jobs.run(move || {
            let executable = std::env::current_exe().map_err(SkewError::FindBinary)?;
            let mut witness = Command::new(executable);
            witness.arg("clock-witness");

            let mut witness = Witness::start(witness).map_err(SkewError::Witness)?;
            // After its first answer, the witness has finished exec and has its final vDSO.
            witness.measure().map_err(SkewError::Witness)?;
            let held = skewer.hold(skew, LEASE)?;
            let measured_clock = witness.measure().map_err(SkewError::Witness)?;
            let pid = witness.pid();
            let readings = skewer.measure()?;
            let readings: Vec<_> = readings.into_iter().filter(|r| r.pid != pid).collect();
            let odd = readings.iter().filter(|r| r.offset != skew || r.patched == skew.is_none());
            let odd = odd.map(|r| format!("{} (process {}) by {}", r.name, r.pid, r.offset));
            let refused = held.refused.iter();
            let odd =
                odd.chain(refused.map(|r| format!("{} (process {}): {}", r.name, r.pid, r.why)));
            let wall = measured_clock.wall;
            let width = measured_clock.width;
            let error = wall.abs_diff(skew.nanoseconds());
            let bound = u64::try_from((width + SLACK).as_nanos()).unwrap_or(u64::MAX);
            let as_asked = error <= bound;
            let odd = odd.collect();
            let processes = readings.len();
            Ok(Some(Clocks { processes, odd, wall, width, as_asked }))
        });
        measured.await?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn next_job_waits_for_the_abandoned_one() {
        let mut jobs = SerialJobs::default();
        let ended = Arc::new(AtomicBool::new(false));
        let ends = ended.clone();
        let (release, released) = std::sync::mpsc::channel::<()>();
        let slow = move || {
            let _ = released.recv();
            std::thread::sleep(Duration::from_millis(100));
            ends.store(true, Ordering::Relaxed);
        };
        assert!(timeout(Duration::from_millis(10), jobs.run(slow)).await.is_err(), "it was quick");
        drop(release);
        assert_eq!(jobs.run(move || ended.load(Ordering::Relaxed)).await.ok(), Some(true));
        assert_eq!(jobs.run(|| 7).await.ok(), Some(7), "one that was waited for");
    }
}
