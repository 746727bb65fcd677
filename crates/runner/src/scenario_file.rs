//! Reads the files of a scenario from the disk, without contacting its target.

use std::fs;
use std::path::{Path, PathBuf};

use crate::config;
use crate::error::InvalidScenario;
use firedrill_core::shared_copy::SharedCopy;
use firedrill_record::history::encoding;
use firedrill_scenario::{Files, Input, Outline, TargetKind};

/// Replacements for parts of a scenario.
#[derive(Debug, Clone, Default)]
pub struct Overrides {
    /// The target on which the nodes run.
    pub target: Option<TargetKind>,
    /// The entry of `environments` to apply.
    pub environment: Option<String>,
    /// The seed of the random choices.
    pub seed: Option<u64>,
    /// Paths in the scenario, each with its value in YAML.
    pub set: Vec<(String, String)>,
    /// The configuration file. `None`: `firedrill.yaml`, if it exists.
    pub config: Option<PathBuf>,
    /// The scenario's text, if it is not in a file.
    pub source: Option<String>,
    /// Whether the drill is only shown, so that the commands which `new` has left to fill in may be missing.
    pub is_preview: bool,
    /// See [`Prepared::copy`](crate::Prepared::copy).
    pub copy: Option<SharedCopy>,
}

/// The file system of this machine.
struct Disk;

impl Files for Disk {
    fn read(&self, path: &Path, bytes_max: usize) -> Result<String, String> {
        let file = fs::metadata(path).map_err(|error| error.to_string())?;
        // Reading a pipe would block.
        if !file.is_file() {
            return Err("not a regular file".into());
        }
        if file.len() > bytes_max as u64 {
            return Err(format!("expected at most {bytes_max} bytes, found {}", file.len()));
        }
        encoding::read(path).map_err(|error| error.to_string())
    }

    fn real_path(&self, path: &Path) -> Option<PathBuf> {
        fs::canonicalize(path).ok()
    }
}

/// The input for the text of a scenario that may extend files on the disk.
pub(crate) fn input<'a>(file: &'a str, text: &'a str) -> Input<'a> {
    Input { files: &Disk, ..Input::new(file, text) }
}

pub(crate) fn read_text(file: &Path) -> Result<String, InvalidScenario> {
    encoding::read(file).map_err(|error| {
        let link = fs::read_link(file).map(|target| format!("link to {}: ", target.display()));
        InvalidScenario::new(
            file,
            format!("{}: {}{error}", file.display(), link.unwrap_or_default()),
        )
    })
}

/// Reads the valid parts of a scenario. A pipe can be read only once, so it counts as an empty file.
pub fn read_outline(file: &Path, overrides: &Overrides) -> Outline {
    let text = match &overrides.source {
        Some(text) => text.clone(),
        None if file.is_file() => read_text(file).unwrap_or_default(),
        None => String::new(),
    };
    let config = match overrides.config.as_deref() {
        Some(named) if !named.is_file() => None,
        named => config::find(named, file).ok().flatten(),
    };
    Outline::read(&Input {
        environment: overrides.environment.as_deref(),
        config: config.as_ref(),
        overrides: &overrides.set,
        ..input(&file.display().to_string(), &text)
    })
}
