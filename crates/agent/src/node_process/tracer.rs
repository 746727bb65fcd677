//! Stops or kills processes from within their own PID namespace with ptrace(2). The first process of a namespace
//! ignores signals from other processes in it, but not ptrace.
//!
//! Invariant: stopped processes resume when the tracing thread ends for any reason, because the kernel then detaches
//! it.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use super::protocol::Standstill;
use super::threads::{self, state};
use crate::error::TraceError;

/// Timeout for threads to stop. A thread in an uninterruptible system call stops only when the call returns.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks whether they have stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// State of a thread in a tracing stop (proc(5)).
const TRACED: char = 't';

/// Stopped processes. They resume when this value is dropped.
#[derive(Debug)]
pub(super) struct StoppedProcesses {
    threads: BTreeSet<i32>,
    /// Ends the tracing thread when dropped.
    release: Option<mpsc::Sender<()>>,
    tracer: Option<JoinHandle<()>>,
}

impl StoppedProcesses {
    /// Stops all processes whose ID `is_selected` accepts.
    pub(super) fn stop(
        is_selected: impl Fn(i32) -> bool + Send + 'static,
    ) -> Result<StoppedProcesses, TraceError> {
        let (release, released) = mpsc::channel::<()>();
        let (sender, receiver) = mpsc::channel();
        // Only the thread that attached to the processes can detach from them.
        let tracer = std::thread::Builder::new().name("tracer".into()).spawn(move || {
            let seized = seize_all(&is_selected);
            let stopped = seized.is_ok();
            if sender.send(seized).is_ok() && stopped {
                let _ = released.recv(); // blocks until the sender is dropped
            }
        });
        let tracer = tracer.map_err(TraceError::StartThread)?;
        let threads = receiver.recv().map_err(|_| TraceError::Panicked)??;
        Ok(StoppedProcesses { threads, release: Some(release), tracer: Some(tracer) })
    }

    /// Returns how many threads the kernel reports as stopped.
    pub(super) fn measure(&self) -> Standstill {
        let stopped = self.threads.iter().filter(|thread| state(**thread) == Some(TRACED)).count();
        let existing = self.threads.iter().filter(|thread| state(**thread).is_some()).count();
        Standstill { threads: existing, stopped }
    }
}

impl Drop for StoppedProcesses {
    fn drop(&mut self) {
        drop(self.release.take());
        if let Some(tracer) = self.tracer.take() {
            let _ = tracer.join(); // if the thread panicked, the kernel released the processes
        }
    }
}

/// Stops all threads of the chosen processes, including those created meanwhile.
fn seize_all(is_selected: &dyn Fn(i32) -> bool) -> Result<BTreeSet<i32>, TraceError> {
    let mut seized = BTreeSet::new();
    loop {
        let new: Vec<i32> =
            threads_of(is_selected).into_iter().filter(|t| !seized.contains(t)).collect();
        if new.is_empty() {
            break;
        }
        for thread in new {
            let pid = Pid::from_raw(thread);
            let stopped =
                ptrace::seize(pid, Options::empty()).and_then(|()| ptrace::interrupt(pid));
            match stopped {
                Err(nix::errno::Errno::ESRCH) => {}
                // The kernel refuses to trace a zombie, with EPERM.
                Err(_) if state(thread).is_none() => {}
                Err(cause) => return Err(TraceError::Stop { pid: thread, cause }),
                Ok(()) => {}
            }
            seized.insert(thread);
        }
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    let runs = |thread: &&i32| state(**thread).is_some_and(|state| state != TRACED);
    while let Some(thread) = seized.iter().find(runs) {
        if Instant::now() >= deadline {
            return Err(TraceError::StopTimeout { pid: *thread, timeout: STOP_TIMEOUT });
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(seized)
}

fn threads_of(is_selected: &dyn Fn(i32) -> bool) -> Vec<i32> {
    let processes = threads::processes().into_iter().filter(|pid| is_selected(*pid));
    processes.flat_map(threads::of).collect()
}

/// Returns true if a process is neither this one nor a descendant of it.
pub(super) fn is_foreign(process: i32) -> bool {
    threads::is_foreign(process, std::process::id().cast_signed())
}

/// Kills a process, as SIGKILL does, even the first of this namespace. With `PTRACE_O_EXITKILL` the kernel kills a
/// process when its tracer ends.
pub(super) fn kill(process: i32) -> Result<(), TraceError> {
    let pid = Pid::from_raw(threads::living_thread(process));
    let tracer = std::thread::spawn(move || ptrace::seize(pid, Options::PTRACE_O_EXITKILL));
    let seized = tracer.join().map_err(|_| TraceError::Panicked)?;
    seized.map_err(|cause| TraceError::Kill { pid: process, cause })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::process::ExitStatusExt;
    use std::process::{Child, Command, Stdio};

    use super::*;

    fn busy() -> (Child, i32) {
        let mut child = Command::new("sh")
            .args(["-c", "while :; do echo line; sleep 0.01; done"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let pid = child.id().cast_signed();
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        (child, pid)
    }

    #[test]
    fn seized_processes_stop_and_resume_after_release() {
        let (mut child, pid) = busy();
        let stopped = StoppedProcesses::stop(move |process| process == pid).unwrap();
        assert_eq!(stopped.measure(), Standstill { threads: 1, stopped: 1 });
        assert_eq!(state(pid), Some(TRACED));
        drop(stopped);
        assert!(state(pid).is_some_and(|state| state != TRACED));
        child.kill().unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn zombie_does_not_prevent_a_stop() {
        let (mut child, pid) = busy();
        let (mut zombie, zombie_pid) = busy();
        zombie.kill().unwrap();
        while state(zombie_pid).is_some() {
            std::thread::sleep(POLL_INTERVAL);
        }
        let stopped = StoppedProcesses::stop(move |process| [pid, zombie_pid].contains(&process));
        assert_eq!(stopped.unwrap().measure(), Standstill { threads: 1, stopped: 1 });
        child.kill().unwrap();
        child.wait().unwrap();
        zombie.wait().unwrap();
    }

    #[test]
    fn process_whose_first_thread_has_ended_is_stopped_and_killed() {
        let program = "import ctypes, threading, time\n\
                       threading.Thread(target=time.sleep, args=[600]).start()\n\
                       ctypes.CDLL(None).pthread_exit(None)";
        let Ok(mut child) = Command::new("python3").args(["-c", program]).spawn() else { return };
        let pid = child.id().cast_signed();
        while state(pid).is_some() {
            std::thread::sleep(POLL_INTERVAL);
        }
        let process = rustix::process::Pid::from_raw(pid).unwrap();
        assert_eq!(firedrill_host::process::thread_states(process).unwrap().len(), 1);
        let stopped = StoppedProcesses::stop(move |process| process == pid).unwrap();
        assert_eq!(stopped.measure(), Standstill { threads: 1, stopped: 1 });
        drop(stopped);
        kill(pid).unwrap();
        assert_eq!(child.wait().unwrap().signal(), Some(9));
    }

    #[test]
    fn kill_looks_like_sigkill() {
        let (mut child, pid) = busy();
        kill(pid).unwrap();
        assert_eq!(child.wait().unwrap().signal(), Some(9));
        assert!(kill(pid).is_err(), "it is gone");
    }

    #[test]
    fn descendants_are_distinguished_from_foreign_processes() {
        let (mut child, pid) = busy();
        assert!(!is_foreign(std::process::id().cast_signed()));
        assert!(!is_foreign(pid), "what it started");
        assert!(is_foreign(1));
        child.kill().unwrap();
        child.wait().unwrap();
    }
}
