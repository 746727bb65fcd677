//! Changes one place in one file. The seed chooses among all bytes that are not zero, because databases allocate their
//! files in advance, and a change in unused space would show nothing. It prefers the bytes that the load has
//! written, because no check knows the earlier ones.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use glob::{MatchOptions, Pattern};
use rustix::fs::OFlags;

use super::disk::Disk;
use super::files::{Entry, Root, read_chunk};
use super::protocol::DamageOrder;
use super::usage::has_marks;
use crate::error::DriveError;
use crate::plaintext::log_files::is_log;
use firedrill_record::history::disks::{DamageKind, DiskFact};

/// The size of a block.
const BLOCK: u64 = 4096;
/// How many files an error lists.
const LISTED_MAX: usize = 5;
/// Parts of the paths of logs whose content is also in other files.
const REDO_LOGS: [&str; 9] = [
    "pg_wal/",
    "pg_xlog/",
    "ib_logfile",
    "ibdata",
    "innodb_redo",
    ".dblwr",
    "undo",
    "binlog.",
    "-bin.",
];

/// A file that can be damaged.
#[derive(Clone)]
struct Candidate<'a> {
    root: &'a Root,
    path: PathBuf,
    /// Its path for the node.
    name: PathBuf,
    length: u64,
    /// Where the data of the load starts. `None`: the load has not changed the file.
    new_from: Option<u64>,
}

impl Candidate<'_> {
    fn open(&self) -> io::Result<File> {
        self.root.file(&self.path, OFlags::RDWR)
    }

    /// A pattern without `/` matches in all folders.
    fn matches(&self, pattern: &Pattern) -> bool {
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let file_name = Path::new(self.path.file_name().unwrap_or_default());
        [&self.path, &self.name, file_name].iter().any(|p| pattern.matches_path_with(p, options))
    }

    /// The offset of each chunk, with its number of used bytes.
    fn chunks(&self) -> io::Result<Vec<(u64, u64)>> {
        let mut file = self.open()?;
        let mut offset = self.new_from.unwrap_or(0);
        let mut all = vec![];
        rustix::fs::seek(&file, rustix::fs::SeekFrom::Start(offset))?;
        while let chunk @ [_, ..] = &read_chunk(&mut file)?[..] {
            all.push((offset, (chunk.len() - memchr::memchr_iter(0, chunk).count()) as u64));
            offset += chunk.len() as u64;
        }
        Ok(all)
    }
}

/// Damages a file on one of these disks.
pub(super) fn damage(disks: &[&Disk], order: &DamageOrder) -> Result<DiskFact, DriveError> {
    let roots = disks.iter().map(|disk| disk.root()).collect::<Result<Vec<_>, _>>()?;
    let mut all = vec![];
    for (disk, root) in disks.iter().zip(&roots) {
        all.extend(candidates(disk, root));
    }
    let selected = select(&all, order)?;

    let mut chunks = vec![];
    for file in &selected {
        chunks.extend(file.chunks()?.into_iter().map(|(offset, used)| (file, offset, used)));
    }
    let total: u64 = chunks.iter().map(|(.., used)| used).sum();
    // The lowest three bits of the seed choose the bit to flip. The others choose one of the used bytes.
    let mut position = (order.seed >> 3).checked_rem(total).unwrap_or_default();
    for (file, offset, used) in chunks {
        if position < used {
            return change(file, offset, position as usize, order);
        }
        position -= used;
    }
    Err(nothing_to_damage(all, order))
}

/// The files of a disk that are not empty and have no other name.
fn candidates<'a>(disk: &Disk, root: &'a Root) -> Vec<Candidate<'a>> {
    let mut all = vec![];
    for (path, file) in root.list() {
        if !file.has_one_link || file.length == 0 {
            continue;
        }
        let new_from = start_of_new_data(disk, root, &path, &file);
        let name = Path::new(&disk.folder.name).join(&path);
        all.push(Candidate { root, name, path, length: file.length, new_from });
    }
    all
}

