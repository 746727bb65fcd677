//! The vote file. It is replaced atomically, so a crash leaves either the old or the new vote.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use crate::error::{Corruption, DiskError};
use crate::raft::Vote;

/// Reads the saved vote. Returns `None` if there is none.
pub(super) fn read(path: &Path) -> Result<Option<Vote>, DiskError> {
    match std::fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|e| DiskError::Corrupt {
            path: path.to_path_buf(),
            offset: 0,
            cause: Corruption::InvalidVote(e),
        }),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(DiskError::Io { path: path.to_path_buf(), source }),
    }
}

/// Saves the vote. After this function returns, the vote survives a power loss.
pub(super) fn write(path: &Path, vote: &Vote) -> std::io::Result<()> {
    let partial = path.with_extension("partial");
    let mut file = File::create(&partial)?;
    file.write_all(&serde_json::to_vec(vote)?)?;
    file.sync_data()?;
    std::fs::rename(&partial, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}
