//! Marks the processes of a run with a value they cannot change: their limit of file locks (`RLIMIT_LOCKS`). Linux
//! has not enforced this limit since 2.4.25 (setrlimit(2)), children inherit it, and raising it requires a privilege.
//!
//! The mark remains when a process overwrites its environment (as PostgreSQL, Redis and nginx do to set their
//! titles), starts a session, or gets a new parent. The hard limit is a hash of the run ID, the soft limit a hash of
//! the node name, so the names alone are enough to find the processes.

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sha2::{Digest, Sha256};

/// Maximum number of bits after the leading one.
const BITS_MAX: u32 = 62;
/// Minimum number of bits, so that two runs are unlikely to have the same mark.
const BITS_MIN: u32 = 40;

/// A process's limit of file locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    node: u64,
    run: u64,
}

impl Mark {
    fn new(run: &str, node: &str, bits: u32) -> Mark {
        let low = (1 << bits) - 1;
        Mark { node: digest(node) & low, run: (1 << bits) | (digest(run) & low) }
    }

    /// Returns the number of bits after the leading one of the run's mark.
    fn bits(self) -> Option<u32> {
        self.run.checked_ilog2().filter(|bits| (BITS_MIN..=BITS_MAX).contains(bits))
    }

    /// Finds the mark in `/proc/PID/limits`; `None` if the process has no such limit.
    pub fn parse(limits: &str) -> Option<Mark> {
        let locks = limits.lines().find_map(|line| line.strip_prefix("Max file locks"))?;
        let mut numbers = locks.split_ascii_whitespace().map(str::parse);
        let node = numbers.next()?;
        let run = numbers.next()?.ok()?;
        Some(Mark { node: node.unwrap_or_default(), run })
    }

    /// Returns true if this is the mark of a process of this run.
    pub fn matches_run(self, run: &str) -> bool {
        self.bits().is_some_and(|bits| Mark::new(run, "", bits).run == self.run)
    }

    /// Returns true if this is the mark of a process of this run and node.
    pub fn matches(self, run: &str, node: &str) -> bool {
        self.bits().is_some_and(|bits| Mark::new(run, node, bits) == self)
    }
}

/// Marks this process and all its future children.
pub(super) fn set(run: &str, node: &str) -> io::Result<()> {
    let limit = getrlimit(Resource::Locks).maximum;
    // A drill inside another drill's process cannot raise the limit, so its mark has fewer bits.
    let bits = match limit.map(|limit| Mark { node: 0, run: limit }) {
        None => BITS_MAX,
        Some(current) if current.matches_run(run) => current.bits().unwrap_or(BITS_MAX),
        Some(other) => other.run.checked_ilog2().unwrap_or(0).saturating_sub(1).min(BITS_MAX),
    };
    if bits < BITS_MIN {
        return Err(io::Error::other("the limit of file locks (`ulimit -x`) is too low"));
    }
    let mark = Mark::new(run, node, bits);
    let limit = Rlimit { current: Some(mark.node), maximum: Some(mark.run) };
    Ok(setrlimit(Resource::Locks, limit)?)
}

/// Must never change between releases: `firedrill heal` may be newer than the runner.
fn digest(name: &str) -> u64 {
    let digest = Sha256::digest(name.as_bytes());
    digest.iter().take(8).fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_matches_only_its_run_and_node() {
        for bits in [BITS_MIN, BITS_MAX] {
            let mark = Mark::new("r1", "n1", bits);
            assert!(mark.node <= mark.run, "the kernel refuses a soft limit above the hard one");
            assert!(
                mark.matches_run("r1") && mark.matches("r1", "n1") && !mark.matches("r1", "n2")
            );
            assert!(!mark.matches_run("r2") && !mark.matches("r2", "n1"));
        }
        assert!(!Mark { node: 0, run: 0 }.matches_run("r1"));
    }

    #[test]
    fn kernel_limits_are_parsed() {
        let line = |soft: &str, hard: &str| {
            format!(
                "Max pending signals       1 2 signals\nMax file locks            {soft}  {hard}  locks\n"
            )
        };
        assert_eq!(Mark::parse(&line("7", "9")), Some(Mark { node: 7, run: 9 }));
        assert_eq!(Mark::parse(&line("unlimited", "unlimited")), None);
        assert!(Mark::parse("").is_none());
    }
}