/// Where the data of the load starts in a file: after the earlier data if the file has grown, otherwise at 0. `None`:
/// the load has not changed the file.
fn start_of_new_data(disk: &Disk, root: &Root, path: &Path, file: &Entry) -> Option<u64> {
    let Some(before) = disk.before_load.get(path) else { return Some(0) };
    if !before.is_same_file(file) {
        return Some(0);
    }
    if before == file {
        return None;
    }
    if let Some(&used_before) = disk.used_before_load.get(path)
        && root.used_length(path).is_ok_and(|used| used > used_before)
    {
        return Some(used_before);
    }
    Some(0)
}

/// The error for an order that selects no used byte. If the order has a pattern, the error lists the largest files.
fn nothing_to_damage(mut all: Vec<Candidate>, order: &DamageOrder) -> DriveError {
    all.sort_by_key(|file| std::cmp::Reverse(file.length));
    let largest: Vec<_> =
        all.iter().take(LISTED_MAX).map(|file| file.name.display().to_string()).collect();
    match order.files.clone() {
        Some(pattern) if !largest.is_empty() => DriveError::NoMatch { pattern, largest },
        _ => DriveError::NoFiles,
    }
}

fn select<'a>(
    all: &[Candidate<'a>],
    order: &DamageOrder,
) -> Result<Vec<Candidate<'a>>, DriveError> {
    // Keeps the files with a property, if there are any.
    let prefer = |files: Vec<Candidate<'a>>, test: &dyn Fn(&Candidate) -> bool| {
        let (preferred, others): (Vec<_>, _) = files.into_iter().partition(test);
        if preferred.is_empty() { others } else { preferred }
    };
    let is_new = |file: &Candidate| file.new_from.is_some();
    if let Some(files) = &order.files {
        let pattern = Pattern::new(files.trim_start_matches("{data}/").trim_start_matches("./"))?;
        return Ok(prefer(
            all.iter().filter(|file| file.matches(&pattern)).cloned().collect(),
            &is_new,
        ));
    }
    // A log of events can have the marks, too, and a journal can look like such a log.
    let data = prefer(prefer(all.to_vec(), &is_new), &|file| !is_log(&file.path, file.open()));
    let marked = prefer(data, &|file| has_marks(&order.marks, file.open()));
    // After a graceful stop, a database may never read its redo log again.
    Ok(prefer(marked, &|file| {
        !REDO_LOGS.iter().any(|name| file.path.to_string_lossy().contains(name))
    }))
}

