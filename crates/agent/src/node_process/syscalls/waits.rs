//! Corrects waits for a time of day under a clock skew.
//!
//! A program computes such a *deadline* on its false clock, and the kernel compares it with the true one. So the tracer
//! writes the true deadline into the program's memory for the time of the call.
//!
//! Invariant: no corrected wait ends more than [`STEP`] after the program's own deadline on the true clock. With a
//! clock that is behind, the tracer repeats a longer wait in steps. So the wait ends soon after the heal, and also if
//! the tracer dies.

use std::fs;
use std::time::{Duration, SystemTime};

use nix::libc;
use nix::sys::ptrace::{self, AddressType};
use nix::unistd::Pid;

use super::call::{self, Call};
use firedrill_core::condition::ClockSkew;

/// The longest time by which a wait can outlast the heal.
const STEP: Duration = Duration::from_millis(500);
const NANOSECONDS: i128 = 1_000_000_000;
/// The result of an interrupted wait that the kernel continues with its own copy of the deadline (linux/errno.h).
const ERESTART_RESTARTBLOCK: i64 = -516;
/// The same, but the kernel makes the original call again.
const ERESTARTNOHAND: i64 = -514;
/// The number of `futex_waitv` on all architectures.
const SYS_FUTEX_WAITV: libc::c_long = 449;
/// The offset of the first expiry in a `struct itimerspec`.
const TIMER_VALUE: u64 = 16;

/// The clocks on which a thread may have computed a deadline.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clocks {
    pub current: ClockSkew,
    /// The offset before a change that has just happened. A new program starts without an offset.
    pub previous: Option<ClockSkew>,
}

impl Clocks {
    /// Returns the offset of the clock on which a deadline was computed. `remaining`: its distance from the true time.
    fn offset_of(self, remaining: i128) -> i128 {
        let current = i128::from(self.current.nanoseconds());
        // On a clock that is behind, the deadline of a long wait is nearer to the true time.
        if current < 0 && self.previous.is_none() {
            return current;
        }
        let previous = i128::from(self.previous.unwrap_or_default().nanoseconds());
        let nearest = [0, current, previous].into_iter().min_by_key(|o| (remaining - o).abs());
        nearest.unwrap_or_default()
    }

    /// Returns the deadline for the kernel, and whether the wait must be repeated when it expires.
    fn correct(self, deadline: i128, now: i128) -> (i128, bool) {
        let exact = deadline - self.offset_of(deadline - now);
        let latest = deadline.max(now + STEP.as_nanos().cast_signed());
        (exact.clamp(1, latest), exact > latest)
    }
}

/// A call whose deadline the tracer has replaced. Times are in nanoseconds since 1970.
#[derive(Debug)]
pub(super) struct CorrectedWait {
    address: u64,
    original: i128,
    written: i128,
    is_step: bool,
}

impl CorrectedWait {
    /// At the start of a call, corrects the deadline at this address. `None`: it needs no correction.
    pub fn begin(thread: Pid, address: u64, clocks: Clocks) -> Option<CorrectedWait> {
        // Zero turns a timer off.
        let original = read_time(thread, address).filter(|time| *time > 0)?;
        let now = SystemTime::UNIX_EPOCH.elapsed().ok()?.as_nanos().cast_signed();
        let (written, is_step) = clocks.correct(original, now);
        if written == original && !is_step {
            return None;
        }
        write_time(thread, address, written);
        Some(CorrectedWait { address, original, written, is_step })
    }

    /// At the end of the call, restores the program's deadline.
    pub fn end(self, thread: Pid, call: &Call) {
        if read_time(thread, self.address) == Some(self.written) {
            write_time(thread, self.address, self.original);
        }
        let has_expired = match call.number {
            libc::SYS_clock_nanosleep => call.result == 0,
            _ => call.result == -i64::from(libc::ETIMEDOUT),
        };
        if self.is_step && has_expired {
            call::repeat(thread, call);
        }
        restart_from_memory(thread, call);
    }
}

/// Makes an interrupted wait read its deadline again, so that the tracer can correct it.
pub(super) fn restart_from_memory(thread: Pid, call: &Call) {
    if call.result == ERESTART_RESTARTBLOCK {
        call::set_result(thread, ERESTARTNOHAND);
    }
}

/// Returns the address of the call's deadline, if that is a time of day.
pub(super) fn deadline_address(thread: Pid, call: &Call) -> Option<u64> {
    let address = match call.number {
        libc::SYS_futex if has_wall_deadline(call.int(1)) => call.args[3],
        SYS_FUTEX_WAITV if call.int(4) == libc::CLOCK_REALTIME => call.args[3],
        libc::SYS_clock_nanosleep
            if call.int(0) == libc::CLOCK_REALTIME && call.int(1) & libc::TIMER_ABSTIME != 0 =>
        {
            call.args[2]
        }
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => call.args[4],
        libc::SYS_timerfd_settime
            if call.int(1) & libc::TFD_TIMER_ABSTIME != 0
                && is_wall_timer(&timer_info(thread, call.int(0))) =>
        {
            call.args[2].checked_add(TIMER_VALUE)?
        }
        _ => return None,
    };
    (address != 0).then_some(address)
}

