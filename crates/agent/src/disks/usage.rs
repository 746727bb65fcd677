//! Finds out whether a node keeps its data on its disks. Otherwise a fault of these disks shows nothing.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{AtFlags, CWD, FileType, OFlags, Statx, StatxFlags, makedev, statx};

use super::disk::Disk;
use crate::error::DriveError;
use crate::plaintext::log_files::{is_log, is_open_for_writing};
use crate::plaintext::{Marks, Scan};
use crate::process::Member;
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
    /// `written`: files on other file systems that the node was seen to write.
    pub fn run(
        &self,
        disks: &[&Disk],
        members: &[Member],
        written: Vec<(PathBuf, File)>,
    ) -> Result<DiskFact, DriveError> {
        let roots = disks.iter().map(|disk| disk.root()).collect::<Result<Vec<_>, _>>()?;
        let changed = disks.iter().zip(&roots).flat_map(|(disk, root)| {
            root.changed_since(&disk.before_load).into_keys().map(move |path| (root, path))
        });
        let changed: Vec<_> = changed.into_iter().collect();
        let open = |index: usize| changed[index].0.file(&changed[index].1, OFlags::RDONLY);
        let is_marked = |file| self.marks.is_some_and(|marks| has_marks(marks, file));
        let is_text_log = |index: usize| is_log(&changed[index].1, open(index));
        let has_values = std::cell::LazyCell::new(|| {
            (0..changed.len()).any(|index| !is_text_log(index) && is_marked(open(index)))
        });
        // A journal in text looks like a log of events.
        let may_be_journal = |name: &Path, file| {
            !names_events(name) && self.marks.is_none_or(|marks| has_marks(marks, file))
        };
        let has_written = (0..changed.len())
            .any(|index| !is_text_log(index) || may_be_journal(&changed[index].1, open(index)));
        let link = |file: &File| PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        let seen = written.iter().map(|(name, file)| (name.clone(), link(file)));
        let others: BTreeMap<_, _> = members.iter().flat_map(writable_files).chain(seen).collect();
        let elsewhere = others.into_iter().filter(|(name, link)| {
            let Some(is_changed) = self.is_changed(name, link) else { return false };
            match (is_log(name, File::open(link)), *has_values) {
                (true, has_values) if has_values || names_events(name) => false,
                (false, false) if is_changed => true,
                _ => is_marked(File::open(link)),
            }
        });
        let elsewhere = elsewhere.map(|(name, _)| name.display().to_string());
        Ok(DiskFact::Usage { has_written, elsewhere: elsewhere.take(LISTED_MAX).collect() })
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