/// Changes the used byte with this `index` in the chunk at `start`.
fn change(
    candidate: &Candidate,
    start: u64,
    index: usize,
    order: &DamageOrder,
) -> Result<DiskFact, DriveError> {
    let mut file = candidate.open()?;
    let name = candidate.name.display().to_string();
    rustix::fs::seek(&file, rustix::fs::SeekFrom::Start(start))?;
    let mut used = (start..).zip(read_chunk(&mut file)?).filter(|(_, byte)| *byte != 0);
    let (place, byte) = used.nth(index).ok_or(DriveError::NoFiles)?;
    let length = candidate.length;
    let how = order.how;
    let offset = if how == DamageKind::Zero { place - place % BLOCK } else { place };
    match how {
        DamageKind::Truncate => file.set_len(offset)?,
        DamageKind::Zero => {
            file.write_all_at(&vec![0; BLOCK.min(length - offset) as usize], offset)?
        }
        _ => file.write_all_at(&[byte ^ (1 << (order.seed % 8))], offset)?,
    }
    file.sync_all()?;
    let mut found = [0];
    if candidate.open()?.read_at(&mut found, place)? == 1 && found == [byte] {
        return Err(DriveError::Unchanged(name));
    }
    Ok(DiskFact::Damaged { file: name, length, offset, how })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::disks::protocol::Folder;
    use crate::plaintext::Marks;
    use firedrill_core::condition::Drive;

    fn attach(folder: &Path) -> Disk {
        let faults = Drive { is_damaged: true, ..Drive::default() };
        let folder = Folder { node: "n".into(), name: "/data".into(), path: folder.into(), faults };
        Disk::attach(folder, Default::default()).unwrap()
    }

    fn run_on(
        disk: &Disk,
        files: Option<&str>,
        how: DamageKind,
        seed: u64,
    ) -> Result<String, String> {
        let files = files.map(String::from);
        let marks = Marks::new("fd0123456789".into());
        match damage(&[disk], &DamageOrder { files, marks, how, seed }) {
            Ok(DiskFact::Damaged { file, offset, .. }) => Ok(format!("{file} {offset}")),
            other => Err(other.unwrap_err().to_string()),
        }
    }

    fn run(
        folder: &Path,
        files: Option<&str>,
        how: DamageKind,
        seed: u64,
    ) -> Result<String, String> {
        run_on(&attach(folder), files, how, seed)
    }

    #[test]
    fn data_of_the_load_comes_before_earlier_data_and_logs() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name, text| fs::write(folder.path().join(name), text).unwrap();
        write("a", "fd0123456789");
        write("journal", "old\0\0\0");
        let mut disk = attach(folder.path());
        disk.sync().unwrap();
        write("access.log", "fd0123456789");
        write("journal", "oldnew\0");
        assert_eq!(run_on(&disk, None, DamageKind::Flip, 0).as_deref(), Ok("/data/journal 3"));
        write("ib_logfile0", "fd0123456789");
        write("table", "fd0123456789");
        assert_eq!(run_on(&disk, None, DamageKind::Flip, 0).as_deref(), Ok("/data/table 0"));
    }

    #[test]
    fn only_used_bytes_change() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.blk");
        let content = [vec![0; 70_000], b"abc".to_vec(), vec![0; 9_000]].concat();
        let changed = |how, seed| {
            fs::write(&path, &content).unwrap();
            (run(folder.path(), None, how, seed).unwrap(), fs::read(&path).unwrap())
        };
        let (place, bytes) = changed(DamageKind::Flip, 8 + 1);
        assert_eq!((place.as_str(), &bytes[70_000..70_003]), ("/data/a.blk 70001", &b"a`c"[..]));
        assert_eq!(changed(DamageKind::Truncate, 16).1, content[..70_002]);
        let zeroed = ("/data/a.blk 69632".into(), vec![0; content.len()]);
        assert_eq!(changed(DamageKind::Zero, 0), zeroed);
    }

    #[test]
    fn files_are_selected_by_pattern_or_by_the_marks() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("b")).unwrap();
        for (name, text) in [("a", "other"), ("a.log", "fd0123456789"), ("b/1.blk", "fd0123456789")]
        {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let patterns = ["**/*.blk", "*.blk", "b/*", "/data/b/1.*", "{data}/b/**", "./b/1.blk"];
        for files in [None].into_iter().chain(patterns.map(Some)) {
            let place = run(folder.path(), files, DamageKind::Flip, 0);
            assert_eq!(place.as_deref(), Ok("/data/b/1.blk 0"), "{files:?}");
        }
        let error = run(folder.path(), Some("*.wal"), DamageKind::Flip, 0).unwrap_err();
        assert!(error.ends_with("the largest are /data/a.log, /data/b/1.blk, /data/a"), "{error}");
    }

    #[test]
    fn links_are_not_followed() {
        let [data, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let file = other.path().join("file");
        fs::write(&file, "text").unwrap();
        std::os::unix::fs::symlink(&file, data.path().join("file")).unwrap();
        std::os::unix::fs::symlink(other.path(), data.path().join("folder")).unwrap();
        fs::hard_link(&file, data.path().join("hard")).unwrap();
        let error = run(data.path(), Some("**"), DamageKind::Zero, 0).unwrap_err();
        assert_eq!(error, "it has no file with data");
        assert_eq!(fs::read(file).unwrap(), b"text");
    }
}
