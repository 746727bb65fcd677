//! Reads and changes the system call of a thread. The registers are those of x86-64.

use std::fs;

use nix::libc::{self, c_long};
use nix::unistd::Pid;

pub(super) use self::registers::{read, repeat, replace, set_result};

/// Whether this module knows the registers of this machine.
pub const IS_SUPPORTED: bool = cfg!(target_arch = "x86_64");

/// A system call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Call {
    pub number: c_long,
    pub args: [u64; 6],
    /// Its value, or a negative error number.
    pub result: i64,
}

impl Call {
    /// Creates a call that has not run yet.
    pub fn new(number: c_long, args: [u64; 6]) -> Call {
        Call { number, args, result: -i64::from(libc::ENOSYS) }
    }

    /// Returns the call in which a thread sleeps, without stopping the thread.
    pub fn of_sleeping(thread: Pid) -> Option<Call> {
        let line = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
        let mut fields = line.split(' ');
        let number = fields.next()?.parse().ok()?;
        let mut args = [0; 6];
        for arg in &mut args {
            *arg = u64::from_str_radix(fields.next()?.strip_prefix("0x")?, 16).ok()?;
        }
        Some(Call::new(number, args))
    }

    /// Whether the thread is at the start of the call. The kernel sets the result to ENOSYS until the call has run.
    pub fn is_starting(&self) -> bool {
        self.result == -i64::from(libc::ENOSYS)
    }

    /// Returns an argument of the C type `int`. The upper half of its register is undefined.
    pub fn int(&self, index: usize) -> i32 {
        self.args[index] as i32
    }
}

/// All functions need a thread that is stopped for the calling thread. Changes fail only if it was killed.
#[cfg(target_arch = "x86_64")]
mod registers {
    use nix::libc::user_regs_struct as Registers;
    use nix::sys::ptrace;

    use super::{Call, Pid};

    /// The code segment of 64-bit programs. Other programs have other numbers for their calls.
    const CODE_SEGMENT: u64 = 0x33;
    /// The length of the instruction `syscall`.
    const INSTRUCTION_LENGTH: u64 = 2;

    pub fn read(thread: Pid) -> Option<Call> {
        let all = ptrace::getregs(thread).ok().filter(|all| all.cs == CODE_SEGMENT)?;
        let args = [all.rdi, all.rsi, all.rdx, all.r10, all.r8, all.r9];
        Some(Call { number: all.orig_rax.cast_signed(), args, result: all.rax.cast_signed() })
    }

    /// At the end of a call, changes its result.
    pub fn set_result(thread: Pid, result: i64) {
        change(thread, |all| all.rax = result.cast_unsigned());
    }

    /// At the start of a call, makes the thread run another one.
    pub fn replace(thread: Pid, call: &Call) {
        change(thread, |all| set_call(all, call));
    }

    /// At the end of a call, makes the thread run this one with the same instruction.
    pub fn repeat(thread: Pid, call: &Call) {
        change(thread, |all| {
            set_call(all, call);
            all.rax = all.orig_rax;
            all.rip -= INSTRUCTION_LENGTH;
        });
    }

    fn set_call(all: &mut Registers, call: &Call) {
        all.orig_rax = call.number.cast_unsigned();
        [all.rdi, all.rsi, all.rdx, all.r10, all.r8, all.r9] = call.args;
    }

    fn change(thread: Pid, edit: impl FnOnce(&mut Registers)) {
        let Ok(mut all) = ptrace::getregs(thread) else { return };
        edit(&mut all);
        let _ = ptrace::setregs(thread, all);
    }
}

/// The agent refuses the faults that would get here.
#[cfg(not(target_arch = "x86_64"))]
mod registers {
    use super::{Call, Pid};

    pub fn read(_: Pid) -> Option<Call> {
        None
    }
    pub fn set_result(_: Pid, _: i64) {}
    pub fn replace(_: Pid, _: &Call) {}
    pub fn repeat(_: Pid, _: &Call) {}
}
