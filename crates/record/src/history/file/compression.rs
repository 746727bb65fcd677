//! Compresses a finished record.

use std::path::{Path, PathBuf};

use super::HistoryError;

/// Compresses a history to `FILE.zst`. Deletes the original only after the compressed file is complete.
#[cfg(feature = "zstd")]
pub fn compress(path: &Path) -> Result<PathBuf, HistoryError> {
    let io = |source| HistoryError::Io { path: path.to_path_buf(), source };
    let mut name = path.as_os_str().to_owned();
    name.push(".zst");
    let target = PathBuf::from(&name);
    let partial = path.with_extension("zst.partial");
    let created = super::private().write(true).create(true).truncate(true).open(&partial);
    let written = created.and_then(|out| {
        zstd::stream::copy_encode(std::fs::File::open(path)?, &out, 3)?;
        out.sync_all()?;
        std::fs::rename(&partial, &target)
    });
    if let Err(e) = written {
        let _ = std::fs::remove_file(&partial); // an incomplete file is useless
        return Err(io(e));
    }
    std::fs::remove_file(path).map_err(io)?;
    Ok(target)
}

/// Does nothing, because this program was built without Zstandard.
#[cfg(not(feature = "zstd"))]
pub fn compress(path: &Path) -> Result<PathBuf, HistoryError> {
    Ok(path.to_path_buf())
}
