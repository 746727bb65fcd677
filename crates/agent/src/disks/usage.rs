//! Finds out whether a node keeps its data on its disks. Otherwise a fault of these disks shows nothing.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{AtFlags, CWD, FileType, OFlags, Statx, StatxFlags, makedev, statx};

use super::disk::Disk;
use super::files::Root;
use crate::error::DriveError;
use crate::plaintext::log_files::{is_log, is_open_for_writing};
use crate::plaintext::{Marks, Scan};
use firedrill_host::process::Member;
use firedrill_record::history::disks::DiskFact;

/// How many files a result lists.
const LISTED_MAX: usize = 5;
/// Parts of the names of logs of events.
const EVENT_WORDS: [&str; 9] =
    ["access", "audit", "debug", "error", "query", "request", "server", "std", "trace"];

pub(super) fn has_marks(marks: &Marks, file: io::Result<File>) -> bool {
    let mut scan = Scan::default();
    file.into_iter().for_each(|mut file| scan.search(marks, "", &mut file));
    !scan.found.is_empty()
}

/// A file on a disk that has changed since the start of the load.
struct ChangedFile<'a> {
    root: &'a Root,
    path: PathBuf,
}

impl ChangedFile<'_> {
    fn open(&self) -> io::Result<File> {
        self.root.file(&self.path, OFlags::RDONLY)
    }

    fn is_log(&self) -> bool {
        is_log(&self.path, self.open())
    }
}

/// What to look for.
pub(super) struct Survey<'a> {
    /// The start of the load.
    pub since: SystemTime,
    /// The marks of the drill's values, if the client can write them.
    pub marks: Option<&'a Marks>,
    /// The devices of the disks of all nodes.
    pub devices: Vec<u64>,
}

impl Survey<'_> {
    /// Finds out whether a node has written data to its disks, and which files elsewhere may have its data.
    /// `written`: files on other file systems that the node was seen to write.
    pub fn run(
        &self,
        disks: &[&Disk],
        members: &[Member],
        written: Vec<(PathBuf, File)>,
    ) -> Result<DiskFact, DriveError> {
        let roots = disks.iter().map(|disk| disk.root()).collect::<Result<Vec<_>, _>>()?;
        let mut changed = vec![];
        for (disk, root) in disks.iter().zip(&roots) {
            for path in root.changed_since(&disk.before_load).into_keys() {
                changed.push(ChangedFile { root, path });
            }
        }
        let has_written = changed
            .iter()
            .any(|file| !file.is_log() || self.may_be_journal(&file.path, file.open()));
        // This reads whole files, and is needed only if the node also writes elsewhere.
        let disks_have_values = LazyCell::new(|| {
            changed.iter().any(|file| !file.is_log() && self.is_marked(file.open()))
        });

        // The names of the files that the node may have written, each with a link that opens it.
        let mut links: BTreeMap<PathBuf, PathBuf> =
            members.iter().flat_map(writable_files).collect();
        for (name, file) in &written {
            links.insert(name.clone(), format!("/proc/self/fd/{}", file.as_raw_fd()).into());
        }
        let elsewhere = links
            .iter()
            .filter(|(name, link)| self.may_have_data(name, link, || *disks_have_values))
            .map(|(name, _)| name.display().to_string())
            .take(LISTED_MAX)
            .collect();
        Ok(DiskFact::Usage { has_written, elsewhere })
    }

    /// Whether a file has values of the drill. False if the client cannot write marks.
    fn is_marked(&self, file: io::Result<File>) -> bool {
        self.marks.is_some_and(|marks| has_marks(marks, file))
    }

    /// Whether a log may be a journal in text, which looks like a log of events.
    fn may_be_journal(&self, name: &Path, file: io::Result<File>) -> bool {
        !names_events(name) && self.marks.is_none_or(|marks| has_marks(marks, file))
    }

    /// Whether a file is outside of the disks, and may have data of the node. `disks_have_values` returns whether the
    /// drill's values were found on the disks.
    fn may_have_data(
        &self,
        name: &Path,
        link: &Path,
        disks_have_values: impl FnOnce() -> bool,
    ) -> bool {
        let Some(is_changed) = self.is_changed(name, link) else { return false };
        let is_text_log = is_log(name, File::open(link));
        let is_data_on_disks = disks_have_values();
        if is_text_log && (is_data_on_disks || names_events(name)) {
            return false;
        }
        if !is_text_log && !is_data_on_disks && is_changed {
            return true;
        }
        self.is_marked(File::open(link))
    }

    /// Whether the time of a file's last change is that of the load. Writes to a mapping may leave it as it is. `None`:
    /// the file is on a disk, or cannot be lasting data.
    fn is_changed(&self, name: &Path, link: &Path) -> Option<bool> {
        let found = status(link)?;
        let changed_at = Duration::new(found.stx_mtime.tv_sec as u64, found.stx_mtime.tv_nsec);
        let is_memory = name.starts_with("/proc")
            || name.starts_with("/sys")
            || name.parent() == Some(Path::new("/dev/shm"))
            // The counters of a JVM.
            || name.to_string_lossy().contains("/hsperfdata_");
        let is_data = is_regular(link)
            && found.stx_nlink > 0
            && found.stx_size > 0
            && !self.devices.contains(&device_of(link)?);
        (is_data && !is_memory)
            .then(|| SystemTime::UNIX_EPOCH.checked_add(changed_at) > Some(self.since))
    }
}

/// Whether the name of a log says that it is no journal.
fn names_events(path: &Path) -> bool {
    let path = path.to_string_lossy().to_lowercase();
    let name = path.rsplit('/').next().unwrap_or_default();
    path.starts_with("/var/log/") || EVENT_WORDS.iter().any(|word| name.contains(word))
}

fn status(path: &Path) -> Option<Statx> {
    // With this flag, FUSE answers from its cache.
    statx(CWD, path, AtFlags::STATX_DONT_SYNC, StatxFlags::BASIC_STATS | StatxFlags::BTIME).ok()
}

pub(super) fn device_of(path: &Path) -> Option<u64> {
    status(path).map(|found| makedev(found.stx_dev_major, found.stx_dev_minor))
}

pub(super) fn created_at(path: &Path) -> Option<SystemTime> {
    let born = status(path)?.stx_btime;
    if !is_regular(path) {
        return None;
    }
    SystemTime::UNIX_EPOCH.checked_add(Duration::new(born.tv_sec as u64, born.tv_nsec))
}

pub(super) fn is_regular(path: &Path) -> bool {
    status(path).is_some_and(|found| FileType::from_raw_mode(found.stx_mode.into()).is_file())
}

/// The files that a process has opened or mapped for writing, each with a link to it. Its output does not count.
fn writable_files(member: &Member) -> Vec<(PathBuf, PathBuf)> {
    let pid = member.pid.as_raw_nonzero().get();
    let entries = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let opened = entries.filter_map(|entry| {
        let number = entry.file_name().to_str()?.parse().ok()?;
        (number > 2 && is_open_for_writing(pid, number)).then(|| entry.path())
    });
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default();
    let mapped = maps.lines().filter_map(|line| {
        let (range, _) = line.split_once(" rw-s ")?;
        Some(PathBuf::from(format!("/proc/{pid}/map_files/{range}")))
    });
    opened.chain(mapped).filter_map(|link| Some((fs::read_link(&link).ok()?, link))).collect()
}
