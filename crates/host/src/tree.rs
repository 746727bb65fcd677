//! Deletes trees of files. All of firedrill uses this module for that.
//!
//! Invariant: it follows no link, and enters no other mount. It compares the IDs of mounts, because a bind mount
//! has the device number of its file system. Each step starts at an open folder, so a path that changes meanwhile
//! leads nowhere else.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, Dir, FileType, Mode, OFlags, StatxFlags};
use rustix::io::Errno;

pub use crate::error::TreeError;

/// Deletes a file, a link, or a folder with its contents. Continues after errors. `Ok(false)`: it did not exist.
pub fn remove(path: &Path) -> Result<bool, TreeError> {
    let mut left = TreeError::default();
    match open_parent(path) {
        Ok((parent, name)) if open(&parent, name).is_err_and(|e| is_missing(&e)) => {
            return Ok(false);
        }
        // A user may have protected the whole tree.
        Ok((parent, name)) if is_read_only_folder(&parent, name) => {
            left.failures.push((path.into(), io::ErrorKind::PermissionDenied.into()));
        }
        Ok((parent, name)) => remove_entry(&parent, name, path, &mut left),
        Err(error) if is_missing(&error) => return Ok(false),
        Err(error) => left.failures.push((path.into(), error)),
    }
    left.into_result().map(|()| true)
}

/// Deletes the contents of a folder, which itself may be a mount. Continues after errors.
pub fn remove_contents(path: &Path) -> Result<(), TreeError> {
    let mut left = TreeError::default();
    let removed = open_parent(path)
        .and_then(|(parent, name)| remove_entries(&open(&parent, name)?, path, &mut left));
    left.failures.extend(removed.err().map(|error| (path.into(), error)));
    left.into_result()
}

/// Whether something is mounted at this path.
pub fn is_mount(path: &Path) -> io::Result<bool> {
    let (parent, name) = open_parent(path)?;
    Ok(mount_id(&open(&parent, name)?)? != mount_id(&parent)?)
}

/// The ID of the mount that has this path. Does not follow a link at the path itself.
pub fn mount_of(path: &Path) -> io::Result<u64> {
    let (parent, name) = open_parent(path)?;
    mount_id(&open(&parent, name)?)
}

/// Fails if something is mounted at this path or below it, for callers that must delete all or nothing.
pub fn check_no_mounts(path: &Path) -> Result<(), TreeError> {
    let mut paths = vec![path.to_path_buf()];
    let mut left = TreeError::default();
    while let Some(path) = paths.pop() {
        if is_mount(&path).unwrap_or_default() {
            left.mounts.push(path);
        } else if path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
            paths.extend(path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
        }
    }
    left.into_result()
}

fn remove_entry(parent: &OwnedFd, name: &OsStr, path: &Path, left: &mut TreeError) {
    let mut remove = || {
        let entry = open(parent, name)?;
        if mount_id(&entry)? != mount_id(parent)? {
            left.mounts.push(PathBuf::from(path));
            return Ok(());
        }
        let mode = rustix::fs::fstat(&entry)?.st_mode;
        if FileType::from_raw_mode(mode) != FileType::Directory {
            return Ok(rustix::fs::unlinkat(parent, name, AtFlags::empty())?);
        }
        if !Mode::from_raw_mode(mode).contains(Mode::RWXU) {
            // Programs make folders read-only, such as Go's cache. `fchmod` does not take this descriptor.
            let _ = rustix::fs::chmod(format!("/proc/self/fd/{}", entry.as_raw_fd()), Mode::RWXU);
        }
        let before = left.len();
        remove_entries(&entry, path, left)?;
        if left.len() == before {
            rustix::fs::unlinkat(parent, name, AtFlags::REMOVEDIR)?;
        }
        Ok(())
    };
    let error = remove().err().filter(|error| !is_missing(error));
    left.failures.extend(error.map(|error| (path.into(), error)));
}

fn remove_entries(folder: &OwnedFd, path: &Path, left: &mut TreeError) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let entries = Dir::new(rustix::fs::openat(folder, ".", flags, Mode::empty())?)?;
    let names = entries.map(|entry| Ok(OsStr::from_bytes(entry?.file_name().to_bytes()).into()));
    for name in names.collect::<io::Result<Vec<OsString>>>()? {
        if name != "." && name != ".." {
            remove_entry(folder, &name, &path.join(&name), left);
        }
    }
    Ok(())
}

fn is_read_only_folder(parent: &OwnedFd, name: &OsStr) -> bool {
    let found = rustix::fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW);
    found.is_ok_and(|found| FileType::from_raw_mode(found.st_mode) == FileType::Directory)
        && rustix::fs::accessat(parent, name, Access::WRITE_OK, AtFlags::empty())
            == Err(Errno::ACCESS)
}

fn open_parent(path: &Path) -> io::Result<(OwnedFd, &OsStr)> {
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok((rustix::fs::openat(CWD, parent.unwrap_or(Path::new(".")), flags, Mode::empty())?, name))
}

/// Opens the entry itself, also if it is a link or a pipe.
fn open(parent: &OwnedFd, name: &OsStr) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::openat(parent, name, flags, Mode::empty())?)
}

fn mount_id(file: &OwnedFd) -> io::Result<u64> {
    let flags = AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC;
    match rustix::fs::statx(file, "", flags, StatxFlags::MNT_ID) {
        Ok(found) if found.stx_mask & StatxFlags::MNT_ID.bits() != 0 => Ok(found.stx_mnt_id),
        _ => mount_id_in_proc(file),
    }
}

/// For kernels before 5.8.
fn mount_id_in_proc(file: &OwnedFd) -> io::Result<u64> {
    let info = std::fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd()));
    let id = info.unwrap_or_default().lines().find_map(|line| {
        line.strip_prefix("mnt_id:").and_then(|number| number.trim().parse().ok())
    });
    id.ok_or_else(|| io::Error::other("the kernel does not report whether it is a mount"))
}

fn is_missing(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_removed_and_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir_all(path("own/below")).unwrap();
        fs::create_dir(path("other")).unwrap();
        fs::write(path("other/file"), "text").unwrap();
        for link in ["own/below/link", "link"] {
            symlink(path("other"), path(link)).unwrap();
        }
        assert!(remove_contents(&path("link")).is_err());
        for name in ["own", "link/"] {
            assert!(remove(&path(name)).unwrap() && !remove(&path(name)).unwrap(), "{name}");
        }
        assert!(path("other/file").exists() && !path("link").is_symlink());
    }

    #[test]
    fn mounts_are_recognised_on_new_and_old_kernels() {
        assert!(is_mount(Path::new("/proc")).unwrap());
        assert!(!is_mount(Path::new("/proc/self")).unwrap());
        let (root, name) = open_parent(Path::new("/proc")).unwrap();
        for file in [open(&root, name).unwrap(), root] {
            assert_eq!(mount_id_in_proc(&file).unwrap(), mount_id(&file).unwrap());
        }
    }
}
