//! The limit of open files. firedrill raises its own, and keeps a reserve that the load cannot use up, so that faults
//! still heal. The user's programs get the user's limit.

use std::io;
use std::process::Command;
use std::sync::Once;

use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The variable with which firedrill passes the user's limit to its own processes.
pub(crate) const USER_LIMIT_VARIABLE: &str = "FIREDRILL_USER_OPEN_FILES";
/// The default of Linux's `fs.nr_open`.
const LIMIT_MAX: u64 = 1 << 20;
/// The reserve is one of this many parts of the hard limit: 64 of 1,024. The proof of a link takes four files.
const RESERVE_PARTS: u64 = 16;
const RESERVE_MAX: u64 = 256;

/// The soft limit for the user's programs. `None`: this process has not changed its own.
static USER_LIMIT: Mutex<Option<u64>> = Mutex::new(None);
/// Locked while the reserve is in use.
static RESERVE: Mutex<()> = Mutex::new(());
/// Completed when a proxy has lacked a file.
static SHORTAGE: Once = Once::new();

/// The hard limit.
pub fn maximum() -> u64 {
    getrlimit(Resource::Nofile).maximum.unwrap_or(LIMIT_MAX).min(LIMIT_MAX)
}

/// Sets the soft limit, and returns the previous one.
fn set(limit: Option<u64>) -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit, maximum }); // the old one stays
    current
}

/// Sets the soft limit of this process to the hard one, less the reserve.
pub fn raise() {
    let previous = set(Some(maximum() - (maximum() / RESERVE_PARTS).min(RESERVE_MAX)));
    let inherited = std::env::var(USER_LIMIT_VARIABLE).ok().and_then(|text| text.parse().ok());
    let mut user = USER_LIMIT.lock();
    *user = user.or(inherited).or(previous);
}

/// Gives the user's programs the hard limit, if the user's own is below `needed`.
pub fn raise_for_programs(needed: u64) {
    USER_LIMIT
        .lock()
        .iter_mut()
        .filter(|limit| **limit < needed)
        .for_each(|limit| *limit = maximum());
}

/// Passes the user's limit to another process of firedrill.
pub fn pass_on(command: &mut Command) {
    command.envs(USER_LIMIT.lock().map(|limit| (USER_LIMIT_VARIABLE, limit.to_string())));
}

/// Returns to the user's limit.
pub fn restore() {
    if let Some(limit) = *USER_LIMIT.lock() {
        set(Some(limit));
    }
}

/// Whether an operation has failed because no more files can be opened.
pub fn is_exhausted(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Runs an operation that opens files. If none is free, repeats it with the reserve. It must be short, because other
/// threads can take from the reserve meanwhile, and must not call this function.
pub fn with_reserve<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    match open() {
        Err(error) if is_exhausted(&error) => {
            let _lock = RESERVE.lock();
            let previous = set(Some(maximum()));
            let result = open();
            set(previous);
            result
        }
        result => result,
    }
}

/// Notes that a proxy has lacked a file, and warns the first time.
pub fn note_shortage() {
    SHORTAGE.call_once(|| tracing::warn!("a proxy has run out of open files: raise `ulimit -Hn`"));
}

/// Whether a proxy has lacked a file, or none is free now.
pub fn has_run_out() -> bool {
    SHORTAGE.is_completed() || !has_room()
}

/// Whether a file can be opened without the reserve.
pub fn has_room() -> bool {
    RESERVE.try_lock().is_some_and(|_lock| rustix::io::fcntl_dupfd_cloexec(io::stderr(), 0).is_ok())
}
