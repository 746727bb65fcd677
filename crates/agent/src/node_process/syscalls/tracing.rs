//! The agent's side of the tracer: starts it for a fault, and ends it afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::{IS_SUPPORTED, Report, Settings};
use crate::error::{DiskError, OrderError, TraceError};
use crate::node_process::disk::open_folder;
use crate::node_process::protocol::{TracedCalls, TracedThreads};
use firedrill_core::condition::{ClockSkew, Stall};

/// The pause between two requests while the tracer corrects the last waits after a skew.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const SUBCOMMAND: &str = "agent-trace";

/// Whether a process is the tracer of an agent.
pub fn is_tracer(process: u32) -> bool {
    let command = std::fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
    command.split(|byte| *byte == 0).nth(1) == Some(SUBCOMMAND.as_bytes())
}

/// The faults that need the tracer, and what it has reported.
#[derive(Debug, Default)]
pub struct Tracing {
    settings: Settings,
    tracer: Option<TracerProcess>,
    /// Whether another tracer needs the node's threads. A thread can have only one.
    is_suspended: bool,
    calls: TracedCalls,
    threads: usize,
    lapses: BTreeSet<String>,
    late_processes: BTreeSet<String>,
}

impl Tracing {
    /// Whether a fault needs the tracer.
    pub fn has_faults(&self) -> bool {
        self.settings != Settings::default()
    }

    /// Replaces the stalls, by folder below `root`.
    pub async fn set_stalls(
        &mut self,
        root: &Path,
        stalls: BTreeMap<String, Stall>,
    ) -> Result<(), OrderError> {
        if !IS_SUPPORTED && !stalls.is_empty() {
            return Err(TraceError::Architecture(std::env::consts::ARCH).into());
        }
        let mut resolved = BTreeMap::<PathBuf, Stall>::new();
        for (folder, stall) in stalls {
            let path = resolve(root, &folder)
                .map_err(|cause| OrderError::InspectFolder { folder, cause })?;
            let known = resolved.entry(path).or_default();
            *known = known.join(stall);
        }
        Ok(self.change(Settings { stalls: resolved, clock: self.settings.clock }).await?)
    }

    /// Call this just before the clocks get this offset.
    pub async fn set_clock(&mut self, clock: ClockSkew) -> Result<(), TraceError> {
        self.change(Settings { clock, stalls: self.settings.stalls.clone() }).await
    }

    /// Keeps the previous settings if the new ones add a fault that the tracer cannot apply to each process.
    async fn change(&mut self, settings: Settings) -> Result<(), TraceError> {
        let adds_fault = settings.stalls.keys().any(|key| !self.settings.stalls.contains_key(key))
            || self.settings.clock.is_none() && !settings.clock.is_none();
        let previous = std::mem::replace(&mut self.settings, settings);
        let result = self.update().await;
        if result.is_err() && adds_fault {
            self.settings = previous;
            self.refresh().await;
        }
        result
    }

    /// Ends the tracer, or starts it again if a fault needs it.
    pub async fn set_suspended(&mut self, is_suspended: bool) {
        if is_suspended {
            self.refresh().await;
            self.stop().await;
        }
        self.is_suspended = is_suspended;
        self.refresh().await;
    }

    /// Lets the tracer look for new processes. A failure is an interruption of the faults.
    pub async fn refresh(&mut self) {
        if let Err(error) = self.update().await {
            self.lapses.insert(error.to_string());
        }
    }

    /// Waits until the tracer has ended, if no fault is left.
    pub async fn finish(&mut self) {
        while self.tracer.is_some() && !self.has_faults() {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.refresh().await;
        }
    }

    /// Returns the interruptions of the faults since the last call.
    pub fn take_lapses(&mut self) -> Vec<String> {
        std::mem::take(&mut self.lapses).into_iter().collect()
    }

    /// Returns the counts since the last call.
    pub fn take_calls(&mut self) -> TracedCalls {
        std::mem::take(&mut self.calls)
    }

    /// Measures which threads the tracer follows.
    pub async fn measure(&mut self) -> TracedThreads {
        self.finish().await;
        self.refresh().await;
        let late_processes: Vec<_> = std::mem::take(&mut self.late_processes).into_iter().collect();
        TracedThreads { count: self.threads, is_suspended: self.is_suspended, late_processes }
    }

    /// Sends the settings to the tracer, and takes its report.
    async fn update(&mut self) -> Result<(), TraceError> {
        if self.is_suspended || self.tracer.is_none() && !self.has_faults() {
            return Ok(());
        }
        let tracer = match &mut self.tracer {
            Some(tracer) => tracer,
            none => none.insert(TracerProcess::start().map_err(TraceError::Tracer)?),
        };
        let report = match tracer.request(&self.settings).await {
            Ok(report) => report,
            Err(cause) => {
                self.stop().await;
                return Err(TraceError::Tracer(cause));
            }
        };
        self.calls.add(report.calls);
        self.threads = report.threads;
        self.late_processes.extend(report.late_processes);
        if report.is_idle {
            self.stop().await;
        }
        report.errors.into_iter().next().map_or(Ok(()), |error| Err(TraceError::Follow(error)))
    }

    async fn stop(&mut self) {
        self.threads = 0;
        if let Some(mut tracer) = self.tracer.take() {
            let _ = tracer.child.kill().await; // it may have ended already
        }
    }
}

/// Returns the name by which the kernel calls a folder of the node: without symbolic links.
fn resolve(root: &Path, folder: &str) -> Result<PathBuf, DiskError> {
    if folder == "/" {
        return Ok(folder.into());
    }
    let opened = open_folder(root, folder)?;
    let link = format!("/proc/self/fd/{}", opened.as_raw_fd());
    let name = rustix::fs::readlink(link, vec![]).map_err(DiskError::System)?;
    Ok(name.to_string_lossy().into_owned().into())
}

#[derive(Debug)]
struct TracerProcess {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl TracerProcess {
    fn start() -> io::Result<TracerProcess> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg(SUBCOMMAND).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.kill_on_drop(true).spawn()?;
        let (input, output) =
            child.stdin.take().zip(child.stdout.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(TracerProcess { child, input, output: BufReader::new(output).lines() })
    }

    async fn request(&mut self, settings: &Settings) -> io::Result<Report> {
        let line = serde_json::to_string(settings)? + "\n";
        self.input.write_all(line.as_bytes()).await?;
        let answer = self.output.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(serde_json::from_str(&answer)?)
    }
}
