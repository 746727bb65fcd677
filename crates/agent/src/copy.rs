//! Copies trees of files with their owners, modes, times, extended attributes and hard links.
//!
//! Invariant: it follows no link, and writes only below the destination. Sockets, pipes and devices are left out.
//!
//! Rejected: an overlay, which is ready at once. But it copies a whole file at its first write, which would look like a
//! stall of the system, and it refuses to rename folders.

use std::collections::HashMap;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, XattrFlags};
use serde::{Deserialize, Serialize};

/// The copies must leave this much space, because the drill's containers write to the same disk.
const RESERVE: u64 = 1 << 30;
/// The longest list of extended attributes, and the longest value of one, in Linux.
const XATTR_MAX: usize = 1 << 16;

/// What to copy.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Order {
    /// The folder that gets all copies.
    pub destination: PathBuf,
    /// Each file or folder, with the path of its copy.
    pub trees: Vec<(PathBuf, PathBuf)>,
    /// Folders among the copies that are created without contents.
    pub empty: Vec<PathBuf>,
}

/// Why there is no complete copy.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The disk is too small.
    #[error("the copy needs {} MB, and the disk has {} MB to spare", needed >> 20, spare >> 20)]
    NoSpace {
        /// The size of the files, in bytes.
        needed: u64,
        /// The free bytes beyond the reserve.
        spare: u64,
    },
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path of its original on the host.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// A file, a folder or a link.
struct Entry {
    from: PathBuf,
    to: PathBuf,
    metadata: Metadata,
}

impl Order {
    /// Makes the copies. Returns the positions of the trees that have none, because they are sockets or devices.
    /// Blocks.
    pub fn carry_out(&self) -> Result<Vec<usize>, CopyError> {
        let mut entries = vec![];
        let mut special = vec![];
        for (position, (from, to)) in self.trees.iter().enumerate() {
            let before = entries.len();
            self.list(from, to, &mut entries)?;
            if entries.len() == before {
                special.push(position);
            }
        }
        self.check_space(&entries)?;

        let (folders, others): (Vec<_>, Vec<_>) =
            entries.iter().partition(|entry| entry.metadata.is_dir());
        let parents = self.trees.iter().filter_map(|(_, to)| to.parent());
        let all_folders = parents.chain(folders.iter().map(|entry| entry.to.as_path()));
        for folder in all_folders.chain(self.empty.iter().map(PathBuf::as_path)) {
            fs::create_dir_all(folder).map_err(self.error_at(folder))?;
        }
        self.copy_files(&others)?;
        // Creating its files has changed the time of a folder, and its mode may forbid that.
        for folder in folders.iter().rev() {
            copy_attributes(folder).map_err(self.error_at(&folder.to))?;
        }
        Ok(special)
    }

