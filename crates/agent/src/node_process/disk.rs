//! Fills file systems of a node, and keeps them full, with unnamed files. The kernel frees them when the agent exits
//! for any reason.
//!
//! Invariant: never fills more than the limit, which protects file systems that other programs use.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{
    AtFlags, FallocateFlags, Mode, OFlags, ResolveFlags, fallocate, fstatvfs, open, openat2,
    unlinkat,
};
use rustix::io::Errno;

use super::protocol::Room;
use crate::error::{DiskError, OrderError};
use firedrill_core::condition::Disk;
use firedrill_text::quantity::Bytes;

/// Block size in bytes if the file system does not report one.
const BLOCK: u64 = 4096;
/// Temporary name of the file, on file systems without unnamed files.
const TEMPORARY_NAME: &str = ".firedrill-fills-this-disk";

/// The file systems that are kept full.
#[derive(Debug)]
pub(super) struct DiskFiller {
    /// The node's root folder, as seen from the agent.
    root: PathBuf,
    full: BTreeMap<String, Filled>,
    /// File systems that were not full for a while, with the first reason.
    lapses: BTreeMap<String, DiskError>,
}

#[derive(Debug)]
struct Filled {
    file: File,
    length: u64,
    at_most: u64,
}

impl DiskFiller {
    pub(super) fn new(root: &Path) -> DiskFiller {
        DiskFiller { root: root.to_path_buf(), full: BTreeMap::new(), lapses: BTreeMap::new() }
    }

    /// Fills exactly these file systems, and frees the others.
    pub(super) fn set(&mut self, disk: &Disk) -> Result<(), OrderError> {
        self.full.retain(|folder, _| disk.full.contains_key(folder));
        for (folder, at_most) in &disk.full {
            let failed = |cause| OrderError::Fill { folder: folder.clone(), cause };
            if !self.full.contains_key(folder) {
                let file = unnamed_file(&self.root, folder).map_err(failed)?;
                let filled = Filled { file, length: 0, at_most: 0 };
                self.full.insert(folder.clone(), filled);
            }
            let Some(filled) = self.full.get_mut(folder) else { continue };
            filled.at_most = at_most.count();
            if let Err(cause) = filled.fill() {
                self.full.remove(folder);
                return Err(failed(cause));
            }
        }
        Ok(())
    }

    /// Fills space that has become free, up to the limit.
    pub(super) fn refill(&mut self) {
        for (folder, filled) in &mut self.full {
            if let Err(cause) = filled.fill() {
                self.lapses.entry(folder.clone()).or_insert(cause);
            }
        }
    }

    /// Returns the file systems that were not full at all times since the last call.
    pub(super) fn lapses(&mut self) -> Vec<String> {
        let lapses = std::mem::take(&mut self.lapses);
        lapses
            .into_iter()
            .map(|(folder, cause)| format!("{folder} was temporarily not full: {cause}"))
            .collect()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.full.is_empty()
    }

    /// Measures the free space on the file systems of these folders. Leaves out those that cannot have been filled,
    /// such as a folder that does not exist.
    pub(super) fn measure(
        &self,
        folders: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Room>, OrderError> {
        let room = |folder: &String| {
            let filled = self.full.get(folder);
            let probe = unnamed_file(&self.root, folder);
            let refused =
                match probe.as_ref().map(|file| fallocate(file, FallocateFlags::empty(), 0, BLOCK))
                {
                    Ok(Ok(())) => false,
                    Ok(Err(cause)) => cause == Errno::NOSPC,
                    // There was not even space to create a file.
                    Err(_) => filled.is_some(),
                };
            let available = match (filled, probe) {
                (Some(filled), _) => available(&filled.file),
                (None, Ok(file)) => available(&file),
                (None, Err(cause)) => Err(cause),
            };
            let available = available
                .map_err(|cause| OrderError::InspectFolder { folder: folder.clone(), cause })?;
            let filled = filled.map_or(0, |filled| filled.length);
            Ok((folder.clone(), Room { filled, available, refused }))
        };
        let fillable =
            |folder: &&String| self.full.contains_key(*folder) || is_writable(&self.root, folder);
        folders.iter().filter(fillable).map(room).collect()
    }
}

impl Filled {
    /// Allocates the free space in ever smaller pieces, until no block is left.
    fn fill(&mut self) -> Result<(), DiskError> {
        let room = available(&self.file)?;
        if self.length + room > self.at_most {
            let free = Bytes::of(room);
            let at_most = Bytes::of(self.at_most);
            return Err(DiskError::TooMuchFreeSpace { free, at_most });
        }
        let mut piece = room.max(BLOCK);
        while piece >= BLOCK {
            if self.length + piece > self.at_most {
                piece /= 2;
                continue;
            }
            match fallocate(&self.file, FallocateFlags::empty(), self.length, piece) {
                Ok(()) => self.length += piece,
                Err(Errno::NOSPC) => piece /= 2,
                Err(Errno::INTR) => {}
                Err(cause) => return Err(DiskError::System(cause)),
            }
        }
        Ok(())
    }
}

/// Returns the free space in bytes, without the space reserved for root.
fn available(file: &File) -> Result<u64, DiskError> {
    let stat = fstatvfs(file).map_err(DiskError::System)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// Opens a folder of the node. Symbolic links are resolved within the node's root.
pub(super) fn open_folder(root: &Path, path: &str) -> Result<OwnedFd, DiskError> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let root_folder = open(root, flags, Mode::empty()).map_err(DiskError::OpenRoot)?;
    let resolve = ResolveFlags::IN_ROOT;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    openat2(&root_folder, path, flags, Mode::empty(), resolve).map_err(DiskError::OpenFolder)
}

/// Creates an unnamed file on the file system of a folder of the node.
fn unnamed_file(root: &Path, path: &str) -> Result<File, DiskError> {
    unnamed_file_in(&open_folder(root, path)?).map_err(DiskError::CreateFile)
}

/// Returns true if a file can be created in a folder of the node, or could be if there were space.
fn is_writable(root: &Path, path: &str) -> bool {
    open_folder(root, path)
        .is_ok_and(|folder| matches!(unnamed_file_in(&folder), Ok(_) | Err(Errno::NOSPC)))
}

fn unnamed_file_in(folder: &OwnedFd) -> Result<File, Errno> {
    let flags = OFlags::RDWR | OFlags::CLOEXEC;
    let mode = Mode::RUSR | Mode::WUSR;
    let file = rustix::fs::openat(folder, ".", flags | OFlags::TMPFILE, mode);
    let file = match file {
        Err(Errno::OPNOTSUPP | Errno::ISDIR | Errno::INVAL) => {
            let new = flags | OFlags::CREATE | OFlags::EXCL;
            let file = rustix::fs::openat(folder, TEMPORARY_NAME, new, mode);
            let _ = unlinkat(folder, TEMPORARY_NAME, AtFlags::empty());
            file
        }
        file => file,
    };
    file.map(File::from)
}
