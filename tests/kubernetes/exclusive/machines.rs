//! Faults of a whole Kubernetes node: they affect all nodes there, and the cluster reacts as it does to the real event.

use firedrill_testkit::lab::{Cluster, Members, cluster, items, text_at, web_server};

/// Keeps a pod on n1 while it can.
const PREFERS_FIRST_MACHINE: &str = "affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: \
    [{weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n1]}]}}]}}";

fn lab() -> Option<&'static Cluster> {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        println!("skipped: only the lab has the image, and machines that can be switched off");
        return None;
    };
    cluster.load_busybox();
    Some(cluster)
}

/// A Deployment with one pod on each Kubernetes node that works.
fn spread_deployment(name: &str, container: &str) -> String {
    let spread = format!(
        "topologySpreadConstraints: [{{maxSkew: 1, topologyKey: kubernetes.io/hostname, nodeTaintsPolicy: Honor, \
         whenUnsatisfiable: DoNotSchedule, labelSelector: {{matchLabels: {{app: {name}}}}}}}]"
    );
    web_server("Deployment", name, &spread, container).replace("replicas: 2", "replicas: 3")
}

fn single_pod(kind: &str, name: &str) -> String {
    let server = web_server(kind, name, PREFERS_FIRST_MACHINE, "");
    // Without a grace period, the eviction from a lost machine would remove the pod at once.
    server.replace("replicas: 2", "replicas: 1").replace("PeriodSeconds: 0", "PeriodSeconds: 1")
}

/// On n1: one pod each of `web`, `db` and the DaemonSet `proxy`, which are nodes, and of `cache`, which `web` names.
fn deploy(cluster: &'static Cluster) -> Members {
    let manifests = [
        spread_deployment("web", "env: [{name: CACHE, value: 'http://cache:8080'}]"),
        single_pod("StatefulSet", "db"),
        single_pod("Deployment", "cache"),
        web_server("DaemonSet", "proxy", "", ""),
    ];
    let members = cluster.system(&manifests.concat(), "deployments/web");
    for workload in ["statefulsets/db", "deployments/cache", "daemonsets/proxy"] {
        members.await_ready(workload);
    }
    members
}

