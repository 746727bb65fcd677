//! Tests of the permissions and their roles.

use super::*;
use firedrill_core::condition::{Closed, Controller, Machine};

const STOP_SWITCH: &str =
    "get leases.coordination.k8s.io firedrill-halt in namespace db: to obey `firedrill halt`";

fn life(life: Life) -> Condition {
    Condition { life, ..Condition::default() }
}

fn describe(facts: &DrillFacts) -> Vec<String> {
    let permissions = required_permissions(facts);
    permissions
        .iter()
        .filter(|permission| !permission.optional)
        .map(|permission| permission.describe("db"))
        .collect()
}

fn facts<'a>(selector: &'a PodSelector, faults: &'a [(String, Condition)]) -> DrillFacts<'a> {
    DrillFacts {
        selectors: vec![selector],
        changed_controllers: selector.controller().into_iter().collect(),
        executes: false,
        shows_logs: false,
        has_agent_image: false,
        entry_point: vec![],
        names: None,
        machines: false,
        forwarded: false,
        release: 34,
        faults,
    }
}

#[test]
fn faults_need_only_their_own_permissions() {
    let selector = PodSelector::Labels("app=etcd".into());
    let found = [
        "list pods in namespace db: to find the nodes",
        "watch pods in namespace db: to follow the nodes' pods",
        STOP_SWITCH,
    ];
    assert_eq!(describe(&facts(&selector, &[])), found);
    let kills = [("kill (line 7)".to_string(), life(Life::Killed))];
    assert_eq!(
        describe(&facts(&selector, &kills))[2..],
        ["delete pods in namespace db: for kill (line 7)", STOP_SWITCH]
    );
    for life in [life(Life::Crashed), life(Life::Paused)] {
        let faults = [("pause (line 9)".to_string(), life)];
        let agent = [
            "patch pods/ephemeralcontainers in namespace db: for pause (line 9)",
            "get pods/attach in namespace db: for pause (line 9)",
            STOP_SWITCH,
        ];
        assert_eq!(describe(&facts(&selector, &faults))[2..], agent);
    }
}

#[test]
fn agent_permissions_are_optional_for_kill() {
    let selector = PodSelector::Labels("app=etcd".into());
    let faults = [("kill (line 7)".to_string(), life(Life::Killed))];
    let permissions = required_permissions(&facts(&selector, &faults));
    let agent_permission = permissions
        .iter()
        .find(|permission| permission.subresource == "ephemeralcontainers")
        .unwrap();
    assert!(agent_permission.optional && agent_permission.advised);
    let text = roles(&permissions, "x", "db");
    assert!(
        text.contains("\n- {apiGroups: [\"\"], resources: [pods/ephemeralcontainers]"),
        "{text}"
    );
}

#[test]
fn machine_and_controller_faults_need_patch() {
    let selector = PodSelector::StatefulSet("etcd".into());
    let machine = Machine { closed: Closed::Machine, ..Machine::default() };
    let drain = Condition { machine, ..life(Life::Evicted) };
    let controller = Controller { replicas: Some(1), ..Controller::default() };
    let scale = Condition { controller, ..Condition::default() };
    let faults = [("drain (line 7)".to_string(), drain), ("scale (line 8)".to_string(), scale)];
    let described = describe(&facts(&selector, &faults));
    assert_eq!(
        described[3..],
        [
            "create pods/eviction in namespace db: for drain (line 7)",
            "get nodes in the cluster: for drain (line 7)",
            "patch nodes in the cluster: for drain (line 7)",
            "patch statefulsets.apps etcd in namespace db: for scale (line 8)",
            STOP_SWITCH,
        ]
    );
    let machine = Machine { closed: Closed::Zone, ..Machine::default() };
    let faults = [("datacenter-loss (line 7)".into(), Condition { machine, ..life(Life::Killed) })];
    let described = self::describe(&facts(&selector, &faults));
    assert_eq!(described[3], "list nodes in the cluster: to learn the zones of Kubernetes nodes");
}

