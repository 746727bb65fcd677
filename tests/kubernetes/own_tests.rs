//! Programs of `tests` next to pods, and in them.

use firedrill_testkit::lab::{cluster, web_server};
use firedrill_testkit::own_tests;

#[test]
fn address_follows_a_replaced_pod_and_nothing_stays_in_it() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        return println!("skipped: only the lab has the image");
    };
    cluster.load_busybox();
    // The pod gets a shell, which reaps orphans, and starts slowly enough to be seen down.
    let manifest = web_server("Deployment", "web", "", "env: [{name: PATH, value: /bin}]")
        .replace("replicas: 2", "replicas: 1")
        .replace(
            "exec /busybox",
            "/busybox mkdir -p /bin /tmp; /busybox --install -s /bin; /bin/sleep 2; /busybox",
        )
        .replace("-h /'", "-h / & wait'");
    let members = cluster.system(&manifest, "deployments/web");
    let target = |clients: &str| {
        let namespace = &members.namespace;
        format!(
            "{{kubernetes: {{namespace: {namespace}, deployment: web, clients: {clients}, ports: {{client: 8080}}}}}}"
        )
    };
    let home = &members.home;
    for clients in ["auto", "port-forward"] {
        own_tests::address_outlasts_its_node(
            home,
            &target(clients),
            "web-1",
            "{kill: {nodes: all}}",
            || members.command("run s.yaml"),
        );
        for file in ["address", "done"] {
            std::fs::remove_file(home.path(file)).unwrap();
        }
    }
    own_tests::nothing_stays_in_the_node(
        home,
        &target("auto"),
        "all",
        || members.command("run s.yaml"),
        |line| {
            // The line must be a single argument.
            members
                .kubectl(&format!("exec deployment/web -- sh -c {}", line.replace(' ', "${IFS}")))
        },
    );
}