/// Whether the timeout of this operation of futex(2) is a time of day.
fn has_wall_deadline(operation: i32) -> bool {
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_LOCK_PI => true,
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_LOCK_PI2 => {
            operation & libc::FUTEX_CLOCK_REALTIME != 0
        }
        _ => false,
    }
}

/// Whether a process has a timerfd that is set to a time of day. This reads all its descriptors.
pub(super) fn has_wall_timer(process: Pid) -> bool {
    let entries = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    let is_timer = |link| fs::read_link(link).is_ok_and(|to| to.ends_with("anon_inode:[timerfd]"));
    let timers = entries.filter(|entry| is_timer(entry.path()));
    timers.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).any(|descriptor| {
        let info = timer_info(process, descriptor);
        is_wall_timer(&info)
            && info.contains("settime flags: 01\n")
            && !info.contains("it_value: (0, 0)")
    })
}

fn timer_info(thread: Pid, descriptor: i32) -> String {
    fs::read_to_string(format!("/proc/{thread}/fdinfo/{descriptor}")).unwrap_or_default()
}

fn is_wall_timer(info: &str) -> bool {
    info.contains("clockid: 0\n")
}

/// Reads a `struct timespec`. `None`: the kernel will reject it.
fn read_time(thread: Pid, address: u64) -> Option<i128> {
    let seconds = ptrace::read(thread, address as AddressType).ok()?;
    let nanoseconds = i128::from(ptrace::read(thread, (address + 8) as AddressType).ok()?);
    (0..NANOSECONDS).contains(&nanoseconds).then(|| i128::from(seconds) * NANOSECONDS + nanoseconds)
}

/// Fails only if the thread was killed.
fn write_time(thread: Pid, address: u64, time: i128) {
    let _ = ptrace::write(thread, address as AddressType, (time / NANOSECONDS) as libc::c_long);
    let _ =
        ptrace::write(thread, (address + 8) as AddressType, (time % NANOSECONDS) as libc::c_long);
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i128 = 1_800_000_000 * NANOSECONDS;
    const MILLISECOND: i128 = 1_000_000;

    /// Returns the time until the kernel's deadline, and whether the wait is repeated. Times are in milliseconds.
    fn wait(current: &str, previous: Option<&str>, remaining: i128) -> (i128, bool) {
        let skew = |text: &str| text.parse().unwrap_or(ClockSkew::NONE);
        let clocks = Clocks { current: skew(current), previous: previous.map(skew) };
        let (deadline, is_step) = clocks.correct(NOW + remaining * MILLISECOND, NOW);
        ((deadline - NOW) / MILLISECOND, is_step)
    }

    #[test]
    fn wait_lasts_as_long_as_the_program_means() {
        assert_eq!(wait("+10m", None, 600_050), (50, false));
        assert_eq!(wait("+2s", None, 7_000), (5_000, false));
        assert_eq!(wait("-10m", None, -599_950), (50, false));
    }

    #[test]
    fn long_wait_on_a_clock_that_is_behind_proceeds_in_steps() {
        assert_eq!(wait("-10m", None, -540_000), (500, true));
        assert_eq!(wait("-2s", None, 3_000), (3_000, true));
        assert_eq!(wait("-2s", None, -1_800), (200, false));
    }

    #[test]
    fn deadline_belongs_to_the_nearest_clock_around_a_change() {
        assert_eq!(wait("-10m", Some("none"), 50), (50, false));
        assert_eq!(wait("+10m", Some("none"), 50), (50, false));
        assert_eq!(wait("none", Some("+10m"), 600_050), (50, false));
        assert_eq!(wait("+1m", Some("+10m"), 600_050), (50, false));
    }

    #[test]
    fn waits_without_a_time_of_day_have_no_deadline() {
        let futex = |operation: i32, timeout| {
            let call = Call::new(libc::SYS_futex, [0, operation as u64, 0, timeout, 0, 0]);
            deadline_address(Pid::this(), &call)
        };
        let until = libc::FUTEX_WAIT_BITSET | libc::FUTEX_PRIVATE_FLAG;
        assert_eq!(futex(until | libc::FUTEX_CLOCK_REALTIME, 64), Some(64));
        assert_eq!(futex(until | libc::FUTEX_CLOCK_REALTIME, 0), None);
        assert_eq!(futex(until, 64), None);
        assert_eq!(futex(libc::FUTEX_WAIT, 64), None);
    }
}
