//! Finds the scenario files in folders.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::scenario_file::{Overrides, read_outline, read_text};
use crate::{config, runs};
use firedrill_scenario::extended_file;

/// Marks the folder of a search of `explore`.
const EXPLORATION_FILE: &str = "exploration.json";

/// Expands folders into the scenario files in them: all `*.yaml` and `*.yml` except hidden files, Compose files, the
/// configuration file and bases, sorted by name, without subfolders. Files are returned unchanged.
pub fn scenario_files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Error> {
    find_scenarios(paths, false)
}

/// Like [`scenario_files`]. With `recursive`, a folder's own files are followed by the scenarios in its subfolders.
pub fn find_scenarios(paths: &[PathBuf], recursive: bool) -> Result<Vec<PathBuf>, Error> {
    let bases = bases(paths);
    let mut files = vec![];
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let mut found = entries(path)?;
        found.retain(|path| is_candidate(path));
        if recursive {
            let mut nested = vec![];
            search_subfolders(path, &mut BTreeSet::from([real_path(path)]), &mut nested)?;
            found.append(&mut nested);
        }
        found.retain(|file| !bases.contains(&real_path(file)));
        if found.is_empty() {
            return Err(Error::NoScenarios(path.clone()));
        }
        files.append(&mut found);
    }
    Ok(files)
}

/// The subfolders with scenarios that [`scenario_files`] leaves out, sorted by name.
pub fn skipped_subfolders(paths: &[PathBuf]) -> Vec<PathBuf> {
    let mut nested = vec![];
    let named: BTreeSet<_> = paths.iter().map(|path| real_path(path)).collect();
    for path in paths.iter().filter(|path| path.is_dir()) {
        // A subfolder that cannot be read does not affect the scenarios that run.
        let _ = search_subfolders(path, &mut BTreeSet::from([real_path(path)]), &mut nested);
    }
    let bases = bases(paths);
    nested.retain(|file| !named.contains(&real_path(file)) && !bases.contains(&real_path(file)));
    let folders = nested.iter().filter_map(|file| file.parent());
    let folders = folders.filter(|folder| !named.contains(&real_path(folder)));
    folders.map(PathBuf::from).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The real paths of the files that are no drills, because they neither have nor inherit faults or tests, and a
/// scenario in these paths or their subfolders extends them.
fn bases(paths: &[PathBuf]) -> BTreeSet<PathBuf> {
    // Errors are ignored here, and reported for the files that run.
    let mut pending = vec![];
    for path in paths {
        if path.is_dir() {
            pending.extend(entries(path).into_iter().flatten().filter(|file| is_candidate(file)));
            let _ = search_subfolders(path, &mut BTreeSet::from([real_path(path)]), &mut pending);
        } else if path.is_file() {
            pending.push(path.clone());
        }
    }
    let mut extended = BTreeSet::new();
    while let Some(file) = pending.pop() {
        let Some(base) = read_text(&file).ok().and_then(|text| extended_file(&text)) else {
            continue;
        };
        let base = file.with_file_name(base);
        // A file that extends itself must run, so that its error is reported.
        let is_other = real_path(&base) != real_path(&file);
        if base.is_file() && is_other && extended.insert(real_path(&base)) {
            pending.push(base);
        }
    }
    extended.retain(|file| {
        read_text(file).is_ok() && !read_outline(file, &Overrides::default()).is_drill
    });
    extended
}

/// Appends the scenarios of all subfolders, and continues after an error. `visited` ends cycles of symbolic links.
fn search_subfolders(
    folder: &Path,
    visited: &mut BTreeSet<PathBuf>,
    found: &mut Vec<PathBuf>,
) -> Result<(), Error> {
    let mut result = Ok(());
    for subfolder in entries(folder)?.iter().filter(|path| is_searched(path)) {
        if visited.insert(real_path(subfolder)) {
            // Subfolders often hold manifests and other YAML that the scenarios use.
            let files = entries(subfolder).into_iter().flatten();
            found.extend(
                files.filter(|path| is_candidate(path) && config::resembles_scenario(path)),
            );
            result = result.and(search_subfolders(subfolder, visited, found));
        }
    }
    result
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries =
        fs::read_dir(folder).map_err(|source| Error::ReadFolder { path: folder.into(), source })?;
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    Ok(paths)
}

fn real_path(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.into())
}

/// Whether a search for scenarios or results enters this path. The folders of runs and searches have copies of both.
pub fn is_searched(path: &Path) -> bool {
    path.is_dir()
        && !is_hidden(path)
        && !runs::is_run(path)
        && !path.join(EXPLORATION_FILE).is_file()
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

fn is_candidate(path: &Path) -> bool {
    let is_yaml = path
        .extension()
        .is_some_and(|e| e.eq_ignore_ascii_case("yaml") || e.eq_ignore_ascii_case("yml"));
    // A link that leads nowhere is kept, so that its error is reported.
    let is_file = path.is_file() || !path.exists();
    is_yaml && is_file && !is_hidden(path) && !is_compose_file(path) && !config::is_config(path)
}

/// Recognises a Compose file by its name, as Compose does: `compose.yaml`, `docker-compose.yml`,
/// `compose-synchronous.yaml`. Such files are often in the same folder as the scenarios that use them. A scenario may
/// have such a name too.
fn is_compose_file(path: &Path) -> bool {
    let stem = path.file_stem().map(|stem| stem.to_string_lossy()).unwrap_or_default();
    let stem = stem.strip_prefix("docker-").unwrap_or(&stem);
    let rest = stem.strip_prefix("compose");
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.']))
        && !config::resembles_scenario(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenario_may_have_the_name_of_a_compose_file() {
        let root = tempfile::tempdir().unwrap();
        let scenario = root.path().join("compose-restart.yaml");
        fs::write(&scenario, "extends: base.yaml\n").unwrap();
        let services = "name: shop\nservices:\n  db:\n    extends: other\n";
        fs::write(root.path().join("compose-ci.yaml"), services).unwrap();
        assert_eq!(scenario_files(&[root.path().into()]).unwrap(), [scenario]);
    }

    #[test]
    fn subfolders_are_named_or_searched() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let scenario = "{name: s, target: {local: {}}}";
        for (name, text) in [
            ("top.yaml", scenario),
            ("._top.yaml", scenario),
            ("db/a.yaml", scenario),
            ("db/deep/broken.yml", "name: [\nfaults:\n"),
            ("manifests/web.yaml", "kind: Service\n"),
            (".git/s.yaml", scenario),
            ("reports/run/scenario.yaml", scenario),
            ("reports/run/plan.json", ""),
            ("reports/run/overrides.json", ""),
            ("reports/search/exploration.json", ""),
            ("reports/search/s.yaml", scenario),
        ] {
            fs::create_dir_all(path(name).parent().unwrap()).unwrap();
            fs::write(path(name), text).unwrap();
        }
        std::os::unix::fs::symlink(root.path(), path("db/loop")).unwrap();
        let paths = [root.path().to_path_buf(), path("db")];
        assert_eq!(scenario_files(&paths[..1]).unwrap(), [path("top.yaml")]);
        assert_eq!(skipped_subfolders(&paths[..1]), ["db", "db/deep"].map(path));
        let all = ["top.yaml", "db/a.yaml", "db/deep/broken.yml"].map(path);
        assert_eq!(find_scenarios(&paths[..1], true).unwrap(), all);
        fs::remove_file(path("db/loop")).unwrap();
        assert_eq!(skipped_subfolders(&paths), [path("db/deep")]);
    }
}
