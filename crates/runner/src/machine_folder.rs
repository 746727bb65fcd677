//! Where this machine keeps the state that outlasts a run.

use std::path::PathBuf;

const FOLDER: &str = "/var/tmp/firedrill";
/// The variable that names another folder.
pub(crate) const FOLDER_VARIABLE: &str = "FIREDRILL_STATE_DIR";

/// The folder with the state of this machine.
pub(crate) fn machine_folder() -> PathBuf {
    let named = std::env::var_os(FOLDER_VARIABLE).filter(|folder| !folder.is_empty());
    named.map_or(FOLDER.into(), PathBuf::from)
}