fn write_scenario(members: &Members, target: &str, rest: &str) {
    let text = format!(
        "name: machine
target:
  kubernetes:
    namespace: {}
    groups: {{web: {{deployment: web}}, db: {{statefulset: db}}, proxy: {{daemonset: proxy}}}}
    ports: {{client: 8080}}
    {target}
workload: {{client: http, model: requests, group: web, rate: 10/s, timeout: 2s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
checks: [{{availability: {{at_least: 30%}}}}]
recover: 2s
{rest}
",
        members.namespace
    );
    members.home.write("s.yaml", &text);
}

fn uids_on_first_machine(members: &Members, app: &str) -> Vec<String> {
    let all = members.get(&format!("pods?fieldSelector=spec.nodeName=n1&labelSelector=app={app}"));
    items(&all).iter().map(|pod| text_at(pod, "/metadata/uid")).collect()
}

#[test]
fn drain_evicts_the_neighbours_and_fails_if_a_budget_blocks_it() {
    let Some(cluster) = lab() else { return };
    let members = deploy(cluster);
    let drain = "faults: [{at: 3s, for: 2s, inject: {drain: {nodes: {group: proxy, zone: dc1}}}}]";
    let [db, proxy] = ["db", "proxy"].map(|app| uids_on_first_machine(&members, app));
    write_scenario(&members, "", &format!("{drain}\nblast_radius: {{groups: {{db: 0}}}}"));
    let spared =
        ["spared-neighbour", "db-0 (raise `blast_radius`", "Deployment cache of namespace"];
    members.run("run s.yaml").expect(0, &spared);
    assert_eq!(uids_on_first_machine(&members, "db"), db);

    members.kubectl("create pdb db --selector app=db --min-available 1");
    write_scenario(&members, "ready: {timeout: 11s}", drain);
    members.run("run s.yaml").expect(1, &["drain-blocked", "evict db-0"]);

    members.kubectl("delete pdb db");
    write_scenario(&members, "", drain);
    members.run("plan s.yaml").expect(0, &["also evicts", "db-0"]);
    members.run("run s.yaml").expect(0, &["with db-0"]);
    assert_ne!(members.node_of("db-0"), "n1");
    assert_eq!(uids_on_first_machine(&members, "proxy"), proxy);
}

mod long {
    use std::collections::BTreeMap;
    use std::io::{Read, Write};
    use std::net::{SocketAddr, TcpStream};
    use std::thread;
    use std::time::{Duration, Instant};

    use firedrill_testkit::lab::ensure;
    use firedrill_testkit::{WAIT_TIMEOUT, wait_up_to};

    use super::*;
    use crate::exclusive::node_commands;

    /// The observer's workloads: a Deployment with a readiness probe, one without, and a StatefulSet.
    const APPS: [&str; 3] = ["web", "plain", "db"];
    /// The lab notices a lost node after 11 to 16 s, depending on its last heartbeat.
    const TOLERANCE: f64 = 6.0;
    /// An outage has ended after this time without an error. Single requests fail long after it, also with the real
    /// event.
    const QUIET: f64 = 3.0;

    #[test]
    fn nodes_of_a_lost_machine_belong_to_its_fault() {
        let Some(cluster) = lab() else { return };
        for fault in [
            "machine-off: {nodes: db-0}",
            "machine-cut: {nodes: db-0}",
            "datacenter-loss: {zone: dc1, how: nodes}",
        ] {
            let members = deploy(cluster);
            let target = format!("agent_image: '{}'\n    {}", cluster.image, node_commands());
            // The partition gives each pod an agent, which the machine takes with it.
            let partition = "{after: previous, for: 2s, inject: {partition: {isolate: proxy-1}}}";
            write_scenario(
                &members,
                &target,
                &format!("faults: [{{at: 3s, for: 35s, inject: {{{fault}}}}}, {partition}]"),
            );
            let text = members
                .home
                .read("s.yaml")
                .replace("availability: {at_least: 30%}", "recovery: {within: 25s}");
            members.home.write("s.yaml", &text);
            let (db, _) = members.pod("db-0");
            let mut drill = members.home.start_command(members.command("run s.yaml"));
            drill.wait_for("fault 1: injected");
            assert_eq!(members.pod("db-0").0, db, "{fault} has deleted a pod");
            drill.end().expect(0, &["PASS  machine"]);
        }
    }

    /// The seconds after which something first happened to a workload, by its name and the event.
    type Timeline = BTreeMap<(&'static str, &'static str), f64>;

    fn deploy_observed(cluster: &'static Cluster) -> Members {
        let probe = "readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1},";
        let manifests = [
            spread_deployment("web", ""),
            spread_deployment("plain", "").replace(probe, ""),
            single_pod("StatefulSet", "db"),
        ];
        let manifest =
            manifests.concat().replace("spec: {selector", "spec: {type: NodePort, selector");
        let members = cluster.system(&manifest, "deployments/web");
        members.await_ready("deployments/plain");
        members.await_ready("statefulsets/db");
        for app in APPS {
            let address = node_port(&members, app);
            wait_up_to(WAIT_TIMEOUT, "the Service answers", || {
                ensure((0..9).all(|_| is_served(address)), String::new)
            });
        }
        members
    }

    fn node_port(members: &Members, app: &str) -> SocketAddr {
        let host = text_at(&members.cluster.get("nodes/n3"), "/status/addresses/0/address");
        let port = text_at(&members.get(&format!("services/{app}")), "/spec/ports/0/nodePort");
        format!("{host}:{port}").parse().unwrap()
    }

    fn is_served(address: SocketAddr) -> bool {
        let timeout = Duration::from_secs(1);
        let request = || -> std::io::Result<String> {
            let mut stream = TcpStream::connect_timeout(&address, timeout)?;
            stream.set_read_timeout(Some(timeout))?;
            stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
            std::io::read_to_string(Read::by_ref(&mut stream))
        };
        request().is_ok_and(|response| response.contains("200 OK"))
    }

    /// Watches the pod on n1 of one workload, and its Service, until `end`.
    fn observe_app(
        members: &Members,
        app: &'static str,
        start: Instant,
        end: Instant,
        before: &[String],
    ) -> Timeline {
        let address = node_port(members, app);
        let mut timeline = Timeline::from([((app, "last error"), 0.0)]);
        while Instant::now() < end {
            let now = start.elapsed().as_secs_f64();
            let is_outage = now - timeline[&(app, "last error")] < QUIET;
            if is_outage && !(0..5).all(|_| is_served(address)) {
                timeline.insert((app, "last error"), now);
            }
            let slices = members
                .get(&format!("endpointslices?labelSelector=kubernetes.io/service-name={app}"));
            let endpoints =
                items(&slices).iter().flat_map(|slice| slice["endpoints"].as_array()).flatten();
            let ready: Vec<_> =
                endpoints.filter(|one| one["conditions"]["ready"] == true).collect();
            if !ready.iter().any(|one| one["nodeName"] == "n1") {
                timeline.entry((app, "no endpoint on n1")).or_insert(now);
            }
            if ready.iter().any(|one| !before.contains(&text_at(one, "/targetRef/uid"))) {
                timeline.entry((app, "replacement is an endpoint")).or_insert(now);
            }
            thread::sleep(Duration::from_millis(100));
        }
        timeline
    }

    /// Causes an event, and watches all workloads for this time.
    fn observe(members: &Members, seconds: u64, cause: impl FnOnce()) -> Timeline {
        let before = &items(&members.get("pods"))
            .iter()
            .map(|pod| text_at(pod, "/metadata/uid"))
            .collect::<Vec<_>>();
        let start = Instant::now();
        let end = start + Duration::from_secs(seconds);
        thread::scope(|scope| {
            let observers =
                APPS.map(|app| scope.spawn(move || observe_app(members, app, start, end, before)));
            cause();
            observers.into_iter().flat_map(|observer| observer.join().unwrap()).collect()
        })
    }

    fn observe_drill(cluster: &'static Cluster, seconds: u64, fault: &str) -> Timeline {
        let members = deploy_observed(cluster);
        let target =
            format!("agent_image: '{}'\n    node_monitor_grace_period: 14s", cluster.image);
        write_scenario(
            &members,
            &target,
            &format!("faults: [{{at: 3s, for: 10m, inject: {{{fault}}}}}]"),
        );
        let text = members
            .home
            .read("s.yaml")
            .replace("proxy: {daemonset: proxy}", "plain: {deployment: plain}");
        members.home.write("s.yaml", &text);
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("load begins");
        thread::sleep(Duration::from_secs(3));
        let timeline = observe(&members, seconds, || ());
        drill.interrupt();
        timeline
    }

    fn assert_alike(real: &Timeline, drilled: &Timeline) {
        println!("real: {real:#.1?}\ndrilled: {drilled:#.1?}");
        assert_eq!(real.keys().collect::<Vec<_>>(), drilled.keys().collect::<Vec<_>>());
        for (event, time) in real {
            assert!((time - drilled[event]).abs() < TOLERANCE, "{event:?}");
            // Events that clearly follow each other do so in the drill, too.
            for (later, _) in real.iter().filter(|(_, other)| **other > time + TOLERANCE) {
                assert!(drilled[event] < drilled[later], "{event:?}, {later:?}");
            }
        }
    }

    #[test]
    fn dark_zone_is_like_a_machine_that_dies() {
        let Some(cluster) = lab() else { return };
        let drilled = observe_drill(cluster, 50, "datacenter-loss: {zone: dc1, how: dark}");
        let members = deploy_observed(cluster);
        let real = observe(&members, 50, || cluster.power_off("1"));
        cluster.power_on("1");
        cluster.kubectl("wait --for=condition=Ready node/n1 --timeout=120s");
        assert!(
            real[&("web", "last error")] > 8.0 && real[&("db", "last error")] > 45.0,
            "{real:?}"
        );
        assert_alike(&real, &drilled);
    }

    #[test]
    fn drain_is_like_that_of_kubectl() {
        let Some(cluster) = lab() else { return };
        let drilled = observe_drill(cluster, 20, "drain: {nodes: {group: web, zone: dc1}}");
        let members = deploy_observed(cluster);
        let drain =
            "drain n1 --pod-selector app --ignore-daemonsets --delete-emptydir-data --timeout=120s";
        let real = observe(&members, 20, || drop(cluster.kubectl(drain)));
        cluster.kubectl("uncordon n1");
        assert!(real.contains_key(&("db", "replacement is an endpoint")), "{real:?}");
        assert_alike(&real, &drilled);
    }
}
