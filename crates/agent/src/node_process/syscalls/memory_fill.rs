//! Fills the memory of a container until the kernel kills one of its processes.
//!
//! The agent has its own control group, and no container of a pod can join another one's. So the agent makes a process
//! of the container allocate the memory, in place of its next system call.
//!
//! Invariant: it allocates no more than the container's limit and the swap space that may belong to it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::call::{self, Call, IS_SUPPORTED};
use crate::error::TraceError;
use crate::node_process::protocol::OomKill;
use crate::node_process::threads;
use firedrill_text::quantity::Bytes;

/// How much it allocates beyond the limit, so that a container without any other memory exceeds that, too.
const EXCESS: u64 = 16 << 20;

/// How long a parent may take to end after its child, and still count as having died with it.
const PARENT_EXIT_TIME: Duration = Duration::from_millis(500);
/// The files with the OOM kills of a container's control group as it sees them, in versions 2 and 1.
const GROUP_COUNTERS: [&str; 2] =
    ["root/sys/fs/cgroup/memory.events", "root/sys/fs/cgroup/memory/memory.oom_control"];

/// Fills the process that the kernel would choose: the one that uses most memory. Returns only if the container
/// outlives it, because the agent ends with the container.
pub fn fill_largest_process(limit: Bytes) -> Result<OomKill, TraceError> {
    let agent = std::process::id().cast_signed();
    let largest = threads::foreign_processes(agent).into_iter().max_by_key(|process| {
        let status = format!("/proc/{}/status", threads::living_thread(*process));
        size_in(&status, "VmRSS:") + size_in(&status, "VmSwap:")
    });
    let process = largest.unwrap_or(threads::FIRST_PID);
    let name = threads::name(process);
    let kills_before = count_own_oom_kills();
    fill_memory(process, limit)?;
    std::thread::sleep(PARENT_EXIT_TIME);
    Ok(OomKill { process, name, is_counted: count_own_oom_kills() > kills_before })
}

/// The number of OOM kills in the container's control group. If the container does not see its own group, that of the
/// machine.
fn count_own_oom_kills() -> Option<u64> {
    // The root group of version 1 has this file, too, but does not count the kills in the groups below it.
    let sees_root_group = threads::first_process_file("root/sys/fs/cgroup/memory/release_agent");
    if sees_root_group.exists() {
        return count_oom_kills();
    }
    let mut files = GROUP_COUNTERS.into_iter().map(threads::first_process_file);
    files.find_map(|file| oom_kills_in(&file)).or_else(count_oom_kills)
}

fn oom_kills_in(file: &Path) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix("oom_kill "))?.parse().ok()
}

/// Lets a process allocate more than `limit`. Blocks until the process has ended; fails if it survives.
fn fill_memory(process: i32, limit: Bytes) -> Result<(), TraceError> {
    if !IS_SUPPORTED {
        return Err(TraceError::Architecture(std::env::consts::ARCH));
    }
    let agent = std::process::id().cast_signed();
    let processes = threads::foreign_processes(agent).into_iter();
    let living = processes.map(threads::living_thread);
    let used: u64 = living.map(|id| size_in(&format!("/proc/{id}/status"), "RssAnon:")).sum();
    let available = size_in("/proc/meminfo", "MemAvailable:");
    if limit.count() > used + available {
        return Err(TraceError::LimitTooHigh { limit, available: Bytes::of(available) });
    }

    // By default, Docker allows as much swap space as memory.
    let size = limit.count() + limit.count().min(size_in("/proc/meminfo", "SwapFree:")) + EXCESS;
    let thread = Pid::from_raw(threads::living_thread(process));
    // The kernel detaches a tracer when its thread ends.
    let tracer = std::thread::spawn(move || allocate(thread, size));
    match tracer.join().map_err(|_| TraceError::Panicked)? {
        Err(Errno::ESRCH) => Ok(()),
        Err(cause) => Err(TraceError::Allocate { pid: process, cause }),
        Ok(()) => Err(TraceError::Survived(Bytes::of(size))),
    }
}

