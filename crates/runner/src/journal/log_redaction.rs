//! Redacts the logs of local nodes, which write straight to their files.
//!
//! If the runner and its watchdog die, `firedrill heal` does that, but it knows no secret. So a run keeps the hashes of
//! its secrets in its private folder, until the logs are clean.

use std::borrow::Cow;
use std::fs;
use std::io;
use std::path::Path;

use super::contents::find;
use crate::private_folder::PrivateFolder;
use firedrill_core::secret::{self, Digests, files};

const DIGESTS_FILE: &str = "digests.json";

/// Enables another process to redact the logs.
pub(crate) fn prepare(private: &PrivateFolder) -> io::Result<()> {
    if secret::has_known_secrets() { private.write(DIGESTS_FILE, &Digests::take()) } else { Ok(()) }
}

/// Whether the logs in a run's folder are redacted. `None`: its journal does not say.
pub(crate) fn is_done(run: &Path) -> Option<bool> {
    Some(!private_folder(run)?.has(DIGESTS_FILE))
}

/// Redacts the logs of a run whose nodes have ended, in a process that knows its secrets.
pub(crate) fn redact_logs(run: &Path) {
    redact(run, None);
}

/// Does that in any process, for a run that was killed before.
pub fn redact_remaining_logs(run: &Path) {
    if let Some(digests) = private_folder(run).and_then(|private| private.read(DIGESTS_FILE)) {
        redact(run, Some(&digests));
    }
}

fn redact(run: &Path, digests: Option<&Digests>) {
    if let Err(error) = redact_files(&run.join("nodes"), digests) {
        tracing::warn!("the nodes' logs may contain secrets: {error}");
    } else if let Some(private) = private_folder(run) {
        private.remove_file(DIGESTS_FILE);
    }
}

fn private_folder(run: &Path) -> Option<PrivateFolder> {
    find(run).ok()?.private
}

/// Follows no link, because the folder may come from another machine.
fn redact_files(folder: &Path, digests: Option<&Digests>) -> io::Result<()> {
    if !folder.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        return Ok(());
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_type()?.is_file() {
            continue;
        }
        let log = fs::read(entry.path())?;
        if let Some(digests) = digests {
            digests.remember_from(&String::from_utf8_lossy(&log));
        }
        if let Cow::Owned(clean) = secret::scrub_bytes(&log) {
            files::write(&entry.path(), clean)?;
        }
    }
    Ok(())
}
