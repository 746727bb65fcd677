//! The folder for what a heal needs, but no other reader of a run may see. It is outside the run's folder, which CI
//! jobs upload, and exists only while it has a file.

use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, Mode, OFlags};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::machine_folder::machine_folder;
use firedrill_core::secret::files;
use firedrill_host::tree;

/// The private folder of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PrivateFolder {
    path: PathBuf,
    /// The user whose files count. Others can write to the parent folder.
    owner: u32,
}

impl PrivateFolder {
    /// Where a new run has it: with the state of this machine, which outlasts a reboot. A pod can often write only to
    /// its temporary folder.
    pub fn parent() -> PathBuf {
        let folder = machine_folder();
        let is_writable = rustix::fs::access(&folder, Access::WRITE_OK).is_ok();
        let folder = if is_writable { folder } else { std::env::temp_dir() };
        std::path::absolute(&folder).unwrap_or(folder)
    }

    /// That of a run of this user.
    pub fn new(parent: &Path, run: &str) -> PrivateFolder {
        PrivateFolder::owned_by(parent, run, rustix::process::geteuid().as_raw())
    }

    /// That of a run of the user with the ID `owner`.
    pub fn owned_by(parent: &Path, run: &str, owner: u32) -> PrivateFolder {
        let name = format!("firedrill-private-{}", run.replace('/', "-"));
        PrivateFolder { path: parent.join(name), owner }
    }

    /// Writes a new file as JSON. It is on disk when this returns.
    pub fn write(&self, name: &str, value: &impl Serialize) -> io::Result<()> {
        files::create_folder(&self.path)?;
        let mut file = files::options().write(true).create_new(true).open(self.path.join(name))?;
        file.write_all(&serde_json::to_vec(value)?)?;
        file.sync_data()
    }

    /// Reads a file. `None`: it is missing, damaged, or not the owner's.
    pub fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(self.path.join(name), flags, Mode::empty()).ok()?);
        if file.metadata().ok()?.uid() != self.owner {
            return None;
        }
        serde_json::from_reader(BufReader::new(file)).ok()
    }

    /// Whether it has a file of this name.
    pub fn has(&self, name: &str) -> bool {
        self.path.join(name).exists()
    }

    /// Removes a file, and the folder if that was its last one.
    pub fn remove_file(&self, name: &str) {
        if !self.path.is_symlink() && fs::remove_file(self.path.join(name)).is_ok() {
            let _ = fs::remove_dir(&self.path);
        }
    }

    /// Removes it with all files.
    pub fn remove(&self) {
        tree::remove(&self.path).map(drop).unwrap_or_else(|error| tracing::warn!("{error}"));
    }
}
