//! A process as seen through `/proc`: its memory, the location of its vDSO, and the state of its threads. Also the
//! lock that allows only one writer at a time.
//!
//! Invariant: the memory is opened before the address is read, so both belong to the same program. If the process
//! executes another program meanwhile, the old memory has no vDSO at that address, and the process is skipped.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

/// The end of a sentence about a process that a skew cannot reach.
pub const KERNEL_RULE: &str = "this kernel lets only the one tracer of a process change its \
                               clock; boot it with `proc_mem.force_override=always`";
/// How long the kernel may take to detach a tracer that has ended.
const DETACH_TIMEOUT: Duration = Duration::from_millis(100);
/// Auxiliary vector entry with the address of the vDSO (getauxval(3)).
const AT_SYSINFO_EHDR: u64 = 33;

/// The memory of a process, and the address of its vDSO.
#[derive(Debug)]
pub struct Memory {
    file: File,
    base: u64,
    /// The thread through which it was opened. `None`: the calling process.
    thread: Option<Pid>,
}

impl Memory {
    /// Opens the memory of a process; `None` if it has no vDSO, as is the case for kernel threads and zombies.
    pub fn open(folder: &Path) -> io::Result<Option<Memory>> {
        let file = File::options().read(true).write(true).open(folder.join("mem"))?;
        let vector = fs::read(folder.join("auxv"))?;
        let thread = folder.file_name().and_then(|name| name.to_str()?.parse().ok());
        Ok(vdso_of(&vector).map(|base| Memory { file, base, thread: thread.map(Pid::from_raw) }))
    }

    /// Returns the address of the vDSO image.
    pub fn base(&self) -> u64 {
        self.base
    }

    /// Reads the first `length` bytes of the image.
    pub fn read(&self, length: usize) -> io::Result<Vec<u8>> {
        let mut image = vec![0; length];
        self.file.read_exact_at(&mut image, self.base)?;
        Ok(image)
    }

    /// Writes at an offset in the image. A few bytes take a single system call.
    pub fn write(&self, at: usize, bytes: &[u8]) -> io::Result<()> {
        let write = || self.file.write_all_at(bytes, self.base + at as u64);
        match (write(), self.thread) {
            (Err(error), Some(thread)) if is_write_denied(&error) => as_tracer(thread, write),
            (result, _) => result,
        }
    }

    /// Returns true if the address is in the image.
    fn holds(&self, address: u64, length: usize) -> bool {
        (self.base..self.base + length as u64).contains(&address)
    }
}

/// Whether this is the error of a kernel with CONFIG_PROC_MEM_FORCE_PTRACE, on which only a process's tracer may write
/// to its code.
fn is_write_denied(error: &io::Error) -> bool {
    error.raw_os_error() == Some(Errno::EIO as i32)
}

/// Whether this kernel is such a one. The test writes a byte of this process's own vDSO, without changing it.
pub fn needs_tracer_to_write() -> bool {
    let Ok(Some(own)) = Memory::open(Path::new("/proc/self")) else { return false };
    own.read(1).and_then(|byte| own.write(0, &byte)).is_err_and(|error| is_write_denied(&error))
}

/// Writes as the tracer of a thread, which keeps running. Only a stopped thread can be detached, so a thread of its own
/// is the tracer: the kernel detaches at its end, and delivers any signal that has arrived meanwhile.
fn as_tracer(thread: Pid, write: impl FnOnce() -> io::Result<()> + Send) -> io::Result<()> {
    std::thread::scope(|scope| {
        let tracer = scope.spawn(|| seize(thread).and_then(|()| write()));
        tracer.join().map_err(|_| io::Error::other("a thread was lost"))?
    })
}

/// The tracer of the write before may not have been detached yet.
fn seize(thread: Pid) -> io::Result<()> {
    let started_at = Instant::now();
    loop {
        match ptrace::seize(thread, Options::empty()) {
            Err(Errno::EPERM) if started_at.elapsed() < DETACH_TIMEOUT => {
                std::thread::sleep(Duration::from_micros(100));
            }
            Err(Errno::EPERM) => {
                return Err(io::Error::other(format!(
                    "it already has a tracer, and {KERNEL_RULE}"
                )));
            }
            result => return Ok(result?),
        }
    }
}

fn vdso_of(vector: &[u8]) -> Option<u64> {
    let (words, _) = vector.as_chunks::<8>();
    let (entries, _) = words.as_chunks::<2>();
    let [_, base] =
        entries.iter().find(|[kind, _]| u64::from_le_bytes(*kind) == AT_SYSINFO_EHDR)?;
    Some(u64::from_le_bytes(*base)).filter(|base| *base != 0)
}

/// Lock timeout. A write takes microseconds, but its process may be stopped while it holds the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits, at most [`LOCK_TIMEOUT`], for the lock that every agent takes before it writes to a process visible from
/// here. The lock is held until the file is dropped or the process that holds it is killed.
pub fn write_lock() -> io::Result<File> {
    write_lock_within(LOCK_TIMEOUT)
}

