//! Tests `install.sh` and the GitHub Action with a package of the real binary. The cases are in the scripts of
//! `tests/fixtures/install`.

use std::process::Command;

use firedrill_testkit::images::stripped_binary;
use firedrill_testkit::{Home, containers, repository};

fn assert_script_passes(suite: &str) {
    let home = Home::new();
    let mut script = Command::new(repository().join("tests/fixtures/install/test"));
    script.arg(suite).arg(stripped_binary(&home));
    script.current_dir(home.path("")).env("TMPDIR", home.path("tmp"));
    assert!(script.status().unwrap().success(), "see the script's output");
}

#[test]
fn installer_needs_only_busybox() {
    if containers::engine() {
        assert_script_passes("container");
    }
}

#[test]
fn installers_of_earlier_releases_accept_this_one() {
    if containers::engine() {
        assert_script_passes("released");
    }
}

mod long {
    use super::*;

    #[test]
    fn installer_works_with_curl_and_wget() {
        assert_script_passes("host");
    }

    #[test]
    fn action_passes_only_after_a_passed_drill() {
        assert_script_passes("action");
    }
}