    /// Adds the entries of a tree, each folder before its contents.
    fn list(&self, from: &Path, to: &Path, entries: &mut Vec<Entry>) -> Result<(), CopyError> {
        let destination = fs::metadata(&self.destination).map_err(self.error_at(to))?;
        let mut pending = vec![(from.to_path_buf(), to.to_path_buf())];
        while let Some((from, to)) = pending.pop() {
            let metadata = match fs::symlink_metadata(&from) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                found => found.map_err(self.error_at(&to))?,
            };
            let is_special = !(metadata.is_dir() || metadata.is_file() || metadata.is_symlink());
            if is_special || inode(&metadata) == inode(&destination) {
                continue;
            }
            if metadata.is_dir() && !self.empty.contains(&to) {
                for child in fs::read_dir(&from).map_err(self.error_at(&to))? {
                    let name = child.map_err(self.error_at(&to))?.file_name();
                    pending.push((from.join(&name), to.join(&name)));
                }
            }
            entries.push(Entry { from, to, metadata });
        }
        Ok(())
    }

    fn check_space(&self, entries: &[Entry]) -> Result<(), CopyError> {
        let disk = rustix::fs::statvfs(&self.destination);
        let disk = disk.map_err(|errno| self.error_at(&self.destination)(errno.into()))?;
        let free = disk.f_bavail * disk.f_frsize;
        let spare = free - RESERVE.min(free / 2);
        let needed = entries.iter().map(|entry| entry.metadata.len()).sum();
        if needed > spare { Err(CopyError::NoSpace { needed, spare }) } else { Ok(()) }
    }

    /// Copies the files and the symbolic links, with a thread for each processor.
    fn copy_files(&self, entries: &[&Entry]) -> Result<(), CopyError> {
        let mut first_names: HashMap<_, &Path> = HashMap::new();
        let mut files = vec![];
        let mut hard_links = vec![];
        for entry in entries {
            let first = *first_names.entry(inode(&entry.metadata)).or_insert(&entry.to);
            if first == entry.to {
                files.push(*entry);
            } else {
                hard_links.push((first, &entry.to));
            }
        }

        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let copy_all = |part: &[&Entry]| {
            part.iter().try_for_each(|entry| copy_file(entry).map_err(self.error_at(&entry.to)))
        };
        std::thread::scope(|scope| {
            let parts = files.chunks(files.len().div_ceil(threads).max(1));
            let workers: Vec<_> = parts.map(|part| scope.spawn(move || copy_all(part))).collect();
            workers.into_iter().try_for_each(|worker| {
                worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })?;
        for (first, name) in hard_links {
            fs::hard_link(first, name).map_err(self.error_at(name))?;
        }
        Ok(())
    }

    /// The copies repeat the absolute paths of the host, so an error can name the user's file.
    fn error_at<'a>(&'a self, copy: &'a Path) -> impl Fn(io::Error) -> CopyError + 'a {
        move |source| {
            let path = Path::new("/").join(copy.strip_prefix(&self.destination).unwrap_or(copy));
            CopyError::Io { path, source }
        }
    }
}

fn inode(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

/// A file that has vanished since it was listed needs no copy.
fn copy_file(entry: &Entry) -> io::Result<()> {
    let copied = if entry.metadata.is_symlink() {
        fs::read_link(&entry.from).and_then(|target| symlink(target, &entry.to))
    } else {
        fs::copy(&entry.from, &entry.to).map(drop)
    };
    match copied {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        copied => copied.and_then(|()| copy_attributes(entry)),
    }
}

fn copy_attributes(Entry { from, to, metadata }: &Entry) -> io::Result<()> {
    // A new owner clears the set-user-ID bit and the capabilities, so it comes first.
    lchown(to, Some(metadata.uid()), Some(metadata.gid()))?;
    if !metadata.is_symlink() {
        fs::set_permissions(to, metadata.permissions())?;
        copy_extended_attributes(from, to);
    }
    let times = Timestamps {
        last_access: Timespec { tv_sec: metadata.atime(), tv_nsec: metadata.atime_nsec() },
        last_modification: Timespec { tv_sec: metadata.mtime(), tv_nsec: metadata.mtime_nsec() },
    };
    Ok(rustix::fs::utimensat(CWD, to, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Copies those that both file systems support, such as access control lists.
fn copy_extended_attributes(from: &Path, to: &Path) {
    let mut names = Vec::with_capacity(XATTR_MAX);
    if rustix::fs::llistxattr(from, rustix::buffer::spare_capacity(&mut names)).is_err() {
        return;
    }
    for name in names.split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let mut value = Vec::with_capacity(XATTR_MAX);
        if rustix::fs::lgetxattr(from, name, rustix::buffer::spare_capacity(&mut value)).is_ok() {
            let _ = rustix::fs::lsetxattr(to, name, &value, XattrFlags::empty());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn copy_has_the_same_files_modes_times_and_links() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        for name in ["from/data", "from/results", "from/copies"] {
            fs::create_dir_all(path(name)).unwrap();
        }
        fs::write(path("from/data/rows"), "1").unwrap();
        fs::write(path("from/results/old"), "2").unwrap();
        fs::hard_link(path("from/data/rows"), path("from/same")).unwrap();
        symlink("/nowhere", path("from/link")).unwrap();
        fs::set_permissions(path("from/data"), PermissionsExt::from_mode(0o2750)).unwrap();
        let _socket = UnixListener::bind(path("from/socket")).unwrap();

        let copy = |name: &str| path("from/copies/to").join(name);
        let order = Order {
            destination: path("from/copies"),
            trees: vec![(path("from"), copy("")), (path("from/socket"), copy("socket"))],
            empty: vec![copy("results"), copy("new")],
        };
        assert_eq!(order.carry_out().unwrap(), [1]);

        let [original, copied] = [path("from/data"), copy("data")].map(|it| it.metadata().unwrap());
        assert_eq!(copied.mode(), original.mode());
        assert_eq!(copied.modified().unwrap(), original.modified().unwrap());
        fs::write(copy("same"), "changed").unwrap();
        assert_eq!(fs::read_to_string(copy("data/rows")).unwrap(), "changed");
        assert_eq!(fs::read_to_string(path("from/data/rows")).unwrap(), "1");
        assert_eq!(fs::read_link(copy("link")).unwrap(), Path::new("/nowhere"));
        assert!(copy("results").is_dir() && copy("new").is_dir());
        assert!(["results/old", "socket", "copies"].iter().all(|name| !copy(name).exists()));
    }

    #[test]
    fn copy_that_would_fill_the_disk_does_not_begin() {
        let folder = tempfile::tempdir().unwrap();
        let huge = folder.path().join("huge");
        let disk = rustix::fs::statvfs(folder.path()).unwrap();
        fs::File::create(&huge).unwrap().set_len(disk.f_blocks * disk.f_frsize).unwrap();
        let destination = folder.path().to_path_buf();
        let copy = destination.join("copy");
        let order = Order { destination, trees: vec![(huge, copy.clone())], empty: vec![] };
        assert!(matches!(order.carry_out(), Err(CopyError::NoSpace { .. })));
        assert!(!copy.exists());
    }
}
