//! Tests the shipped scenarios for systems other than etcd. Only the system's address, the images and some limits are
//! changed.

use std::fs;
use std::path::Path;

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{Cluster, Members, cluster, ensure, items};

fn shipped(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/kubernetes");
    fs::read_to_string(folder.join(name)).unwrap()
}

/// The performance of a system on a shared test machine does not depend on the scenario, so these limits are
/// wider here.
const LIMITS: [[&str; 2]; 5] = [
    ["at_least: 95%", "at_least: 70%"],
    ["recovery: {within: 10s}", "recovery: {within: 25s}"],
    ["latency: {p99: 300ms", "latency: {p99: 2s"],
    ["rate: 200/s", "rate: 60/s"],
    ["rate: 100/s", "rate: 20/s"],
];

/// Starts the system of a shipped manifest, and writes its shipped scenario.
fn deploy(cluster: &'static Cluster, manifest: &str, workload: &str, scenario: &str) -> Members {
    let here = |text: String| text.replace("firedrill/agent:0.2.0", &cluster.image);
    let members = cluster.system(&here(shipped(manifest)), workload);
    let namespace = &members.namespace;
    let mut text =
        here(shipped(scenario)).replace("namespace: default", &format!("namespace: {namespace}"));
    for [shipped, here] in LIMITS {
        text = text.replace(shipped, here);
    }
    members.home.write("s.yaml", &text.replace(".default.svc", &format!(".{namespace}.svc")));
    members
}

mod long {
    use super::*;

    mod exclusive {
        use super::*;

        /// The clients use the Service from within the cluster. The drill's account has only the printed role.
        #[test]
        fn stateless_service_is_upgraded_without_outage() {
            let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
                println!("skipped: the lab's Kubernetes nodes alone have the image");
                return;
            };
            cluster.load_busybox();
            let members =
                deploy(cluster, "manifests/web.yaml", "deployments/web", "web-upgraded.yaml");
            let home = &members.home;
            members.grant_permissions();
            let run = "run s.yaml --in-cluster -v";
            home.run_command(members.command(run)).expect(0, &["PASS  web-upgraded"]);
            // One of three pods is paused, so 100% availability is not possible.
            let strict = home.read("s.yaml").replace(LIMITS[0][1], "at_least: 100%");
            home.write("strict.yaml", &strict);
            let again = format!("check {} --scenario strict.yaml", home.run_folder().display());
            home.run(&again).expect(1, &["FAIL  web-upgraded", "availability"]);
            eventually("nothing of it is left in the cluster", || {
                let left = members.get("jobs");
                ensure(items(&left).is_empty(), || left.to_string())
            });
        }
    }

    /// The clients are served during the whole drill, and all checks of their operations pass.
    #[test]
    fn member_without_data_fails_the_redundancy_check() {
        let Some(cluster) = cluster() else { return };
        let manifest = "manifests/forgetful.yaml";
        let scenario = "forgetful.yaml";
        let members = deploy(cluster, manifest, "statefulsets/forgetful", scenario);
        // After a crash, the cluster waits 10 s before it restarts the container. The timeout is long enough for one
        // restart after the heal.
        let text = members
            .home
            .read("s.yaml")
            .replace("redundancy: {within: 60s}", "redundancy: {within: 20s}");
        let text = text.replace("    agent_image:", "    ready: {timeout: 5s}\n    agent_image:");
        members.home.write("s.yaml", &text.replace("recover: 15s", "recover: 5s"));
        let expected = ["FAIL  redundancy", "is not back", "ok    linearizable"];
        // A member that lost its data never recovers, so a repeated drill needs new pods for all members.
        let recreate = || {
            members.kubectl("delete pods --all");
            members.await_ready("statefulsets/forgetful");
            members.command("run s.yaml")
        };
        members.home.run_command(recreate()).expect(1, &expected);
    }
}
