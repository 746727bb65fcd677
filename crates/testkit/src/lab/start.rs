//! Finds the test cluster. The lab is built and started first, and gets the binary under test.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use rustix::fs::{FlockOperation, flock};

use super::api::Api;
use super::{Cluster, folder, scripts};
use crate::pace;

/// The test cluster, if there is one. No other test program uses it at the same time. Waits for the test's
/// [turn](pace).
pub fn cluster() -> Option<&'static Cluster> {
    static CLUSTER: OnceLock<Result<Cluster, String>> = OnceLock::new();
    match CLUSTER.get_or_init(find) {
        Ok(cluster) => {
            pace::await_turn();
            Some(cluster)
        }
        Err(why) => {
            assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have a cluster: {why}");
            println!("skipped: no Kubernetes cluster: {why}");
            None
        }
    }
}

fn find() -> Result<Cluster, String> {
    let target = crate::repository().join("target");
    if let Ok(kubeconfig) = std::env::var("FIREDRILL_TEST_KUBECONFIG") {
        let image = std::env::var("FIREDRILL_TEST_AGENT_IMAGE")
            .map_err(|_| "FIREDRILL_TEST_AGENT_IMAGE must name the agent's image there")?;
        let own = locked(&target, "kubernetes-cluster.lock", FlockOperation::LockExclusive)?;
        let kubeconfig = PathBuf::from(kubeconfig);
        let api = Api::new("kubectl".as_ref(), &kubeconfig);
        return Ok(Cluster { kubeconfig, api, image, lab: None, _locks: vec![own] });
    }
    if !rustix::process::geteuid().is_root() {
        return Err("the lab needs root".into());
    }
    let lab = folder();
    // tests/docker/host_unchanged.rs takes this lock while it compares the state of the whole machine.
    let any = locked(&target, "kubernetes-labs.lock", FlockOperation::LockShared)?;
    let own = locked(&lab, "tests.lock", FlockOperation::LockExclusive)?;
    // Labs that start at the same time would build the same programs and choose the same addresses.
    let starting = locked(&target, "kubernetes-start.lock", FlockOperation::LockExclusive)?;
    // Does nothing if the lab is up to date. Otherwise the error names the missing program, such as Go.
    script("build", &[])?;
    script("up", &[])?;
    let image = load(&lab)?;
    let kubeconfig = lab.join("pki/admin.kubeconfig");
    let api = Api::new(&lab.join("bin/kubectl"), &kubeconfig);
    let cluster = Cluster { kubeconfig, api, image, lab: Some(lab), _locks: vec![any, own] };
    cluster.give_machines_back();
    drop(starting);
    Ok(cluster)
}

/// Waits for the lock, and holds it until the returned file is dropped.
fn locked(folder: &Path, name: &str, operation: FlockOperation) -> Result<File, String> {
    fs::create_dir_all(folder).map_err(|e| e.to_string())?;
    let lock = File::create(folder.join(name)).map_err(|e| e.to_string())?;
    flock(&lock, operation).map_err(|e| e.to_string())?;
    Ok(lock)
}

pub fn script(name: &str, arguments: &[&str]) -> Result<String, String> {
    // Writes to a file, because the processes that the script starts would keep the test's output open.
    let log = tempfile::NamedTempFile::new().map_err(|e| e.to_string())?;
    let mut command = Command::new(scripts().join(name));
    command.args(arguments).stdout(log.reopen().map_err(|e| e.to_string())?);
    command.stderr(log.reopen().map_err(|e| e.to_string())?);
    let status = command.status().map_err(|e| format!("{name}: {e}"))?;
    let said = fs::read_to_string(log.path()).map_err(|e| e.to_string())?;
    if status.success() { Ok(said) } else { Err(format!("{name}: {said}")) }
}

/// Loads the binary under test into every node of the lab, once. Returns the image's name.
fn load(lab: &Path) -> Result<String, String> {
    let binary = crate::binary();
    let digest = crate::build_id();
    let name = format!("lab.local/firedrill:{digest}");
    let done = lab.join(format!("run/loaded-{digest}"));
    if done.exists() {
        return Ok(name);
    }
    let folder = tempfile::tempdir().map_err(|e| e.to_string())?;
    let (bare, tar) = (folder.path().join("firedrill"), folder.path().join("image.tar"));
    let stripped = Command::new("strip").arg("-o").args([&bare, binary]).status();
    assert!(stripped.is_ok_and(|status| status.success()), "strip (Debian: binutils)");
    let mut image = Command::new(binary);
    image.args(["image", "--tag", &name, "--tar"]).arg(&tar).arg("--binary").arg(&bare);
    let made = image.output().map_err(|e| e.to_string())?;
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    for machine in ["1", "2", "3"] {
        script("node", &["load", machine, &tar.display().to_string()])?;
    }
    fs::write(done, "").map_err(|e| e.to_string())?;
    Ok(name)
}
