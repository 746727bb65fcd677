//! The files with which test runners ask for faults. Each run gets a copy, so that they need no installation.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use firedrill_core::secret::files;

macro_rules! source {
    ($path:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/exec/", $path))
    };
}

const VITEST_SETUP: &str = "firedrill/vitest.mjs";
/// Their paths below the folder in which Python and Node.js look for modules.
const FILES: [(&str, &str); 5] = [
    ("firedrill.py", source!("firedrill.py")),
    ("firedrill/faults.cjs", source!("hooks/faults.cjs")),
    ("firedrill/jest.cjs", source!("hooks/jest.cjs")),
    ("firedrill/node.cjs", source!("hooks/node.cjs")),
    (VITEST_SETUP, source!("hooks/vitest.mjs")),
];

/// Writes the files into a folder, and returns the variables by which the runners find them.
pub(super) fn install(folder: &Path) -> io::Result<Vec<(String, OsString)>> {
    let folder = std::path::absolute(folder)?;
    files::create_folder(&folder.join("firedrill"))?;
    for (path, text) in FILES {
        std::fs::write(folder.join(path), text)?;
    }
    let mut variables = vec![("FIREDRILL_VITEST".into(), folder.join(VITEST_SETUP).into())];
    for name in ["PYTHONPATH", "NODE_PATH"] {
        let own = std::env::var_os(name).filter(|path| !path.is_empty());
        let mut folders: Vec<PathBuf> = own.iter().flat_map(std::env::split_paths).collect();
        folders.push(folder.clone());
        if let Ok(path) = std::env::join_paths(folders) {
            variables.push((name.into(), path));
        }
    }
    Ok(variables)
}
