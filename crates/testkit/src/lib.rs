//! Helpers for firedrill's tests. `docs/development.md` describes how the tests run.
//!
//! This crate depends on no other crate of the workspace, so the unit tests of each can use it, and a change to one of
//! them does not rebuild it.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr
)]
#![allow(missing_docs, clippy::new_without_default)]

pub mod api;
pub mod certificates;
pub mod connect_proxy;
pub mod containers;
mod home;
pub mod images;
pub mod javascript;
pub mod lab;
pub mod lock;
pub mod manual;
pub mod mock;
pub mod own_tests;
pub mod parallel;
pub mod ports;
pub mod records;
pub mod signals;
pub mod terminal;
pub mod wire;
pub mod witness;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

pub use home::*;

/// The root folder of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// The firedrill binary that cargo built for this test program or benchmark, or else the one in
/// `FIREDRILL_TEST_BINARY`.
pub fn binary() -> &'static Path {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| {
        if let Some(path) = std::env::var_os("FIREDRILL_TEST_BINARY") {
            return path.into();
        }
        // This program is build/PACKAGE/HASH/out/NAME, in the folder of the binary.
        std::env::current_exe().unwrap().ancestors().nth(5).unwrap().join("firedrill")
    });
    &PATH
}

/// Identifies the build of the [`binary`], without reading it.
fn build_id() -> String {
    let file = binary().metadata().unwrap();
    format!("{:x}-{:x}-{:x}", file.mtime(), file.mtime_nsec(), file.len())
}

/// Whether a program is on the `PATH`, as it must be in CI. If not, prints that the test is skipped.
pub fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let exists = std::env::split_paths(&path).any(|folder| folder.join(program).exists());
    if !exists {
        assert!(std::env::var_os("CI").is_none(), "CI must have {program}");
        println!("skipped: {program} is not installed");
    }
    exists
}

/// Whether this user may mount file systems. If not, prints that the test is skipped.
pub fn may_mount() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        println!("skipped: needs root, to mount file systems");
    }
    is_root
}
