//! Keeps the latest output of `docker compose config`, which takes up to a second, and is the same for all drills of a
//! suite.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use crate::error::Error;

/// Compose also reads files that firedrill does not know of. A person who edits one of those and starts a new attempt
/// takes longer than this.
const AGE_MAX: Duration = Duration::from_secs(1);

struct Entry {
    argv: Vec<String>,
    /// When each Compose file was last changed.
    versions: Vec<Option<SystemTime>>,
    output: Vec<u8>,
    used_at: Instant,
}

static LATEST: Mutex<Option<Entry>> = Mutex::new(None);

/// Returns the output of the command `argv`, which reads these files. Calls `run` unless it has just been used.
pub(super) fn get_or_run<'a>(
    argv: &[String],
    files: impl Iterator<Item = &'a PathBuf>,
    run: impl FnOnce() -> Result<Vec<u8>, Error>,
) -> Result<Vec<u8>, Error> {
    let versions: Vec<_> = files.map(|file| file.metadata().ok()?.modified().ok()).collect();
    let known = LATEST.lock().take().filter(|entry| {
        entry.argv == argv && entry.versions == versions && entry.used_at.elapsed() < AGE_MAX
    });
    let output = match known {
        Some(entry) => entry.output,
        None => run()?,
    };
    let used_at = Instant::now();
    *LATEST.lock() = Some(Entry { argv: argv.into(), versions, output: output.clone(), used_at });
    Ok(output)
}
