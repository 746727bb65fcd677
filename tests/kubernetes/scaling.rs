//! The check `scaling` on Deployments that grow and shrink.

use firedrill_testkit::lab::{Members, cluster, items, text_at};
use firedrill_testkit::repository;
use serde_json::Value;

fn shipped(name: &str) -> String {
    std::fs::read_to_string(repository().join("scenarios/kubernetes").join(name)).unwrap()
}

/// The shipped web service and its scenario. Its pods end at once, so that requests fail when they are removed.
fn web() -> Option<Members> {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        println!("skipped: only the lab has the image");
        return None;
    };
    cluster.load_busybox();
    let members = cluster.system(
        &shipped("manifests/web.yaml").replace("Seconds: 5", "Seconds: 1"),
        "deployments/web",
    );
    let namespace = format!("namespace: {}", members.namespace);
    members
        .home
        .write("s.yaml", &shipped("web-autoscaled.yaml").replace("namespace: default", &namespace));
    Some(members)
}

/// Replaces the stages and the checks with a short surge.
fn shorten(members: &Members, check: &str) {
    let text = members.home.read("s.yaml");
    let (head, _) = text.split_once("  rate:").unwrap();
    let surge = "faults: [{at: 2s, for: 4s, inject: {surge: {factor: 3}}}]\nrecover: 2s";
    members
        .home
        .write("s.yaml", &format!("{head}  rate: 10/s\n{surge}\nchecks: [{{scaling: {check}}}]\n"));
}

fn result(members: &Members) -> Value {
    serde_json::from_str(
        &std::fs::read_to_string(members.home.run_folder().join("report.json")).unwrap(),
    )
    .unwrap()
}

#[test]
fn any_autoscaler_is_judged_and_scaling_down_is_no_death() {
    let Some(members) = web() else { return };
    shorten(&members, "{group: web, at_least: 4, within: 2m, back_within: 2m}");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    // The ReplicaSet removes this pod first, although it is a node of the drill.
    let first = text_at(&items(&members.get("pods"))[0], "/metadata/name");
    members
        .kubectl(&format!("annotate pod {first} controller.kubernetes.io/pod-deletion-cost=-100"));
    members.kubectl("scale deployment web --replicas=4");
    drill.wait_for("web: 4 of 4 nodes ready").wait_for("fault 1: healed");
    members.kubectl("scale deployment web --replicas=3");
    drill.end().expect(0, &["web had 4 ready nodes", "scaled down"]);
    let page = std::fs::read_to_string(members.home.run_folder().join("report.html")).unwrap();
    for text in
        ["Nodes of web", "until the autoscaler asked for 4 nodes", "while nodes were removed"]
    {
        assert!(page.contains(text), "{text}");
    }
}

mod long {
    use firedrill_record::history::Record;
    use std::process::Command;

    use firedrill_testkit::lab::scripts;
    use firedrill_testkit::wait_up_to;
    use jiff::Timestamp;

    use super::*;

    fn autoscaled(maximum: u32) -> Option<Members> {
        let members = web()?;
        assert!(Command::new(scripts().join("metrics-server")).status().unwrap().success());
        members.apply(
            &shipped("manifests/web-autoscaler.yaml")
                .replace("maxReplicas: 5", &format!("maxReplicas: {maximum}")),
        );
        Some(members)
    }

    fn run(members: &Members) -> firedrill_testkit::RunOutput {
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        wait_up_to(std::time::Duration::from_secs(900), "the drill ends", || {
            drill.child.try_wait().unwrap().map(drop).ok_or_else(String::new)
        });
        drill.end()
    }

    #[test]
    fn times_of_a_horizontal_pod_autoscaler_agree_with_the_cluster() {
        let Some(members) = autoscaled(5) else { return };
        println!("{}", run(&members).expect(0, &["web had 5 ready nodes", "back at 3"]).out);
        let run = Record::read(&members.home.run_folder().join("history.jsonl.zst")).unwrap();
        let began: Timestamp = run.header.began.parse().unwrap();
        let events = members.get("events");
        let time_of = |is_wanted: &dyn Fn(&Value) -> bool| {
            let times = items(&events)
                .iter()
                .filter(|event| is_wanted(event))
                .map(|event| text_at(event, "/metadata/creationTimestamp"));
            times.max().unwrap().parse::<Timestamp>().unwrap().duration_since(began).as_secs_f64()
        };
        let first = |count: fn(&firedrill_record::history::scaling::GroupSize) -> u32| {
            run.sizes.iter().find(|s| count(&s.size) >= 5).unwrap().at.as_secs_f64()
        };
        let decided = time_of(&|event| text_at(event, "/message").starts_with("New size: 5"));
        let scheduled = time_of(&|event| event["reason"] == "Scheduled");
        // Events have whole seconds.
        for (own, cluster) in
            [(first(|size| size.decided()), decided), (first(|size| size.scheduled), scheduled)]
        {
            println!("{own:.1} s, and {cluster:.1} s by the cluster's events");
            assert!((own - cluster).abs() < 3.0);
        }
    }

    #[test]
    fn low_maximum_fails_and_is_named() {
        let Some(members) = autoscaled(4) else { return };
        println!(
            "{}",
            run(&members)
                .expect(1, &["had at most 4 ready nodes", "`maxReplicas` of web is 4"])
                .out
        );
    }

    #[test]
    fn quota_is_named_and_an_autoscaler_is_noted_for_scale() {
        let Some(members) = web() else { return };
        members.apply(
            "{apiVersion: v1, kind: ResourceQuota, metadata: {name: few}, spec: {hard: {pods: 3}}}",
        );
        shorten(&members, "{at_least: 4, within: 15s}");
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        members.kubectl("scale deployment web --replicas=4");
        drill.end().expect(1, &["had at most 3 ready nodes", "a quota forbids further pods"]);
        assert!(result(&members).to_string().contains("\"not-scaled\""));

        members.apply(&shipped("manifests/web-autoscaler.yaml"));
        members.kubectl("scale deployment web --replicas=3");
        let mut plan = members.as_admin("plan s.yaml --set");
        plan.arg("faults.0.inject={scale: {to: 2}}");
        members
            .home
            .run_command(plan)
            .expect(0, &["HorizontalPodAutoscaler web owns the replicas"]);
    }
}
