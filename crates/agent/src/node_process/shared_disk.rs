//! Checks whether the file system of a node's folder belongs to the node alone, or whether other programs need it
//! too. Only the node's own file systems may be filled.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{StatVfs, fstatfs, fstatvfs, statvfs};

use super::disk::open_folder;
use super::threads::first_process_file;
use crate::error::DiskError;

/// A file that the container engine mounts into each container from its own data.
const ENGINE_FILE: &str = "/etc/hostname";
/// Type number of overlay file systems (statfs(2)): a container's writable layer.
const OVERLAY: i64 = 0x794c_7630;
/// Maximum number of files on an otherwise empty file system: its own inodes, and the parents of the mounted folder.
const EMPTY_FILES_MAX: u64 = 24;

/// Returns why other programs need the file system of this folder; `None` if it belongs to the node alone.
pub(super) fn sharing_reason(root: &Path, path: &str) -> Result<Option<String>, DiskError> {
    let opened = File::from(open_folder(root, path)?);

    let stat = fstatvfs(&opened).map_err(DiskError::System)?;
    let engine = statvfs(ENGINE_FILE).map_err(DiskError::System)?;
    // With a quota, the reported size differs from that of the disk.
    let has_same_size =
        |a: &StatVfs, b: &StatVfs| a.f_blocks * a.f_frsize == b.f_blocks * b.f_frsize;
    let has_quota = !has_same_size(&stat, &engine);
    #[allow(clippy::unnecessary_cast)] // the field's type depends on the architecture
    let is_overlay = fstatfs(&opened).map_err(DiskError::System)?.f_type as i64 == OVERLAY;
    let device = |found: std::io::Result<fs::Metadata>| found.map(|m| m.dev()).ok();
    if is_overlay || device(opened.metadata()) == device(fs::metadata(ENGINE_FILE)) {
        return Ok((!has_quota).then(|| "it is on the disk with the engine's data".into()));
    }
    let path = first_process_file("mountinfo");
    let mounts =
        fs::read_to_string(&path).map_err(|cause| DiskError::ReadMounts { path, cause })?;
    let mount = Mount::containing(&opened, &mounts).ok_or(DiskError::MountNotFound)?;
    if mount.is_whole {
        return Ok(None);
    }
    let used = stat.f_files.saturating_sub(stat.f_ffree);
    let node_files = count(&root.join(mount.point.trim_start_matches('/')), used);
    Ok(match used.saturating_sub(node_files) {
        _ if stat.f_files == 0 => Some("it is part of a larger file system".into()),
        0..=EMPTY_FILES_MAX => None,
        others => {
            Some(format!("its file system has {others} files that do not belong to the node"))
        }
    })
}

/// How a file system is mounted in the node.
#[derive(Debug, PartialEq, Eq)]
struct Mount {
    /// Mount point, as the node sees it.
    point: String,
    /// Whether the entire file system is mounted, not only a folder of it.
    is_whole: bool,
}

impl Mount {
    /// Finds the mount of an open file in the text of proc_pid_mountinfo(5).
    fn containing(file: &File, mounts: &str) -> Option<Mount> {
        use std::os::fd::AsRawFd;
        let fdinfo = fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd())).ok()?;
        let id = fdinfo.lines().find_map(|line| line.strip_prefix("mnt_id:"))?.trim().to_string();
        Mount::find(&id, mounts)
    }

    fn find(id: &str, mounts: &str) -> Option<Mount> {
        let mut all = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
        let fields = all.find(|fields| fields.first() == Some(&id))?;
        let point = fields.get(4)?.replace("\\040", " ");
        Some(Mount { point, is_whole: *fields.get(3)? == "/" })
    }
}

/// Counts the files below a folder that are on the same file system. Stops at about `limit`.
fn count(top: &Path, limit: u64) -> u64 {
    let device = |path: &PathBuf| fs::symlink_metadata(path).map(|found| found.dev()).ok();
    let top_device = device(&top.into());
    let mut found = 1;
    let mut pending = vec![top.to_path_buf()];
    while let Some(folder) = pending.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            found += 1;
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) && device(&path) == top_device {
                pending.push(path);
            }
        }
        if found >= limit {
            break;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_is_whole_if_its_root_is_the_file_system_root() {
        let mounts = "612 611 8:16 / /data rw - ext4 /dev/sdb rw\n613 611 8:16 /db/one /with\\040space rw - ext4 \
                      /dev/sdb rw\n";
        let found = |id| Mount::find(id, mounts).map(|mount| (mount.point, mount.is_whole));
        assert_eq!(found("612"), Some(("/data".into(), true)));
        assert_eq!(found("613"), Some(("/with space".into(), false)));
        assert_eq!(found("61"), None);
    }
}
