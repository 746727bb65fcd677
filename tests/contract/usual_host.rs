//! Runs the Docker contract, and the drills of `tests/fixtures/usual-host.sh`, as an ordinary user of a Linux with
//! systemd, cgroup v2 and AppArmor. The guest is emulated and slow, so nothing here depends on a time.

use firedrill_testkit::repository;

/// Whether `tests/lab/usual-host build` has run.
pub fn is_built() -> bool {
    let is_built = repository().join("target/usual-host/disk").exists();
    if !is_built {
        assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have the usual host");
        println!("skipped: needs `tests/lab/usual-host build`");
    }
    is_built
}

mod long {
    use std::path::Path;
    use std::process::Command;

    use super::*;

    /// Runs these functions of the script in the guest.
    fn assert_pass_in_guest(cases: &str) {
        if !is_built() {
            return;
        }
        // The tests have the paths of their binary and of the repository built in.
        let binary = Path::new(env!("CARGO_BIN_EXE_firedrill"));
        let tests = std::env::current_exe().unwrap();
        let script = repository().join("tests/fixtures/usual-host.sh");
        let folder = tempfile::tempdir().unwrap();
        let pack = r#"mkdir -p job "${WRITABLE#/}"
            printf '#!/bin/bash\nFIREDRILL=%q CONTRACT=%q exec bash %q %s\n' "$@" >job/run
            chmod 755 job job/run
            tar --create --file job.tar --owner 1000 --group 1000 job "${WRITABLE#/}" \
                --directory / "${1#/}" "${2#/}" "${3#/}""#;
        let mut packer = Command::new("bash");
        packer.args(["-ec", pack, "bash"]).args([binary, &tests, &script]).arg(cases);
        // The test kit keeps its locks there.
        packer.env("WRITABLE", repository().join("target"));
        assert!(packer.current_dir(&folder).status().unwrap().success());

        let mut guest = Command::new(repository().join("tests/lab/usual-host"));
        let status = guest.arg("run").arg(folder.path().join("job.tar")).status().unwrap();
        assert!(status.success(), "the guest's console is above");
    }

    #[test]
    fn docker_meets_the_contract_on_a_usual_host() {
        assert_pass_in_guest("host contract killed_runner");
    }

    #[test]
    fn faults_work_on_a_usual_host() {
        assert_pass_in_guest("internal_network unconfined_node huge_pages clock_skew podman");
    }
}