#[test]
fn newer_releases_need_create_for_streams() {
    let selector = PodSelector::StatefulSet("etcd".into());
    let faults = [("pause (line 9)".to_string(), life(Life::Paused))];
    let drill = DrillFacts { release: 35, machines: true, ..facts(&selector, &faults) };
    let described = describe(&drill);
    for permission in [
        "get statefulsets.apps etcd in namespace db: to find the nodes",
        "list nodes in the cluster: to learn the zones of Kubernetes nodes",
        "create pods/attach in namespace db: for pause (line 9)",
    ] {
        assert!(described.iter().any(|described| described == permission), "{described:#?}");
    }
}

#[test]
fn shared_permission_lists_its_faults() {
    let selector = PodSelector::Names(vec!["a".into()]);
    let faults: Vec<_> =
        (1..=5).map(|line| (format!("kill (line {line})"), life(Life::Killed))).collect();
    assert_eq!(
        describe(&facts(&selector, &faults))[2],
        "delete pods in namespace db: for kill (line 1), kill (line 2), kill (line 3) and others"
    );
}

#[test]
fn roles_group_verbs_and_list_pod_names() {
    let selector = PodSelector::StatefulSet("etcd".into());
    let faults = [
        ("crash (line 8)".to_string(), life(Life::Crashed)),
        ("stop (line 9)".to_string(), life(Life::Stopped)),
    ];
    let names = ["etcd-0", "etcd-1"].map(String::from).to_vec();
    let drill = DrillFacts { names: Some(names), machines: true, ..facts(&selector, &faults) };
    insta::assert_snapshot!(roles(&required_permissions(&drill), "firedrill-x", "db"), @r#"
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata: {name: firedrill-x, namespace: db}
    rules:
    # to find the nodes; to follow the nodes' pods
    - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
    # to find the nodes
    - {apiGroups: [apps], resources: [statefulsets], resourceNames: [etcd], verbs: [get]}
    # for crash (line 8)
    - {apiGroups: [""], resources: [pods/ephemeralcontainers], resourceNames: [etcd-0, etcd-1], verbs: [patch]}
    # for crash (line 8)
    - {apiGroups: [""], resources: [pods/attach], resourceNames: [etcd-0, etcd-1], verbs: [get]}
    # for stop (line 9)
    - {apiGroups: [""], resources: [pods], resourceNames: [etcd-0, etcd-1], verbs: [delete]}
    # optional, to say at once why an agent's image cannot be had; to tell on the pods that they are drilled
    # - {apiGroups: [""], resources: [events], verbs: [list, watch, create]}
    # to obey `firedrill halt`
    - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [firedrill-halt], verbs: [get]}
    # optional, to lock the nodes against other drills
    - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [firedrill-drills], verbs: [get, create, patch, delete]}
    # optional, to send clients only to ready endpoints
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
    # optional, to keep the nodes' logs; `show_logs: true` adds it to the printed role
    # - {apiGroups: [""], resources: [pods/log], resourceNames: [etcd-0, etcd-1], verbs: [get]}
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata: {name: firedrill-x-of-db}
    rules:
    # to learn the zones of Kubernetes nodes
    - {apiGroups: [""], resources: [nodes], verbs: [list]}
    # optional, to say when Kubernetes nodes are lost for the cluster
    # - {apiGroups: [""], resources: [nodes], verbs: [watch]}
    "#);
    let many = (0..=MAX_RESOURCE_NAMES).map(|n| format!("etcd-{n}")).collect();
    let drill = DrillFacts { names: Some(many), machines: false, ..drill };
    let text = roles(&required_permissions(&drill), "firedrill-x", "db");
    assert!(!text.contains("etcd-0") && !text.contains("ClusterRole"), "{text}");
}

#[test]
fn names_stay_strings_in_yaml() {
    assert_eq!(scalar("etcd-0.x"), "etcd-0.x");
    for name in ["1", "true", "1e3", "", "a: b", "~", "-"] {
        let read: serde_json::Value = serde_yaml::from_str(&format!("[{}]", scalar(name))).unwrap();
        assert_eq!(read, serde_json::json!([name]), "{name}");
    }
}

#[test]
fn role_grants_logs_only_if_they_are_shown() {
    let selector = PodSelector::StatefulSet("etcd".into());
    let grants_logs = |shows_logs| {
        let all = required_permissions(&DrillFacts { shows_logs, ..facts(&selector, &[]) });
        all.iter().any(|one| one.subresource == "log" && one.advised)
    };
    assert_eq!([false, true].map(grants_logs), [false, true]);
}
