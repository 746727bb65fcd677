//! Measures how long nodes wait for a processor because other programs use this machine.
//!
//! The kernel counts how long a node has waited, but not for which program. So a wait is divided among the nodes and
//! the other programs by the processor time that each has used. A system that overloads itself is therefore not
//! starved, and neither is one that waits for its own quota while processors are idle.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Pid;

use super::procfs;
use super::roster::Member;
use firedrill_record::inventory::NodeId;

/// If more of the processors' time is idle, other programs have left enough of it.
const IDLE_SHARE_MAX: f64 = 0.2;
/// Where systems mount version 2 of the control groups: alone, or next to version 1.
const CGROUP_MOUNTS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

/// Processor time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Times {
    used: Duration,
    /// In which a thread was ready to run, but had no processor.
    waited: Duration,
}

/// The times of a part of a node since its start.
#[derive(Debug, Clone)]
pub struct Usage {
    node: NodeId,
    /// Identifies the part: a control group, a process or a thread.
    part: String,
    times: Times,
}

impl Usage {
    /// Reads the times of a container from its [control group](find_cgroup). `None`: it does not run, or the kernel
    /// has no pressure stall information.
    pub fn of_cgroup(node: &NodeId, cgroup: &Path) -> Option<Usage> {
        let read = |file: &str, prefix: &str| {
            let text = fs::read_to_string(cgroup.join(file)).ok()?;
            let (_, rest) = text.split_once(prefix)?;
            Some(Duration::from_micros(rest.split_whitespace().next()?.parse().ok()?))
        };
        // The first total is the time in which at least one thread waited.
        let waited = read("cpu.pressure", "total=")?;
        let used = read("cpu.stat", "usage_usec ")?;
        let part = cgroup.display().to_string();
        Some(Usage { node: node.clone(), part, times: Times { used, waited } })
    }

    /// Reads the times of a process, and of each of its threads.
    pub fn of_process(Member { pid, node, .. }: &Member) -> Vec<Usage> {
        let mut all = vec![];
        if let Some(used) = used_by_process(*pid) {
            let times = Times { used, waited: Duration::ZERO };
            all.push(Usage { node: node.clone(), part: format!("process {pid}"), times });
        }
        for thread in procfs::list(format!("/proc/{pid}/task")).unwrap_or_default() {
            if let Some(waited) = wait_of_thread(*pid, thread) {
                let times = Times { used: Duration::ZERO, waited };
                all.push(Usage { node: node.clone(), part: format!("thread {thread}"), times });
            }
        }
        all
    }
}

/// Includes the children that have ended, which no reading may have seen.
fn used_by_process(pid: Pid) -> Option<Duration> {
    let text = procfs::read(pid, "stat").ok()?;
    let (_, fields) = text.rsplit_once(") ")?;
    // utime, stime, cutime and cstime in proc_pid_stat(5).
    fields.split_whitespace().skip(11).take(4).map(parse_ticks).sum()
}

fn wait_of_thread(pid: Pid, thread: Pid) -> Option<Duration> {
    let text = procfs::read(pid, &format!("task/{thread}/schedstat")).ok()?;
    Some(Duration::from_nanos(text.split_whitespace().nth(1)?.parse().ok()?))
}

fn parse_ticks(text: &str) -> Option<Duration> {
    let ticks: u32 = rustix::param::clock_ticks_per_second().try_into().ok()?;
    Some(Duration::from_secs(text.parse().ok()?) / ticks)
}

/// Returns the control group of a container, whose engine has reported this process. `None`: the container runs on
/// another machine, or this process cannot see it.
pub fn find_cgroup(pid: i32, container: &str) -> Option<PathBuf> {
    let memberships = procfs::read(Pid::from_raw(pid)?, "cgroup").ok()?;
    let path = memberships.lines().find_map(|line| line.strip_prefix("0::/"))?;
    // An init system in the container moves its processes into groups below that of the container.
    let own = Path::new(path).ancestors().find(|group| {
        group.file_name().is_some_and(|name| name.to_string_lossy().contains(container))
    })?;
    CGROUP_MOUNTS.iter().map(|mount| Path::new(mount).join(own)).find(|folder| folder.exists())
}

/// The time of all processors of the machine.
#[derive(Debug, Clone, Copy)]
struct Machine {
    /// Includes the time that a hypervisor has given to other machines.
    busy: Duration,
    idle: Duration,
}

