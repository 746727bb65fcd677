//! Reads the JSON files that only some runs have.

use std::path::Path;

use serde::de::DeserializeOwned;

/// A missing file has the default value. The error names a damaged one.
pub(crate) fn read_json<T: DeserializeOwned + Default>(path: &Path) -> Result<T, String> {
    match firedrill_record::history::encoding::read(path) {
        Err(_) if !path.exists() => Ok(T::default()),
        text => serde_json::from_str(&text.map_err(|e| e.to_string())?)
            .map_err(|e| format!("{}: the file is damaged: {e}", path.display())),
    }
}

/// The same for a file whose loss cannot cause a pass. It only warns.
pub(crate) fn read_or_warn<T: DeserializeOwned + Default>(path: &Path) -> T {
    read_json(path).inspect_err(|error| tracing::warn!("{error}")).unwrap_or_default()
}
