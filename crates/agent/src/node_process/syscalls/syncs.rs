//! Recognizes the system calls that wait for a disk.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use nix::libc;
use nix::unistd::Pid;
use rustix::io::ReadWriteFlags;

use super::call::Call;
use crate::plaintext::log_files::flags_of;

/// The flags with which `pwritev2` syncs.
const SYNC_FLAGS: u32 = ReadWriteFlags::DSYNC.union(ReadWriteFlags::SYNC).bits();

/// What a sync writes to the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Synced {
    /// A file or a folder, as the node names it.
    File(PathBuf),
    /// Whole file systems.
    Everything,
}

impl Synced {
    /// Returns `None` if the call does not wait for a disk.
    pub fn by(thread: Pid, call: &Call) -> Option<Synced> {
        let descriptor = call.args[0] as u32;
        match call.number {
            libc::SYS_sync | libc::SYS_syncfs => Some(Synced::Everything),
            libc::SYS_fsync | libc::SYS_fdatasync => open_file(thread, descriptor),
            libc::SYS_msync if call.int(2) & libc::MS_SYNC != 0 => {
                mapped_file(thread, call.args[0])
            }
            libc::SYS_pwritev2 if call.args[5] as u32 & SYNC_FLAGS != 0 => {
                open_file(thread, descriptor)
            }
            libc::SYS_write
            | libc::SYS_writev
            | libc::SYS_pwrite64
            | libc::SYS_pwritev
            | libc::SYS_pwritev2 => {
                // O_SYNC includes the bit of O_DSYNC.
                let flags = flags_of(thread.as_raw(), descriptor);
                if flags.bits().cast_signed() & libc::O_DSYNC == 0 {
                    return None;
                }
                open_file(thread, descriptor)
            }
            _ => None,
        }
    }

    /// Whether it includes data below this folder.
    pub fn is_below(&self, folder: &Path) -> bool {
        match self {
            Synced::File(path) => path.starts_with(folder),
            Synced::Everything => true,
        }
    }
}

/// Whether a call starts I/O that the kernel completes by itself. A sync among it cannot be held back.
pub(super) fn is_asynchronous(call: &Call) -> bool {
    matches!(call.number, libc::SYS_io_submit | libc::SYS_io_uring_enter)
}

/// Returns `None` for a pipe or a terminal, which loggers sync, too.
fn open_file(thread: Pid, descriptor: u32) -> Option<Synced> {
    let link = format!("/proc/{thread}/fd/{descriptor}");
    let kind = fs::metadata(&link).ok()?.file_type();
    if !kind.is_file() && !kind.is_dir() && !kind.is_block_device() {
        return None;
    }
    fs::read_link(link).ok().map(Synced::File)
}

fn mapped_file(thread: Pid, address: u64) -> Option<Synced> {
    let maps = fs::read(format!("/proc/{thread}/maps")).ok()?;
    String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        let range = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
        let path = &line[line.find('/')?..];
        range.contains(&address).then(|| Synced::File(path.into()))
    })
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::OpenOptionsExt;

    use super::*;

    fn synced(number: libc::c_long, file: &impl AsRawFd) -> Option<Synced> {
        Synced::by(Pid::this(), &Call::new(number, [file.as_raw_fd() as u64, 0, 0, 0, 0, 0]))
    }

    #[test]
    fn only_calls_that_wait_for_a_disk_are_syncs() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().canonicalize().unwrap().join("log");
        let plain = File::create(&path).unwrap();
        let direct = File::options().write(true).custom_flags(libc::O_SYNC).open(&path).unwrap();
        let (_, pipe) = std::io::pipe().unwrap();
        let expected = Some(Synced::File(path));
        assert_eq!(synced(libc::SYS_fdatasync, &plain), expected);
        assert_eq!(synced(libc::SYS_write, &direct), expected);
        assert_eq!(synced(libc::SYS_write, &plain), None);
        assert_eq!(synced(libc::SYS_fsync, &pipe), None);
    }

    #[test]
    fn folder_with_a_longer_name_is_another_one() {
        let synced = Synced::File("/data/wal2/1".into());
        assert!(synced.is_below(Path::new("/data")) && synced.is_below(Path::new("/")));
        assert!(!synced.is_below(Path::new("/data/wal")));
    }
}
