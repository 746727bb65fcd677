//! What the deletion of a tree has left.

use std::fmt;
use std::io;
use std::path::PathBuf;

/// How many paths of each kind a message names.
const NAMES_MAX: usize = 5;

/// The parts of a tree that were not deleted.
#[derive(Debug, Default, thiserror::Error)]
pub struct TreeError {
    /// The paths at which something is mounted.
    pub mounts: Vec<PathBuf>,
    /// The paths that could not be deleted.
    pub failures: Vec<(PathBuf, io::Error)>,
}

impl TreeError {
    pub(crate) fn len(&self) -> usize {
        self.mounts.len() + self.failures.len()
    }

    pub(crate) fn into_result(self) -> Result<(), TreeError> {
        if self.len() == 0 { Ok(()) } else { Err(self) }
    }
}

impl fmt::Display for TreeError {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let mounts = self.mounts.iter().map(|path| {
            format!("left {}, because it is a mount: unmount it first", path.display())
        });
        let failures =
            self.failures.iter().map(|(path, cause)| format!("left {}: {cause}", path.display()));
        let mut all: Vec<_> = mounts.take(NAMES_MAX).chain(failures.take(NAMES_MAX)).collect();
        let others = self.len() - all.len();
        all.extend((others > 0).then(|| format!("and {others} more")));
        f.write_str(&all.join("; "))
    }
}