impl Machine {
    fn read() -> Option<Machine> {
        let text = fs::read_to_string("/proc/stat").ok()?;
        let mut fields = text.split_whitespace().skip(1).map(parse_ticks);
        let mut next = || fields.next().flatten();
        let [user, nice, system, idle, iowait, irq, softirq, steal] = [(); 8].map(|()| next());
        let busy = user? + nice? + system? + irq? + softirq? + steal?;
        Some(Machine { busy, idle: idle? + iowait? })
    }
}

/// The counters at one time.
#[derive(Debug)]
struct Reading {
    at: Instant,
    machine: Machine,
    parts: Vec<Usage>,
}

impl Reading {
    /// The longest time that a node has lost to other programs since an earlier reading.
    fn starvation_since(&self, earlier: &Reading) -> Duration {
        let busy = self.machine.busy.saturating_sub(earlier.machine.busy);
        let idle = self.machine.idle.saturating_sub(earlier.machine.idle);
        if busy.is_zero() || idle > (busy + idle).mul_f64(IDLE_SHARE_MAX) {
            return Duration::ZERO;
        }

        let nodes = self.times_since(earlier);
        let of_others = busy.saturating_sub(nodes.values().map(|times| times.used).sum());
        let waited = nodes.values().map(|times| times.waited).max().unwrap_or_default();
        let waited = waited.min(self.at - earlier.at);
        waited.mul_f64(of_others.div_duration_f64(busy)).min(of_others)
    }

    fn times_since(&self, earlier: &Reading) -> BTreeMap<&NodeId, Times> {
        let known: HashMap<_, _> = earlier.parts.iter().map(|one| (&one.part, one.times)).collect();
        let mut nodes = BTreeMap::<_, Times>::new();
        for Usage { node, part, times } in &self.parts {
            let before = known.get(part).copied().unwrap_or_default();
            let sum = nodes.entry(node).or_default();
            // The counters of a container begin again when it restarts.
            sum.used += times.used.checked_sub(before.used).unwrap_or(times.used);
            sum.waited += times.waited.checked_sub(before.waited).unwrap_or(times.waited);
        }
        nodes
    }
}

/// Compares each reading of the nodes with the previous one.
#[derive(Debug, Default)]
pub struct Meter(Option<Reading>);

impl Meter {
    /// Returns the longest time that a node has lost to other programs since the previous call. `parts` are those of
    /// all nodes, and have just been read.
    pub fn measure(&mut self, parts: Vec<Usage>) -> Duration {
        let Some(machine) = Machine::read() else { return Duration::ZERO };
        let reading = Reading { at: Instant::now(), machine, parts };
        let lost = self.0.as_ref().map(|earlier| reading.starvation_since(earlier));
        self.0 = Some(reading);
        lost.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node has waited for 800 ms of one second, on two processors. All times are milliseconds.
    fn lost(used: u64, by_others: u64) -> u128 {
        let ms = Duration::from_millis;
        let start = Instant::now();
        let earlier =
            Reading { at: start, machine: Machine { busy: ms(0), idle: ms(0) }, parts: vec![] };
        let times = Times { used: ms(used), waited: ms(800) };
        let reading = Reading {
            at: start + ms(1000),
            machine: Machine { busy: ms(used + by_others), idle: ms(2000 - used - by_others) },
            parts: vec![Usage { node: NodeId::new("api"), part: "api".into(), times }],
        };
        reading.starvation_since(&earlier).as_millis()
    }

    #[test]
    fn only_waits_for_other_programs_count() {
        assert_eq!(lost(250, 1750), 700, "next to a build");
        assert_eq!(lost(2000, 0), 0, "it overloads itself");
        assert_eq!(lost(1875, 125), 50, "the same, next to the runner");
        assert_eq!(lost(200, 800), 0, "it waits for its quota");
    }

    #[test]
    fn process_has_used_time_and_threads() {
        let member = Member { pid: rustix::process::getpid(), started: 0, node: NodeId::new("n1") };
        let parts = Usage::of_process(&member);
        assert!(parts[0].part.starts_with("process") && parts[1].part.starts_with("thread"));
        assert!(Machine::read().unwrap().busy >= parts[0].times.used);
        assert_eq!(find_cgroup(member.pid.as_raw_pid(), "another-container"), None);
    }
}
