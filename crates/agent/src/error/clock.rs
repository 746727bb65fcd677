//! Errors of clock skew.

use std::io;
use std::num::ParseIntError;
use std::time::Duration;

/// Why clocks cannot be skewed on this machine.
#[derive(Debug, thiserror::Error)]
pub enum ClockError {
    /// The stub exists only for x86-64.
    #[error("clock skew requires x86_64 nodes, found {0}")]
    Architecture(&'static str),
    /// The kernel's time functions differ from the supported ones.
    #[error("clock skew is not possible on this kernel (Linux {release}): {cause}")]
    Kernel {
        /// The missing or unexpected part.
        cause: VdsoError,
        /// The kernel release.
        release: String,
    },
    /// `/proc` cannot be read.
    #[error(
        "cannot read {path}: {source}; check that it belongs to a procfs of the node's PID \
         namespace"
    )]
    Proc {
        /// The path.
        path: String,
        /// The error from the system.
        source: io::Error,
    },
}

/// Why the kernel's time functions cannot be diverted.
#[derive(Debug, thiserror::Error)]
pub enum VdsoError {
    /// Processes have no vDSO.
    #[error("it does not map a vDSO into processes")]
    NotMapped,
    /// A reader saw a part of a write.
    #[error("it does not write memory words atomically, so threads could execute partial code")]
    TornWrites,
    /// The image cannot be parsed.
    #[error("its image is not a valid ELF file: {0}")]
    InvalidElf(object::read::Error),
    /// The image has another architecture.
    #[error("its image is not for x86-64")]
    Architecture,
    /// The image lacks this section or symbol.
    #[error("its image has no {0}")]
    Missing(&'static str),
    /// A section or symbol is outside the image.
    #[error("its image refers to {size} bytes at {start:#x}, beyond its size of {image_size:#x}")]
    OutOfBounds {
        /// Its offset.
        start: u64,
        /// Its size.
        size: u64,
        /// The size of the image.
        image_size: usize,
    },
    /// The stub of this size does not fit after the image.
    #[error("its image has less than {0} bytes of free space")]
    NoSpace(usize),
    /// The listing is longer than the stub.
    #[error("the replacement code does not fit")]
    StubTooLong,
    /// A line of the listing has an invalid byte.
    #[error("`{line}`: {cause}")]
    InvalidListing {
        /// The line.
        line: String,
        /// The parser's error.
        cause: ParseIntError,
    },
    /// This function has no instruction that a jump can replace.
    #[error("its function {0} has unsupported code")]
    UnsupportedFunction(&'static str),
}

/// Why the clock of one process cannot be skewed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PatchError {
    #[error("cannot open its memory ({0}): add CAP_SYS_PTRACE, or run as its user")]
    PermissionDenied(io::Error),
    #[error("cannot access its memory: {0}")]
    Memory(io::Error),
    #[error("its vDSO is unknown, or was changed by another program")]
    ForeignVdso,
    #[error("it has a separate time namespace")]
    TimeNamespace,
}

impl From<io::Error> for PatchError {
    fn from(cause: io::Error) -> PatchError {
        match cause.kind() {
            io::ErrorKind::PermissionDenied => PatchError::PermissionDenied(cause),
            _ => PatchError::Memory(cause),
        }
    }
}

/// Why the agent cannot keep or measure a skew.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SkewError {
    /// Describes the first of the processes that are not skewed.
    #[error(
        "cannot skew the clock of {failed} of {total} processes; {name} (process {pid}): {reason}"
    )]
    Processes { failed: usize, total: usize, name: String, pid: u32, reason: String },
    #[error("its clock skew was interrupted: it was not renewed within {0:?}")]
    LeaseExpired(Duration),
    #[error("the thread that skews clocks panicked")]
    Panicked,
    #[error("cannot find the agent's binary: {0}")]
    FindBinary(io::Error),
    #[error("cannot measure the clock: {0}")]
    Witness(io::Error),
    #[error(transparent)]
    Clock(#[from] ClockError),
}
