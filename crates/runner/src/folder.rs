//! The folder of a run. `docs/report.md` lists its files.

use std::fs;
use std::io::Write;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::optional_file::{read_json, read_or_warn};
use crate::{baseline, operator};
use firedrill_core::secret::{files, scrub};
use firedrill_core::shared_copy::EarlierDrill;
use firedrill_platform::provider::{Prepared, RunPaths};
use firedrill_report::{Origin, RunReport, json};

/// The copy of the scenario.
pub const SCENARIO_FILE: &str = "scenario.yaml";
/// The configuration file in the current folder, and its copy in the run's folder.
pub const CONFIG_FILE: &str = "firedrill.yaml";
/// The overrides of the scenario's values.
pub const OVERRIDES_FILE: &str = "overrides.json";
/// The result of the run.
pub const JSON_FILE: &str = "report.json";
pub(crate) const PLAN_FILE: &str = "plan.json";
const ORIGIN_FILE: &str = "origin.json";
/// The time in the name of a run.
const STAMP: &str = "%Y%m%d-%H%M%S";
/// How many symbolic links in a row are followed, as in Linux.
const LINKS_MAX: usize = 40;

/// The contents of [`ORIGIN_FILE`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct OriginFile {
    #[serde(flatten)]
    pub origin: Origin,
    /// The environment that the copy of the scenario already includes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// See [`RunReport::source_folder`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_folder: Option<String>,
    /// Whether that copy is generated, so that its lines are not those of the user's file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_merged: bool,
    /// Whether the run is a trial of `explore`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_trial: bool,
    /// Whether the drill knew default checks, and waited for their evidence. Runs up to 0.1.5 did not.
    #[serde(default)]
    pub has_defaults: bool,
    /// See [`RunReport::earlier_on_copy`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_on_copy: Vec<EarlierDrill>,
}

impl OriginFile {
    /// Reads that of the run in this folder. Empty if it has none.
    pub fn read(folder: &Path) -> OriginFile {
        read_or_warn(&folder.join(ORIGIN_FILE))
    }
}

/// Creates a run's folder in the existing `out`, and writes the scenario, the overrides and the plan to it.
pub(crate) fn create(
    prepared: &Prepared,
    source_folder: Option<String>,
    out: &Path,
    binary: &Path,
) -> Result<RunPaths, Error> {
    let stamp = jiff::Timestamp::now().strftime(STAMP);
    let name = firedrill_scenario::ascii_name(&prepared.scenario.name);
    let run = format!("{name}-{stamp}-{:04x}", rand::random::<u16>());
    let folder = out.join(&run);
    files::create_folder(&folder).map_err(Error::write(&folder))?;
    let folder = fs::canonicalize(&folder).map_err(Error::write(&folder))?;
    let write = |name: &str, text: &str| {
        let path = folder.join(name);
        files::write(&path, scrub(text).as_bytes()).map_err(Error::write(&path))
    };
    let not_json = |source| Error::Serialize { run: run.clone(), source };
    write(SCENARIO_FILE, &prepared.source)?;
    if let Some(config) = prepared.scenario.sources.config() {
        write(CONFIG_FILE, &config.text)?;
    }
    write(OVERRIDES_FILE, &serde_json::to_string_pretty(&prepared.set).map_err(not_json)?)?;
    let origin = OriginFile {
        origin: operator::origin(prepared),
        environment: prepared.scenario.environment.clone(),
        source_folder,
        is_merged: prepared.scenario.sources.is_merged(),
        is_trial: prepared.is_trial,
        has_defaults: true,
        earlier_on_copy: prepared.copy.iter().flat_map(|copy| copy.earlier.clone()).collect(),
    };
    write(ORIGIN_FILE, &serde_json::to_string_pretty(&origin).map_err(not_json)?)?;
    let baselines = baseline::copies(&prepared.scenario);
    if !baselines.is_empty() {
        // Not redacted, because a short secret could match a number.
        let path = folder.join(baseline::FILE);
        let text = serde_json::to_string(&baselines);
        files::write(&path, text.map_err(not_json)?).map_err(Error::write(&path))?;
    }
    write(PLAN_FILE, &serde_json::to_string_pretty(&prepared.plan).map_err(not_json)?)?;
    let data = data_of(&run);
    Ok(RunPaths { run, folder, data, binary: binary.to_path_buf() })
}

/// Creates a folder of runs, unless it exists. A new one is ignored by Git, because runs have the system's answers and
/// logs.
pub fn create_out(out: &Path) -> Result<(), Error> {
    if out.is_dir() {
        return Ok(());
    }
    let ignore = || fs::write(out.join(".gitignore"), "# Created by firedrill.\n*\n");
    fs::create_dir_all(out).and_then(|()| ignore()).map_err(Error::write(out))
}

/// The temporary folder of a run, for the data of its nodes.
pub(crate) fn data_of(run: &str) -> PathBuf {
    std::env::temp_dir().join(format!("firedrill-{run}"))
}

/// The result in a run's folder, if it has an intact one.
pub fn stored(folder: &Path) -> Option<RunReport> {
    let document =
        serde_json::from_slice::<json::Document>(&fs::read(folder.join(JSON_FILE)).ok()?);
    document.ok()?.runs.pop()
}

/// The overrides of the run in this folder.
pub(crate) fn overrides(folder: &Path) -> Result<Vec<(String, String)>, String> {
    read_json(&folder.join(OVERRIDES_FILE))
}