fn write_lock_within(timeout: Duration) -> io::Result<File> {
    // Lock the namespace file itself: all agents that see these processes share it, and no file needs to be created.
    let namespace = File::open("/proc/self/ns/pid")?;
    let started_at = Instant::now();
    while let Err(error) = namespace.try_lock() {
        if started_at.elapsed() >= timeout || !matches!(error, TryLockError::WouldBlock) {
            return Err(error.into());
        }
        std::thread::sleep(Duration::from_micros(100));
    }
    Ok(namespace)
}

/// Returns the numeric entries of a folder: the processes in `/proc`, or the threads in `/proc/PID/task`.
pub fn numeric_entries(folder: &Path) -> io::Result<Vec<u32>> {
    let names =
        fs::read_dir(folder)?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    Ok(names.filter_map(|name| name.parse().ok()).collect())
}

/// Returns the folder through which the memory of a process can be opened. If its first thread has ended before the
/// others, that is the folder of another thread.
pub fn folder_of(proc: &Path, pid: u32) -> PathBuf {
    let own = proc.join(pid.to_string());
    if is_alive(&own) {
        return own;
    }
    let threads = numeric_entries(&own.join("task")).unwrap_or_default();
    let mut folders = threads.iter().map(|thread| proc.join(thread.to_string()));
    folders.find(|folder| is_alive(folder)).unwrap_or(own)
}

/// Returns the name of a process.
pub fn name(folder: &Path) -> String {
    fs::read_to_string(folder.join("comm")).unwrap_or_default().trim_end().to_string()
}

/// Flag of kernel threads in `/proc/PID/stat` (PF_KTHREAD).
const KERNEL_THREAD: u64 = 0x0020_0000;
/// Flag of threads that are ending, and of zombies (PF_EXITING).
const EXITING: u64 = 0x4;

/// Returns true if the process runs a program. Zombies and kernel threads have an entry in `/proc` but no memory.
pub fn is_alive(folder: &Path) -> bool {
    match fs::read(folder.join("auxv")) {
        Ok(vector) => !vector.is_empty(),
        // The files of a process without memory belong to root.
        Err(e) if e.kind() == io::ErrorKind::PermissionDenied => {
            let stat = fs::read_to_string(folder.join("stat")).unwrap_or_default();
            flags(&stat).is_some_and(|flags| flags & (KERNEL_THREAD | EXITING) == 0)
        }
        Err(_) => false,
    }
}

/// Returns the flags of a process: the ninth field, or the seventh after the name.
fn flags(stat: &str) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(") ")?;
    rest.split_ascii_whitespace().nth(6)?.parse().ok()
}

/// Returns the time namespace of a process, if the kernel supports them. Monotonic clocks of different time
/// namespaces are not comparable.
pub fn time_namespace(folder: &Path) -> Option<PathBuf> {
    fs::read_link(folder.join("ns/time")).ok()
}

/// Returns true if a thread is sleeping or stopped, and its instruction pointer is outside the image.
pub fn is_elsewhere(thread: &Path, memory: &Memory, length: usize) -> bool {
    // Format for a sleeping thread: system call number, arguments, stack pointer, instruction pointer; or `-1` and
    // the two pointers. Otherwise: `running`.
    let Ok(text) = fs::read_to_string(thread.join("syscall")) else { return false };
    let address = text.trim_end().rsplit_once(' ').and_then(|(_, last)| last.strip_prefix("0x"));
    let address = address.and_then(|hex| u64::from_str_radix(hex, 16).ok());
    address.is_some_and(|address| !memory.holds(address, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_writer_has_the_lock() {
        let first = write_lock().unwrap();
        assert!(write_lock_within(Duration::from_millis(2)).is_err(), "two have it");
        drop(first);
        write_lock().unwrap();
    }

    #[test]
    fn kernel_thread_is_recognized_by_its_flags() {
        let is_kernel_thread = |stat| flags(stat).map(|flags| flags & KERNEL_THREAD != 0);
        assert_eq!(is_kernel_thread("2 (kthreadd) S 0 0 0 0 -1 2129984 0 0"), Some(true));
        assert_eq!(is_kernel_thread("7 (a) b) S 1 7 7 0 -1 4194304 0 0"), Some(false));
        assert_eq!(is_kernel_thread("7 (cut"), None);
        assert!(is_alive(Path::new("/proc/self")) && !is_alive(Path::new("/proc/none")));
    }

    #[test]
    fn vdso_address_comes_from_the_auxiliary_vector() {
        let vector = |entries: &[(u64, u64)]| -> Vec<u8> {
            entries.iter().flat_map(|(k, v)| [k.to_le_bytes(), v.to_le_bytes()].concat()).collect()
        };
        assert_eq!(vdso_of(&vector(&[(51, 3632), (33, 0x7000), (0, 0)])), Some(0x7000));
        assert_eq!(vdso_of(&vector(&[(51, 33), (6, 4096), (0, 0)])), None);
        assert_eq!(vdso_of(&vector(&[(33, 0)])), None);
        assert_eq!(vdso_of(&[]), None);
        assert_eq!(vdso_of(&[33, 0, 0]), None);
    }
}
