//! Locks between tests. nextest runs each test in its own process, so they are locks on files.

use std::fs::{self, File};
use std::path::Path;

/// Released on drop, or when the process ends.
#[derive(Debug)]
pub struct Lock {
    _file: File,
}

impl Lock {
    /// Waits until no other test has a lock on this file.
    pub fn exclusive(path: &Path) -> Lock {
        let file = create(path);
        file.lock().unwrap();
        Lock { _file: file }
    }

    /// Waits until no other test has an exclusive lock on this file.
    pub fn shared(path: &Path) -> Lock {
        let file = create(path);
        file.lock_shared().unwrap();
        Lock { _file: file }
    }
}

fn create(path: &Path) -> File {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    File::create(path).unwrap()
}
