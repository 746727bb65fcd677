//! Runs programs of Node.js, with the libraries that `.ci/javascript` installs.

use std::process::Command;

use crate::{is_installed, repository};

/// Installs the libraries. Returns false if the test is skipped, because Node.js is missing.
pub fn install_libraries() -> bool {
    if !is_installed("npm") {
        return false;
    }
    let installed = Command::new(repository().join(".ci/javascript")).arg("install").status();
    assert!(installed.unwrap().success());
    true
}

/// The command for a script of `tests/fixtures` that drives Chromium. `None`: the test is skipped.
pub fn browser_script(name: &str) -> Option<Command> {
    if !is_installed("chromium") || !install_libraries() {
        return None;
    }
    let mut node = Command::new("node");
    node.arg(repository().join("tests/fixtures").join(name));
    node.env("NODE_PATH", repository().join("target/javascript/node_modules"));
    Some(node)
}
