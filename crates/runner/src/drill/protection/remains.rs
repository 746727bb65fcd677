//! Searches the data and the backups for the elements that clients have erased.
//!
//! Each search also counts the other elements, because one that misses those would miss erased ones, too.
//! Clients store the elements as *labels*, texts that `firedrill_agent::plaintext` can tell apart in files.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use firedrill_agent::plaintext::{Label, Marks, Scan};
use firedrill_record::history::Time;
use firedrill_record::history::protection::{Observation, Place};

/// The paths of each content in the backup folder. A content is a file's inode, size and time of its last change.
pub(super) type Files = HashMap<(u64, u64, i64, i64), Vec<PathBuf>>;

pub(super) fn list(folder: PathBuf) -> Files {
    let mut paths = vec![folder];
    let mut files = Files::new();
    while let Some(path) = paths.pop() {
        if fs::symlink_metadata(&path).is_ok_and(|found| found.is_dir()) {
            paths.extend(
                fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path()),
            );
        } else if let Ok(found) = fs::metadata(&path) {
            let content = (found.ino(), found.len(), found.mtime(), found.mtime_nsec());
            files.entry(content).or_default().push(path);
        }
    }
    files
}

/// The files that a backup has written or linked. Those that it has only renamed are older backups. A folder in which
/// it has replaced most files is a mirror, and belongs to it as a whole.
fn new_files(before: &Files, after: Files, root: &Path) -> Vec<PathBuf> {
    let mut all = vec![];
    for (content, paths) in after {
        let old = before.get(&content).map_or(&[][..], Vec::as_slice);
        let is_added = paths.len() > old.len();
        all.extend(paths.into_iter().map(|path| (is_added && !old.contains(&path), path)));
    }
    let existed: HashSet<&PathBuf> = before.values().flatten().collect();
    let mut balances: HashMap<Option<&Path>, i64> = HashMap::new();
    for (is_new, path) in
        all.iter().filter(|(_, path)| existed.contains(path) && path.parent() != Some(root))
    {
        *balances.entry(path.parent()).or_default() += if *is_new { 1 } else { -1 };
    }
    let is_in_mirror =
        |path: &Path| balances.get(&path.parent()).is_some_and(|balance| *balance > 0);
    all.iter()
        .filter(|(is_new, path)| *is_new || is_in_mirror(path))
        .map(|(_, path)| path.clone())
        .collect()
}

/// Searches the files that a backup has added to a folder, which had the files `before`. Blocks.
pub(super) fn search_backup(folder: &Path, before: &Files, marks: &Marks) -> Scan {
    let mut scan = Scan::default();
    for path in new_files(before, list(folder.into()), folder) {
        let name = path.strip_prefix(folder).unwrap_or(&path).display().to_string();
        scan.search_file(marks, &name, &path);
    }
    scan
}

/// The result of a search that began at `from`. `removed`: the elements that a client has removed, or tried to.
pub(super) fn observation(
    place: Place,
    from: Time,
    scan: Scan,
    removed: &HashSet<Label>,
) -> Observation {
    let mut found = BTreeMap::new();
    let mut others = HashSet::new();
    for (file, labels) in &scan.labels {
        for label in labels {
            if removed.contains(label) {
                _ = found.entry(*label).or_insert(file);
            } else {
                _ = others.insert(label);
            }
        }
    }
    let removed =
        found.into_iter().map(|((key, element), file)| (key, element, file.clone())).collect();
    let others = others.len() as u64;
    let skipped: Vec<_> = scan.skipped.into_iter().collect();
    Observation::Remains { place, from, removed, others, skipped }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_backup_is_old_and_linked_one_is_new() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        ["a", "b"].iter().for_each(|name| fs::write(path(name), name).unwrap());
        let before = list(folder.path().into());
        fs::rename(path("a"), path("a.1")).unwrap();
        fs::write(path("a"), "new").unwrap();
        fs::hard_link(path("b"), path("c")).unwrap();
        let mut new = new_files(&before, list(folder.path().into()), folder.path());
        new.sort();
        assert_eq!(new, [path("a"), path("c")]);
    }
}
