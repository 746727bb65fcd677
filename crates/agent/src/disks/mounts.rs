//! Recognises the mounts of a disk agent by what the kernel knows of them, so that any process can remove them.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use rustix::mount::{UnmountFlags, unmount};

/// The start of the name of each image.
pub(super) const IMAGE_PREFIX: &str = ".firedrill-disk-";
/// The type of the layer that holds back syncs.
pub(super) const FUSE_TYPE: &str = "fuse.firedrill";

/// A line of `mountinfo`.
#[derive(Debug, PartialEq, Eq)]
struct Mount {
    path: PathBuf,
    /// `MAJOR:MINOR`
    device: String,
    kind: String,
}

impl Mount {
    fn parse(line: &[u8]) -> Option<Mount> {
        let fields: Vec<_> = line.split(|byte| *byte == b' ').collect();
        let text = |field: &[u8]| String::from_utf8_lossy(field).into_owned();
        let kind = fields.iter().skip_while(|field| **field != b"-").nth(1)?;
        // A bind mount of a part is the work of a user.
        let kind = if *fields.get(3)? == b"/" { text(kind) } else { String::new() };
        Some(Mount { path: unescape(fields.get(4)?), device: text(fields.get(2)?), kind })
    }

    fn is_own(&self) -> bool {
        let image = || fs::read(lower_device(&self.device)?.join("loop/backing_file"));
        let is_image = |path: Vec<u8>| String::from_utf8_lossy(&path).contains(IMAGE_PREFIX);
        self.kind == FUSE_TYPE || self.kind == "ext4" && image().is_ok_and(is_image)
    }
}

/// The folder in `/sys` of the block device below the loop device `MAJOR:MINOR`.
pub(super) fn lower_device(upper: &str) -> io::Result<PathBuf> {
    let path = fs::read_to_string(format!("/sys/dev/block/{upper}/loop/backing_file"))?;
    let (_, name) = path.trim_end().rsplit_once("/dev/").ok_or(io::ErrorKind::NotFound)?;
    Ok(Path::new("/sys/class/block").join(name))
}

/// Whether `/dev` is an ordinary file system in memory, which the kernel does not update.
#[cfg(feature = "agents")]
pub(super) fn is_copy_of_dev() -> bool {
    let dev = Path::new("/dev");
    below(dev).iter().rfind(|mount| mount.path == dev).is_some_and(|mount| mount.kind == "tmpfs")
}

/// Decodes the octal escapes of white space and backslashes.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        bytes.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8).ok());
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

/// The mounts at a path and below it, the oldest first. Does not follow a link at the path itself.
fn below(path: &Path) -> Vec<Mount> {
    let parent = path.parent().and_then(|parent| parent.canonicalize().ok());
    let Some(path) = parent.zip(path.file_name()).map(|(parent, name)| parent.join(name)) else {
        return vec![];
    };
    let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
    let all = table.split(|byte| *byte == b'\n').filter_map(Mount::parse);
    all.filter(|mount| mount.path.starts_with(&path)).collect()
}

/// Whether there are mounts at this path or below it, and all belong to a disk agent.
pub fn are_own(path: &Path) -> bool {
    let mounts = below(path);
    !mounts.is_empty() && mounts.iter().all(Mount::is_own)
}

/// Removes the mounts of disk agents at a path and below it. Their devices and images vanish with their last user.
/// Leaves those that contain another mount, which would be removed with them.
pub fn release(path: &Path) -> io::Result<()> {
    for mount in below(path).iter().rev().filter(|mount| are_own(&mount.path)) {
        // The agent and the watchdog may both do this.
        detach(&mount.path).or_else(|e| if are_own(&mount.path) { Err(e) } else { Ok(()) })?;
    }
    Ok(())
}

/// Removes the top mount at a path.
pub(super) fn detach(path: &Path) -> io::Result<()> {
    Ok(unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_file_systems_of_the_agent_are_own() {
        let parse = |line: &str| Mount::parse(line.as_bytes()).unwrap();
        let own = parse(r"36 35 0:50 / /tmp/a\040b rw shared:1 - fuse.firedrill firedrill rw");
        assert!(own.is_own());
        assert_eq!(own.path, Path::new("/tmp/a b"));
        for line in [
            "36 35 0:50 /part /tmp/a rw - fuse.firedrill firedrill rw",
            "36 35 0:50 / /tmp/a rw - fuse.sshfs fuse.firedrill rw",
            "36 35 0:50 / /tmp/a rw - ext4 /dev/sda rw",
        ] {
            assert!(!parse(line).is_own(), "{line}");
        }
        assert!(!are_own(Path::new("/proc")) && !below(Path::new("/proc")).is_empty());
    }
}