/// The number of processes that the kernel has killed for lack of memory since the machine's boot.
pub fn count_oom_kills() -> Option<u64> {
    oom_kills_in(Path::new("/proc/vmstat"))
}

/// Lets a thread allocate memory and free it again. Fails with ESRCH if it ends meanwhile.
fn allocate(thread: Pid, size: u64) -> Result<(), Errno> {
    ptrace::seize(thread, Options::PTRACE_O_TRACESYSGOOD)?;
    ptrace::interrupt(thread)?;
    let original = await_call(thread)?;

    // Once its call is replaced, the program cannot continue without the tracer.
    ptrace::setoptions(thread, Options::PTRACE_O_TRACESYSGOOD | Options::PTRACE_O_EXITKILL)?;
    let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_POPULATE;
    let map = Call::new(libc::SYS_mmap, [0, size, protection, flags as u64, u64::MAX, 0]);
    // Short of memory, the kernel drops huge pages that have only zeros, and then has to kill nothing.
    let status = fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default();
    let had_huge_pages = !status.contains("THP_enabled:\t0");
    call::replace(thread, &allow_huge_pages(false));
    next_call(thread)?;
    let address = run_call(thread, &map)?;
    if address >= 0 {
        let unmap = Call::new(libc::SYS_munmap, [address.cast_unsigned(), size, 0, 0, 0, 0]);
        run_call(thread, &unmap)?;
    }
    run_call(thread, &allow_huge_pages(had_huge_pages))?;
    call::repeat(thread, &original);
    ptrace::detach(thread, None)?;
    if address < 0 { Err(Errno::from_raw(-address as i32)) } else { Ok(()) }
}

fn allow_huge_pages(is_allowed: bool) -> Call {
    let option = libc::PR_SET_THP_DISABLE as u64;
    Call::new(libc::SYS_prctl, [option, u64::from(!is_allowed), 0, 0, 0, 0])
}

/// Lets a thread that is at the end of a call run another one. Returns its result.
fn run_call(thread: Pid, call: &Call) -> Result<i64, Errno> {
    call::repeat(thread, call);
    next_call(thread)?;
    Ok(next_call(thread)?.result)
}

/// Lets a stopped thread run to the next start or end of a call.
fn next_call(thread: Pid) -> Result<Call, Errno> {
    ptrace::syscall(thread, None)?;
    await_call(thread)
}

fn await_call(thread: Pid) -> Result<Call, Errno> {
    loop {
        match waitpid(thread, Some(WaitPidFlag::__WALL))? {
            WaitStatus::PtraceSyscall(_) => return call::read(thread).ok_or(Errno::ENOEXEC),
            WaitStatus::Stopped(_, signal) => ptrace::syscall(thread, signal)?,
            WaitStatus::PtraceEvent(..) => ptrace::syscall(thread, None)?,
            _ => return Err(Errno::ESRCH),
        }
    }
}

/// Reads a size in bytes from a line such as `MemAvailable: 812 kB`.
fn size_in(file: &str, label: &str) -> u64 {
    let text = fs::read_to_string(file).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_default();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap_or_default() * 1024
}

#[cfg(test)]
#[cfg(target_arch = "x86_64")]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn process_without_such_a_limit_frees_the_memory_and_continues() {
        let mut command = Command::new("cat");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut input = child.stdin.take().unwrap();
        let mut echo = |text: &str| {
            writeln!(input, "{text}").unwrap();
            assert_eq!(output.next().unwrap().unwrap(), text);
        };
        echo("before");
        let result = fill_memory(child.id().cast_signed(), Bytes::mebibytes(16));
        assert!(matches!(result, Err(TraceError::Survived(_))), "{result:?}");
        echo("after");
        let status = format!("/proc/{}/status", child.id());
        assert!(size_in(&status, "VmHWM:") >= EXCESS && size_in(&status, "VmRSS:") < EXCESS);
        drop(input);
        assert!(child.wait().unwrap().success());
    }

    #[test]
    fn limit_above_the_free_memory_of_the_machine_is_refused() {
        let result = fill_memory(0, Bytes::mebibytes(1 << 30));
        assert!(matches!(result, Err(TraceError::LimitTooHigh { .. })), "{result:?}");
    }
}
