//! Containers that are added and removed during a drill.

use firedrill_testkit::containers::{IMAGE, Nodes, docker, engine};

#[test]
fn added_containers_count_and_serve_and_only_crashed_ones_are_deaths() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let project = nodes.project.as_ref().unwrap();
    let add = |number: u32| {
        let labels = [
            format!("project={project}"),
            "service=web".into(),
            format!("container-number={number}"),
        ];
        let labels = labels.map(|label| format!("--label com.docker.compose.{label}")).join(" ");
        let server = format!(
            "--volume /bin/busybox:/bin/busybox:ro --entrypoint /bin/busybox {IMAGE} httpd -f -vv -p 8080 -h /bin"
        );
        docker(&format!(
            "run --detach --name {project}-web-{number} --network {} {labels} {server}",
            nodes.network()
        ));
    };
    add(1);
    nodes.home.write("s.yaml", &format!(
        "name: scaled
target: {{docker: {{project: {project}, services: [web], ports: {{client: 8080}}}}}}
workload: {{client: {{http: {{requests: [{{head: /busybox}}]}}}}, model: requests, rate: 10/s, timeout: 2s}}
faults: [{{at: 2s, for: 4s, inject: {{surge: {{factor: 3}}}}}}]
steady_state: {{window: 1s, success: 50%, rate: 30%}}
recover: 2s
checks: [{{scaling: {{group: web, at_least: 2, within: 2m, back_within: 2m}}}}, back-to-normal: null]
"
    ));
    let mut drill = nodes.home.start("run s.yaml -v");
    drill.wait_for("fault 1: injected");
    add(2);
    drill.wait_for("web: 2 of 2 nodes ready").wait_for("fault 1: healed");
    docker(&format!("rm --force {project}-web-1"));
    drill.end().expect(0, &["web had 2 ready nodes", "back at 1", "scaled down"]);
    let record =
        firedrill_record::history::file::read(&nodes.home.run_folder().join("history.jsonl.zst"))
            .unwrap();
    assert!(
        record.operations.last().unwrap().outcome.is_ok(),
        "only the added container was left to answer"
    );

    let mut drill = nodes.home.start("run s.yaml --set recover=15s");
    drill.wait_for("fault 1: injected");
    add(3);
    drill.wait_for("web: 2 of 2 nodes ready").wait_for("fault 1: healed");
    docker(&format!("kill {project}-web-3"));
    drill.end().expect(3, &["the added container ended"]);
}
