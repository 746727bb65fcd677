//! Processes that consume CPU time and memory of a node. They are children of the agent and run in the node's control
//! groups, so that only the node is affected. If those groups are not accessible, they run in the agent's own.
//!
//! Invariant: they end with the agent, however it ends, through a death signal and the end of their input.

use std::io::{BufRead, Read, Write};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Signal, getppid, set_parent_process_death_signal};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::cgroup::Cgroup;
use crate::error::StressError;
use firedrill_core::condition::Resources;
use firedrill_text::quantity::Ratio;

/// Timeout for the stress process to allocate its memory.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(60);
/// Duration of a CPU usage measurement.
const SAMPLE: Duration = Duration::from_millis(300);
const SAMPLES_MAX: usize = 10;
/// Period of a thread that computes for only a share of the time.
const PERIOD: Duration = Duration::from_millis(20);
/// Clock ticks per second in `/proc/PID/stat`: 100 on every architecture that Rust supports.
const TICKS: f64 = 100.0;
const PAGE: usize = 4096;

/// The child prints this once it has allocated its memory.
const READY: &str = "ready";

/// A running stress process.
#[derive(Debug)]
pub(super) struct Stress {
    child: Child,
    pid: u32,
    load: Resources,
}

/// Returns true if a load requires a stress process.
pub(super) fn needs_stress_process(load: &Resources) -> bool {
    load.cpu_workers > 0 || load.memory.is_some()
}

impl Stress {
    /// Starts a stress process in these control groups, or in the agent's own, and waits until it has allocated its
    /// memory.
    pub(super) async fn start(
        load: &Resources,
        group: Option<&Cgroup>,
    ) -> Result<Stress, StressError> {
        let executable = std::env::current_exe().map_err(StressError::FindBinary)?;
        let mut command = Command::new(executable);
        command.arg("agent-stress").arg(load.cpu_workers.to_string());
        command.arg(load.cpu_share.fraction().to_string());
        command.arg(load.memory.map_or(0, |memory| memory.count()).to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().map_err(StressError::Spawn)?;
        let pid = child.id().ok_or(StressError::ExitedImmediately)?;
        group.map_or(Ok(()), |group| group.add_process(pid))?;
        let (Some(input), Some(output)) = (child.stdin.as_mut(), child.stdout.take()) else {
            return Err(StressError::NoPipes);
        };
        input.write_all(b"go\n").await.map_err(StressError::Lost)?;
        let mut line = String::new();
        let mut output = BufReader::new(output);
        let result = timeout(ALLOCATION_TIMEOUT, output.read_line(&mut line)).await;
        match result {
            Ok(Ok(_)) if line.trim() == READY => Ok(Stress { child, pid, load: load.clone() }),
            Ok(_) => {
                Err(child.wait().await.map_or_else(StressError::Lost, StressError::OutOfMemory))
            }
            Err(_) => Err(StressError::Timeout(ALLOCATION_TIMEOUT)),
        }
    }

    /// Returns an error if the process has ended.
    pub(super) fn early_exit(&mut self) -> Option<StressError> {
        self.child.try_wait().ok()?.map(StressError::EndedEarly)
    }

    /// Returns the number of processors it uses and the bytes it holds.
    pub(super) async fn measure(&self) -> (Option<f64>, Option<u64>) {
        let cpus = match self.load.cpu_workers {
            0 => None,
            _ => {
                let started_at = Instant::now();
                let before = ticks(self.pid);
                // The kernel counts whole ticks. On a busy machine, a small load may need several samples for one.
                for _ in 0..SAMPLES_MAX {
                    sleep(SAMPLE).await;
                    if ticks(self.pid) != before {
                        break;
                    }
                }
                let elapsed = started_at.elapsed();
                let after = ticks(self.pid);
                let used = after.zip(before).map(|(a, b)| a.saturating_sub(b) as f64 / TICKS);
                Some(used.unwrap_or_default() / elapsed.as_secs_f64())
            }
        };
        (cpus, self.load.memory.map(|_| resident(self.pid).unwrap_or_default()))
    }

    /// Kills the process, and waits until its memory is free.
    pub(super) async fn stop(mut self) {
        // This fails only if the process has already ended.
        let _ = self.child.kill().await;
    }
}

/// Returns the CPU time of a process in clock ticks (proc_pid_stat(5): utime and stime).
fn ticks(pid: u32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    Some(fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?)
}

/// Returns the resident memory of a process in bytes (proc_pid_statm(5)).
fn resident(pid: u32) -> Option<u64> {
    let statm = std::fs::read_to_string(format!("/proc/{pid}/statm")).ok()?;
    let pages = statm.split_whitespace().nth(1)?.parse::<u64>().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

/// Main function of the stress process. Runs until its input or its parent ends.
pub fn run_stress(workers: u32, share: f64, memory: usize) -> std::io::Result<()> {
    let parent = getppid();
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have exited before the call above.
    if getppid() != parent {
        return Ok(());
    }
    let mut input = std::io::stdin().lock();
    input.read_line(&mut String::new())?;
    // If memory runs out, the kernel must kill this process first.
    std::fs::write("/proc/self/oom_score_adj", "1000")?;
    let mut held = vec![0u8; memory];
    for page in held.iter_mut().step_by(PAGE) {
        *page = 1; // the kernel allocates a page on the first write
    }
    for _ in 0..workers {
        let share = Ratio::new(share).fraction();
        std::thread::spawn(move || compute(share));
    }
    let mut output = std::io::stdout().lock();
    writeln!(output, "{READY}").and_then(|()| output.flush())?;
    let _ = input.read_to_end(&mut vec![]);
    drop(std::hint::black_box(held));
    Ok(())
}

fn compute(share: f64) {
    loop {
        let started_at = Instant::now();
        let busy = PERIOD.mul_f64(share);
        while started_at.elapsed() < busy {
            std::hint::spin_loop();
        }
        if share < 1.0 {
            std::thread::sleep(PERIOD.saturating_sub(started_at.elapsed()));
        }
    }
}
