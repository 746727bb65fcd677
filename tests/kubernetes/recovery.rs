//! Restores a copy of a system in pods.

use firedrill_testkit::lab::cluster;
use firedrill_testkit::{containers, repository};

#[test]
fn copy_is_restored_read_and_removed() {
    let Some(cluster) = cluster() else { return };
    if !containers::engine() {
        return;
    }
    if !cluster.is_lab() {
        return println!("skipped: only the lab can load the images of scenarios/images");
    }
    cluster.load_from_docker("firedrill/redis");
    let folder = repository().join("scenarios/disaster-recovery/kubernetes");
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap();
    let members = cluster.system(&read("manifest.yaml"), "statefulsets/redis");
    std::fs::copy(folder.join("copy"), members.home.path("copy")).unwrap();
    let text = read("redis-copy.yaml")
        .replace("default", &members.namespace)
        .replace("at: 11s", "at: 25s")
        .replace("at_most: 8s", "at_most: 20s");
    members.home.write("s.yaml", &text);
    members
        .home
        .run_command(members.as_admin("run s.yaml --yes"))
        .expect(0, &["ok    data-loss", "the copy answered"]);
    assert!(members.try_get("pods/redis-copy").is_err());
    members.home.write(
        "s.yaml",
        &text.replace("pods: [redis-copy]", "selector: app=redis").replace("at: 25s", "at: 5s"),
    );
    members
        .home
        .run_command(members.as_admin("run s.yaml --yes"))
        .expect(3, &["the copy shares pod"]);
}
