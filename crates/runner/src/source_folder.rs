//! Names the folder of a scenario, so that results of different folders and projects stay apart, and those of a
//! checkout that has moved stay together.
//!
//! In a clone, the name is that of the repository, followed by the path in it: `team/shop/drills`. Elsewhere, it is the
//! absolute path that the folder had at its first run.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use crate::folder::{self, OriginFile};
use crate::optional_file::read_or_warn;
use crate::runs;
use firedrill_platform::provider::SCENARIO_IN_JOB;

/// In a folder of runs: the first path of each folder outside a clone, by its inode, and by its path from there.
const NAMES_FILE: &str = ".source-folders.json";

/// The name of the folder that has this scenario, for a run in `out`. `None`: the file does not show where it is from.
pub fn of(file: &Path, out: &Path) -> Option<String> {
    if file == Path::new(SCENARIO_IN_JOB) || !file.is_file() && !file.is_symlink() {
        return None;
    }
    let folder = std::path::absolute(file).ok()?.parent()?.canonicalize().ok()?;
    if runs::is_run(&folder) {
        return OriginFile::read(&folder).source_folder;
    }
    let mut names: BTreeMap<String, String> = read_or_warn(&out.join(NAMES_FILE));
    // This comes first, so that a history continues when its project gets a remote.
    let inode = inode(&folder);
    if let Some(name) = inode.as_ref().and_then(|inode| names.get(inode)) {
        return Some(name.clone());
    }
    if let Some(name) = name_in_clone(&folder) {
        return Some(name);
    }

    // A copy has other inodes, but the same path from the runs that were copied with it.
    let from_out = folder::relative(&folder, &out.join(NAMES_FILE))?.display().to_string();
    let name = names.entry(from_out).or_insert_with(|| folder.display().to_string()).clone();
    names.extend(inode.map(|inode| (inode, name.clone())));
    // Without the file, the name holds until the folder moves.
    let _ = folder::replace(out, NAMES_FILE, &serde_json::to_string(&names).ok()?);
    Some(name)
}

/// What a folder keeps when it moves. File systems use an inode again, so the time of its creation is a part of it.
fn inode(folder: &Path) -> Option<String> {
    let metadata = folder.metadata().ok()?;
    let created_at = metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(format!("inode {} of {}", metadata.ino(), created_at.as_nanos()))
}

/// The last two parts of the URL of the remote `origin`, which are the same with each protocol, and the path below.
fn name_in_clone(folder: &Path) -> Option<String> {
    let root = folder.ancestors().find(|above| above.join(".git").exists())?;
    let config = fs::read_to_string(root.join(".git/config")).ok()?;
    let (_, origin) = config.split_once("[remote \"origin\"]")?;
    let url = origin.lines().find_map(|line| line.trim().strip_prefix("url = "))?;
    let without_login = url.rsplit('@').next()?.trim_end_matches('/').trim_end_matches(".git");
    let parts: Vec<&str> =
        without_login.split(['/', ':']).filter(|part| !part.is_empty()).collect();
    let mut name = parts[parts.len().saturating_sub(2)..].join("/");
    for part in folder.strip_prefix(root).ok()? {
        name += &format!("/{}", part.display());
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a repository with `drills/a.yaml` and a folder of runs.
    fn create(root: &Path, config: &str) {
        for folder in [".git", "drills", "reports"] {
            fs::create_dir_all(root.join(folder)).unwrap();
        }
        fs::write(root.join(".git/config"), config).unwrap();
        fs::write(root.join("drills/a.yaml"), "").unwrap();
    }

    fn name(root: &Path) -> String {
        of(&root.join("drills/a.yaml"), &root.join("reports")).unwrap()
    }

    #[test]
    fn clones_have_the_name_of_their_remote() {
        let root = tempfile::tempdir().unwrap();
        for url in ["git@host:team/shop.git", "https://u:token@host/team/shop/", "/team/shop/.git"]
        {
            let other = "[submodule \"x\"]\n\turl = x\n";
            create(root.path(), &format!("{other}[remote \"origin\"]\n\turl = {url}\n"));
            assert_eq!(name(root.path()), "team/shop/drills", "{url}");
        }
    }

    #[test]
    fn other_folders_keep_their_first_path() {
        let folder = tempfile::tempdir().unwrap();
        let [shop, moved, copy] = ["shop", "moved", "copy"].map(|name| folder.path().join(name));
        create(&shop, "");
        let first = name(&shop);
        assert!(first.ends_with("/shop/drills"), "{first}");
        fs::rename(&shop, &moved).unwrap();
        assert_eq!(name(&moved), first);

        create(&copy, "");
        let other = of(&copy.join("drills/a.yaml"), &moved.join("reports")).unwrap();
        assert!(other.ends_with("/copy/drills"), "{other}");
        fs::rename(moved.join("reports"), copy.join("reports")).unwrap();
        fs::rename(copy.join("drills"), copy.join("old")).unwrap();
        create(&copy, "");
        assert_eq!(name(&copy), first);
        assert_eq!(of(&copy.join("missing.yaml"), &copy), None);
    }
}
