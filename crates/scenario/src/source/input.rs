//! What a scenario is read from.

use std::path::{Path, PathBuf};

use crate::source::diagnostic::ConfigFile;

/// A scenario's text, and everything that changes it.
#[derive(Clone, Copy)]
pub struct Input<'a> {
    /// The path of the file, as errors show it.
    pub file: &'a str,
    /// The text of the file.
    pub text: &'a str,
    /// The other files, for `extends`.
    pub files: &'a dyn Files,
    /// The entry of `environments` to apply.
    pub environment: Option<&'a str>,
    /// The configuration file.
    pub config: Option<&'a ConfigFile>,
    /// Pairs of path and value that replace parts of the scenario, such as `("workload.rate", "100/s")`.
    pub overrides: &'a [(String, String)],
    /// Whether the text is that of a run which was stored before drills had default checks.
    pub predates_defaults: bool,
}

impl<'a> Input<'a> {
    /// A text that nothing changes, and that cannot extend a file.
    pub fn new(file: &'a str, text: &'a str) -> Input<'a> {
        Input {
            file,
            text,
            files: &NoFiles,
            environment: None,
            config: None,
            overrides: &[],
            predates_defaults: false,
        }
    }
}

/// The file system, which this crate does not access itself.
pub trait Files {
    /// The text of a regular file with at most `bytes_max` bytes. `Err`: why it cannot be read.
    fn read(&self, path: &Path, bytes_max: usize) -> Result<String, String>;
    /// The absolute path without symbolic links. `None`: nothing has this path.
    fn real_path(&self, path: &Path) -> Option<PathBuf>;
}

struct NoFiles;

impl Files for NoFiles {
    fn read(&self, _: &Path, _: usize) -> Result<String, String> {
        Err("this scenario must be complete in itself".into())
    }

    fn real_path(&self, _: &Path) -> Option<PathBuf> {
        None
    }
}
