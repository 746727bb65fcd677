//! Lists and compares the files of a data folder, without following a link or entering another mount.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};

use firedrill_host::tree;

/// How many bytes are read at once.
const CHUNK: u64 = 1 << 16;

/// An open folder. It stays the same when something is mounted on its path, or is unmounted.
#[derive(Debug)]
pub(super) struct Root(pub OwnedFd);

/// A regular file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    pub length: u64,
    /// It has no other name, which could be outside of the folder.
    pub has_one_link: bool,
    /// Its inode, and the time of its last change.
    version: (u64, i64, i64),
}

impl Entry {
    pub fn is_same_file(&self, other: &Entry) -> bool {
        self.version.0 == other.version.0
    }
}

/// The files of a folder, by their relative paths.
pub(super) type Listing = BTreeMap<PathBuf, Entry>;

impl Root {
    pub fn open(path: &Path) -> io::Result<Root> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Ok(Root(rustix::fs::open(path, flags, Mode::empty())?))
    }

    /// A path that leads to it.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}/.", self.0.as_raw_fd()).into()
    }

    pub fn file(&self, path: &Path, flags: OFlags) -> io::Result<File> {
        let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV;
        let flags = flags | OFlags::CLOEXEC | OFlags::NONBLOCK;
        Ok(openat2(&self.0, path, flags, Mode::empty(), resolve)?.into())
    }

    /// Skips the files that vanish meanwhile.
    pub fn list(&self) -> Listing {
        let mut folders = vec![PathBuf::new()];
        let mut all = Listing::new();
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(self.path().join(&folder)).into_iter().flatten().flatten() {
                let is_mount = tree::is_mount(&entry.path()).unwrap_or(true);
                let Ok(found) = entry.metadata() else { continue };
                if is_mount {
                    continue;
                }
                let path = folder.join(entry.file_name());
                if found.is_dir() {
                    folders.push(path);
                } else if found.is_file() {
                    let version = (found.ino(), found.mtime(), found.mtime_nsec());
                    let length = found.len();
                    let has_one_link = found.nlink() == 1;
                    all.insert(path, Entry { length, has_one_link, version });
                }
            }
        }
        all
    }

    /// The files that have content, and differ from an earlier listing.
    pub fn changed_since(&self, before: &Listing) -> Listing {
        let mut all = self.list();
        all.retain(|path, entry| entry.length > 0 && before.get(path) != Some(entry));
        all
    }

    /// The offset after the last byte of a file that is not zero.
    pub fn used_length(&self, path: &Path) -> io::Result<u64> {
        let mut file = self.file(path, OFlags::RDONLY)?;
        let mut offset = 0;
        let mut end = 0;
        while let chunk @ [_, ..] = &read_chunk(&mut file)?[..] {
            let last = chunk.iter().rposition(|byte| *byte != 0);
            end = last.map_or(end, |last| offset + last as u64 + 1);
            offset += chunk.len() as u64;
        }
        Ok(end)
    }

    /// How many bytes of a file are missing in the `other` folder, or differ there.
    pub fn lost_in(&self, other: &Root, path: &Path) -> io::Result<u64> {
        let mut before = self.file(path, OFlags::RDONLY)?;
        let Ok(mut after) = other.file(path, OFlags::RDONLY) else {
            return Ok(before.metadata()?.len());
        };
        let mut lost = 0;
        loop {
            let (old, new) = (read_chunk(&mut before)?, read_chunk(&mut after)?);
            if old.is_empty() {
                return Ok(lost);
            } else if old != new {
                let same = old.iter().zip(&new).filter(|(old, new)| old == new).count();
                lost += (old.len() - same) as u64;
            }
        }
    }
}

/// Reads the next bytes. They are empty at the end.
pub(super) fn read_chunk(file: &mut File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(CHUNK as usize);
    file.take(CHUNK).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_bytes_are_those_that_are_missing_or_differ() {
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [old, new] = [0, 1].map(|index| Root::open(folders[index].path()).unwrap());
        for (after, lost) in
            [(None, 6), (Some("abc"), 3), (Some("aXcdef"), 1), (Some("abcdefg"), 0)]
        {
            fs::write(old.path().join("file"), "abcdef").unwrap();
            after.iter().for_each(|text| fs::write(new.path().join("file"), text).unwrap());
            assert_eq!(old.lost_in(&new, Path::new("file")).unwrap(), lost, "{after:?}");
        }
    }
}