/// Who ran the drill in this folder. Earlier releases have only the machine, in the journal.
pub(crate) fn origin(folder: &Path) -> Option<Origin> {
    let stored: Option<Origin> = read_or_warn(&folder.join(ORIGIN_FILE));
    let host = || crate::journal::find(folder).ok()?.host;
    stored.or_else(|| Some(Origin { host: host()?, ..Origin::default() }))
}

/// The time in the name of a run.
pub(crate) fn started_at(run: &str) -> Option<jiff::Timestamp> {
    let [_, time, day] = run.rsplit('-').take(3).collect::<Vec<_>>()[..] else { return None };
    let time = jiff::civil::DateTime::strptime(STAMP, format!("{day}-{time}")).ok()?;
    jiff::tz::Offset::UTC.to_timestamp(time).ok()
}

/// The path of an existing file as seen from the file `from`, whose folder may not exist yet.
pub fn relative(file: &Path, from: &Path) -> Option<PathBuf> {
    let from = std::path::absolute(from).ok()?;
    let folder = resolve(from.parent()?);
    let file = file.canonicalize().ok()?;
    let shared = file.components().zip(folder.components()).take_while(|(a, b)| a == b).count();
    let up = folder.components().skip(shared).map(|_| Component::ParentDir);
    Some(up.chain(file.components().skip(shared)).collect())
}

/// The canonical path that a folder has, or will have once it is created.
fn resolve(folder: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in folder.components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
            resolved = resolved.canonicalize().unwrap_or(resolved);
        }
    }
    resolved
}

/// Replaces a file atomically, so that a reader never sees a partial one. Creates its folder. Follows symbolic links,
/// and refuses to replace a device, a pipe, a scenario or a record.
pub fn replace_file(path: &Path, text: &str) -> Result<(), Error> {
    let mut file = path.to_path_buf();
    for _ in 0..LINKS_MAX {
        let Ok(target) = fs::read_link(&file) else { break };
        file = file.with_file_name(target);
        // `/dev/stdout` leads there. Replacing its file would lose the other output.
        if file.starts_with("/proc") {
            return Err(Error::NotRegular(path.to_path_buf()));
        }
    }
    if file == Path::new("/dev/null") {
        return Ok(());
    }
    if fs::symlink_metadata(&file).is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        return Err(Error::NotRegular(path.to_path_buf()));
    }
    // After `--json a.yaml b.yaml`, the user has forgotten the report's name.
    if file.is_file() && file.extension().is_some_and(|suffix| suffix == "yaml" || suffix == "yml")
    {
        return Err(Error::ReplacesYaml(path.to_path_buf()));
    }
    if file.is_file() && file.to_string_lossy().trim_end_matches(".zst").ends_with(".jsonl") {
        return Err(Error::ReplacesRecord(path.to_path_buf()));
    }
    let mut partial = file.as_os_str().to_owned();
    partial.push(".partial");
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    let _ = fs::remove_file(&partial); // it may be a link to another file
    let written = folder
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::File::create_new(&partial)?.write_all(text.as_bytes()))
        .and_then(|()| fs::rename(&partial, &file));
    written.inspect_err(|_| drop(fs::remove_file(&partial))).map_err(Error::write(path))
}

/// Replaces a file atomically with one that only its owner can read.
pub fn replace(folder: &Path, name: &str, text: &str) -> Result<(), Error> {
    let partial = folder.join(format!(".{name}.{:08x}", rand::random::<u32>()));
    let written =
        files::write(&partial, text).and_then(|()| fs::rename(&partial, folder.join(name)));
    written
        .inspect_err(|_| drop(fs::remove_file(&partial)))
        .map_err(Error::write(&folder.join(name)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileTypeExt, symlink};
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn links_are_followed_and_special_files_stay() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        symlink("reports/target", path("link")).unwrap();
        for text in ["first", "second"] {
            replace_file(&path("link"), text).unwrap();
            assert_eq!(fs::read_to_string(path("reports/target")).unwrap(), text);
        }
        assert!(path("link").is_symlink());
        let _socket = UnixListener::bind(path("socket")).unwrap();
        symlink("loop", path("loop")).unwrap();
        for name in ["socket", "loop"] {
            assert!(matches!(replace_file(&path(name), "x"), Err(Error::NotRegular(_))), "{name}");
        }
        assert!(path("socket").metadata().unwrap().file_type().is_socket());
    }

    #[test]
    fn link_from_a_new_folder_leads_to_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir_all(path("job/reports")).unwrap();
        fs::write(path("job/reports/r.html"), "").unwrap();
        symlink("job/reports", path("link")).unwrap();
        let link = |from| relative(&path("job/reports/r.html"), &path(from)).unwrap();
        assert_eq!(link("job/../public/h.html"), Path::new("../job/reports/r.html"));
        assert_eq!(link("link/new/h.html"), Path::new("../r.html"));
    }

    #[test]
    fn other_files_are_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("s.yaml"), "name: s").unwrap();
        assert!(matches!(replace_file(&path("s.yaml"), "x"), Err(Error::ReplacesYaml(_))));
        let record = path("history.jsonl.zst");
        fs::write(&record, "").unwrap();
        assert!(matches!(replace_file(&record, "x"), Err(Error::ReplacesRecord(_))));
        symlink("s.yaml", path("report.partial")).unwrap();
        replace_file(&path("report"), "x").unwrap();
        assert_eq!(fs::read_to_string(path("s.yaml")).unwrap(), "name: s");
        fs::create_dir(path("folder")).unwrap();
        assert!(replace_file(&path("folder"), "x").is_err() && !path("folder.partial").exists());
    }
}
