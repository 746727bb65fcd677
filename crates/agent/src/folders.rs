//! Destroys the data in a folder, and proves that it is gone.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::disks::mounts;
use crate::plaintext::{Marks, Scan, leaves_folder};
use firedrill_host::tree;

/// Fails if something else than a disk of firedrill is mounted at this path.
pub fn refuse_mount(path: &Path) -> io::Result<()> {
    if tree::is_mount(path)? && !mounts::are_own(path) {
        Err(io::Error::other(format!(
            "{} is a mount, and firedrill destroys only data that this run created",
            path.display()
        )))
    } else {
        Ok(())
    }
}

/// Removes all that is in a folder, and describes the result. Removes nothing if it contains a mount or a link to
/// another folder, because the data there would remain.
fn empty(folder: &Path) -> io::Result<String> {
    let mut paths = vec![folder.to_path_buf()];
    let mut files = 0;
    let mut bytes = 0;
    while let Some(path) = paths.pop() {
        let found = fs::symlink_metadata(&path)?;
        if path != folder {
            refuse_mount(&path)?;
        }
        if found.is_dir() {
            paths.extend(fs::read_dir(&path)?.flatten().map(|entry| entry.path()));
        } else if path == folder || leaves_folder(&path, folder) {
            return Err(io::Error::other(format!(
                "{} is a link to a folder that this run did not create",
                path.display()
            )));
        } else {
            files += 1;
            bytes += found.len();
        }
    }
    tree::remove_contents(folder).map_err(io::Error::other)?;
    match fs::read_dir(folder)?.next().transpose()? {
        Some(entry) => Err(io::Error::other(format!("{} is still there", entry.path().display()))),
        None => Ok(format!("is empty; it had {files} files with {bytes} bytes")),
    }
}

/// The result of [`examine`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Examined {
    /// The search in the folders.
    pub scan: Scan,
    /// The proof that each was emptied, if it was.
    pub proofs: Vec<String>,
}

/// Searches named folders for the marks, and with `destroys`, empties them after that. Blocks.
pub fn examine(
    folders: &[(String, PathBuf)],
    marks: &Marks,
    destroys: bool,
) -> io::Result<Examined> {
    let mut all = Examined::default();
    for (name, folder) in folders {
        all.scan.search_folder(marks, name, folder);
        if destroys {
            all.proofs.push(format!("{name} {}", empty(folder)?));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_nothing_behind_a_link() {
        let data = tempfile::tempdir().unwrap();
        let other = tempfile::tempdir().unwrap();
        let link = data.path().join("link");
        let foreign = other.path().join("file");
        fs::write(&foreign, "text").unwrap();
        std::os::unix::fs::symlink(other.path(), &link).unwrap();
        assert!(empty(data.path()).is_err() && empty(&link).is_err());
        fs::remove_file(&link).unwrap();
        std::os::unix::fs::symlink(&foreign, &link).unwrap();
        assert!(empty(data.path()).unwrap().contains("1 files"));
        assert!(foreign.exists() && !link.exists());
    }
}
