//! Gives the build its commit, and the text of `--version`. A build outside a Git repository has no
//! commit. Nor has a debug build, because each commit would then rebuild this package and all its tests.
#![allow(clippy::print_stdout)]

use std::path::Path;
use std::process::Command;

// These are dependencies only for their features: see Cargo.toml.
use {syn as _, syn2 as _};

fn git(arguments: &[&str]) -> Option<String> {
    (std::env::var("PROFILE").ok()? == "release").then_some(())?;
    // A copy of the sources may lie inside the repository of another project.
    Path::new(".git").exists().then_some(())?;
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().into())
}

fn main() {
    println!("cargo::rerun-if-changed=src/build.rs");
    // Each commit and each checkout adds a line to this file.
    let log = git(&["rev-parse", "--git-path", "logs/HEAD"]);
    if let Some(log) = log.filter(|log| Path::new(log).exists()) {
        println!("cargo::rerun-if-changed={log}");
    }
    let commit = git(&["rev-parse", "--short=10", "HEAD"]).unwrap_or_default();
    let shown = if commit.is_empty() { "no commit" } else { &commit };
    println!("cargo::rustc-env=FIREDRILL_COMMIT={commit}");
    println!("cargo::rustc-env=FIREDRILL_VERSION={} ({shown})", env!("CARGO_PKG_VERSION"));
}
