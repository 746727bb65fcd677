//! Finds the cluster of a test. A lab is built and started first, and gets the binary under test.
//!
//! Most tests share the first lab. A test in a module named `exclusive` may cordon or break Kubernetes nodes, so
//! nextest puts it into the group `exclusive-cluster`, in which each slot has its own lab. File locks keep the tests
//! apart even without groups: in a cluster of the user, under `cargo test`, and between two runs of nextest.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use super::api::Api;
use super::{Cluster, scripts};
use crate::lock::Lock;

thread_local! {
    /// The cluster of this thread's test, and the locks that reserve it until the test ends.
    static CLUSTER: OnceCell<Result<(&'static Cluster, Vec<Lock>), String>> = const { OnceCell::new() };
}

/// The cluster of this test. Without one, prints the reason; in CI, it fails.
pub fn cluster() -> Option<&'static Cluster> {
    CLUSTER.with(|cell| match cell.get_or_init(find) {
        Ok((cluster, _)) => Some(*cluster),
        Err(reason) => {
            assert!(env::var("CI").as_deref() != Ok("true"), "CI must have a cluster: {reason}");
            println!("skipped: no Kubernetes cluster: {reason}");
            None
        }
    })
}

/// This test's slot in the group `exclusive-cluster`.
fn exclusive_slot() -> Option<u32> {
    env::var("NEXTEST_TEST_GROUP").ok().filter(|group| group == "exclusive-cluster")?;
    env::var("NEXTEST_TEST_GROUP_SLOT").ok()?.parse().ok()
}

fn first_folder() -> PathBuf {
    let default = || crate::repository().join("target/kubernetes-lab");
    let folder = env::var_os("FIREDRILL_LAB").map_or_else(default, PathBuf::from);
    std::path::absolute(folder).unwrap().components().collect()
}

/// The folder with the programs and data of this test's lab.
pub fn folder() -> PathBuf {
    match exclusive_slot() {
        Some(slot) => format!("{}-{}", first_folder().display(), slot + 1).into(),
        None => first_folder(),
    }
}

fn find() -> Result<(&'static Cluster, Vec<Lock>), String> {
    // Without nextest, there are no groups, so no test shares a cluster.
    let is_exclusive = exclusive_slot().is_some() || env::var_os("NEXTEST").is_none();
    let reserve = if is_exclusive { Lock::exclusive } else { Lock::shared };
    let target = crate::repository().join("target");
    if let Some(kubeconfig) = env::var_os("FIREDRILL_TEST_KUBECONFIG").map(PathBuf::from) {
        let image = env::var("FIREDRILL_TEST_AGENT_IMAGE")
            .map_err(|_| "FIREDRILL_TEST_AGENT_IMAGE must name the agent's image there")?;
        let lock = reserve(&target.join("kubernetes-cluster.lock"));
        let api = Api::new("kubectl".as_ref(), &kubeconfig);
        let cluster = Cluster { kubeconfig, api, image, lab: None };
        if is_exclusive {
            cluster.restore_nodes();
        }
        return Ok((Box::leak(Box::new(cluster)), vec![lock]));
    }
    if !rustix::process::geteuid().is_root() {
        return Err("the lab needs root".into());
    }
    let lab = folder();
    // tests/docker/host_unchanged.rs takes the first lock while it compares the state of the whole machine.
    let locks =
        vec![Lock::shared(&target.join("kubernetes-labs.lock")), reserve(&lab.join("tests.lock"))];
    match env::var("FIREDRILL_LAB_STATE").ok() {
        Some(reason) if reason != "ready" => return Err(reason),
        Some(_) if !is_exclusive => {}
        _ => start(&lab)?,
    }
    let kubeconfig = lab.join("pki/admin.kubeconfig");
    let api = Api::new(&lab.join("bin/kubectl"), &kubeconfig);
    let image = format!("lab.local/firedrill:{}", crate::build_id());
    let cluster = Cluster { kubeconfig, api, image, lab: Some(lab) };
    cluster.load_once(&cluster.image, |tar| write_agent_image(&cluster.image, tar));
    if is_exclusive {
        cluster.restore_nodes();
    }
    Ok((Box::leak(Box::new(cluster)), locks))
}

/// Starts the lab, or repairs what a failed test left broken in it.
fn start(lab: &Path) -> Result<(), String> {
    // Labs that start at the same time would build the same programs and choose the same addresses.
    let _lock = Lock::exclusive(&crate::repository().join("target/kubernetes-start.lock"));
    for part in ["bin", "img"].into_iter().filter(|part| !lab.join(part).exists()) {
        let original = first_folder().join(part);
        fs::create_dir_all(&original).map_err(|e| e.to_string())?;
        if exclusive_slot().is_some() {
            // A link from an earlier run works again now.
            let _ = std::os::unix::fs::symlink(original, lab.join(part));
        }
    }
    // Does nothing if the lab is up to date. Otherwise the error names the missing program, such as Go.
    script("build", &[])?;
    script("up", &[]).map(drop)
}

/// Runs a script of `tests/lab/kubernetes` for this test's lab. Returns its output.
pub fn script(name: &str, arguments: &[&str]) -> Result<String, String> {
    // Writes to a file, because the processes that the script starts would keep the test's output open.
    let log = tempfile::NamedTempFile::new().map_err(|e| e.to_string())?;
    let file = log.reopen().map_err(|e| e.to_string())?;
    let mut command = Command::new(scripts().join(name));
    command.args(arguments).env("FIREDRILL_LAB", folder());
    if exclusive_slot().is_some() {
        command.env_remove("FIREDRILL_LAB_NUMBER"); // that of the first lab
    }
    command.stdout(file.try_clone().map_err(|e| e.to_string())?).stderr(file);
    let status = command.status().map_err(|e| format!("{name}: {e}"))?;
    let output = fs::read_to_string(log.path()).map_err(|e| e.to_string())?;
    if status.success() { Ok(output) } else { Err(format!("{name}: {output}")) }
}

/// Writes an image archive with the binary under test.
fn write_agent_image(name: &str, tar: &Path) {
    let stripped = tar.with_file_name("firedrill");
    let status = Command::new("strip").arg("-o").args([&stripped, crate::binary()]).status();
    assert!(status.is_ok_and(|status| status.success()), "strip (Debian: binutils)");
    let mut image = Command::new(crate::binary());
    image.args(["image", "--tag", name, "--tar"]).arg(tar).arg("--binary").arg(&stripped);
    let output = image.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
