//! A silent kill follows the timeline of a lost machine, and a pod that must not be replaced stays down.

use firedrill_testkit::lab::{Members, cluster, ensure, items, text_at, web_server};
use firedrill_testkit::{WAIT_TIMEOUT, eventually, wait_up_to};
use rustix::process::Signal;
use serde_json::Value;

/// Makes the readiness of a server depend on the Service `cache`, as that of most applications does on other pods.
fn with_dependent_probe(server: &str) -> String {
    let script = r##"/busybox mkdir /cgi-bin; printf "#!/busybox sh\n/busybox timeout 1 /busybox wget -qO/dev/null http://cache:8080 || echo Status: 500\necho\n" >/cgi-bin/ready; /busybox chmod +x /cgi-bin/ready; echo ok"##;
    let probe =
        "httpGet: {port: 8080, path: /cgi-bin/ready}, timeoutSeconds: 2, failureThreshold: 2";
    server.replace("echo ok", script).replace("tcpSocket: {port: 8080}", probe)
}

/// Two pods each of the Deployment `web`, which has a sidecar, and of the StatefulSet `db`. They tolerate a lost
/// machine for 4 s.
fn deploy() -> Option<Members> {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        println!("skipped: only the lab has the image");
        return None;
    };
    cluster.load_busybox();
    let toleration = "tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 4}]";
    let sidecar = "initContainers: [{name: sidecar, image: 'lab.local/busybox:1', restartPolicy: Always, command: [/busybox, sleep, 1d]}]";
    let web = web_server("Deployment", "web", &format!("{toleration}, {sidecar}"), "");
    let others = [
        web_server("StatefulSet", "db", toleration, "")
            .replace("PeriodSeconds: 0", "PeriodSeconds: 1"),
        web_server("Deployment", "cache", "", ""),
    ];
    let members =
        cluster.system(&(with_dependent_probe(&web) + &others.concat()), "deployments/web");
    members.await_ready("statefulsets/db");
    Some(members)
}

fn write_scenario(members: &Members, faults: &str, checks: &str) {
    let namespace = &members.namespace;
    let image = &members.cluster.image;
    let text = format!(
        "name: lost
target:
  kubernetes:
    namespace: {namespace}
    groups: {{web: {{deployment: web}}, db: {{statefulset: db}}}}
    ports: {{client: 8080}}
    agent_image: '{image}'
    node_monitor_grace_period: 14s
workload: {{client: http, model: requests, group: web, rate: 10/s, timeout: 2s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
faults: [{faults}]
checks: [{checks}]
recover: 3s
"
    );
    members.home.write("s.yaml", &text);
}

fn pods(members: &Members) -> Vec<Value> {
    items(&members.get("pods?labelSelector=app!=cache")).to_vec()
}

fn uids(members: &Members) -> Vec<String> {
    pods(members).iter().map(|pod| text_at(pod, "/metadata/uid")).collect()
}

fn is_ready(pod: &Value) -> bool {
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

fn await_restored(members: &Members) {
    wait_up_to(2 * WAIT_TIMEOUT, "all pods are ready, with their own images", || {
        let all = pods(members);
        let is_restored = |pod: &Value| {
            is_ready(pod)
                && !pod["spec"].to_string().contains("firedrill-down")
                && pod["metadata"]["annotations"]["firedrill.held"].is_null()
        };
        ensure(all.len() == 4 && all.iter().all(is_restored), || format!("{all:?}"))
    });
}

/// The seconds from the start of the first injection to the first line of the output with this text.
fn time_of(output: &str, text: &str) -> f64 {
    let seconds = |text| -> f64 {
        let line = output.lines().find(|line| line.contains(text)).expect(text);
        line.split_whitespace().next().unwrap().parse().unwrap()
    };
    seconds(text) - seconds("fault 1: injecting")
}

#[test]
fn silent_pods_stay_ready_and_only_a_deployment_replaces_them() {
    let Some(members) = deploy() else { return };
    let kill = "{at: 3s, for: 10m, inject: {kill: {nodes: [web-1, db-0], silent: true}}}";
    write_scenario(&members, kill, "{recovery: {within: 5s}}");
    members.run("plan s.yaml").expect(0, &["recovery cannot pass with `within: 5s`", "for 14s"]);

    let (db, _) = members.pod("db-0");
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    for step in [
        "fault 1: injected",
        "db-0 is not ready",
        "web-1 is placed onto",
        "web-1 is among the endpoints",
    ] {
        drill.wait_for(step);
    }
    let output = drill.stderr();
    for step in ["web-1 is not ready", "web-1 left the endpoints", "db-0 is not ready"] {
        assert!(time_of(&output, step) >= 13.9, "{step}: {output}");
    }
    assert!(time_of(&output, "web-1 is placed onto") >= 17.9, "{output}");
    let down = members.get("pods/db-0");
    assert_eq!(text_at(&down, "/metadata/uid"), db);
    assert!(down["status"]["containerStatuses"][0]["state"]["running"].is_null(), "{down}");

    drill.interrupt().expect(1, &["the cluster takes 14s to notice"]);
    await_restored(&members);
}

#[test]
fn short_silence_and_kill_without_replacement_keep_their_pods() {
    let Some(members) = deploy() else { return };
    let faults = "{at: 3s, for: 3s, inject: {kill: {nodes: web-1, silent: true}}}, \
                  {at: 3s, for: 8s, inject: {kill: {nodes: db-0, replace: false}}}";
    write_scenario(&members, faults, "{recovery: {within: 40s, from: heal}}");
    let before = uids(&members);
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 2: injected");
    assert!(!is_ready(&members.get("pods/db-0")));
    let output =
        drill.end().expect(0, &["is silent for", "its containers cannot start", "PASS  lost"]);
    assert!(!output.out.contains("machine-loss"), "{}", output.out);

    await_restored(&members);
    assert_eq!(uids(&members), before);
    let restarts = |pod: &Value| pod["status"]["containerStatuses"][0]["restartCount"].as_u64();
    assert_eq!(pods(&members).iter().filter_map(restarts).sum::<u64>(), 2);
}

#[test]
fn role_that_cannot_patch_deletes_the_pod_and_says_so() {
    let Some(members) = deploy() else { return };
    let faults = "{at: 3s, for: 3s, inject: {kill: {nodes: db-0}}}, \
                  {at: 9s, for: 1s, inject: {partition: {isolate: db-0}}}";
    write_scenario(&members, faults, "{availability: {at_least: 30%}}");
    let kubeconfig = members.account("s.yaml").unwrap();
    let run = |fields: &str| {
        let kill = format!("{{at: 3s, for: 3s, inject: {{kill: {{nodes: db-0, {fields}}}}}}}");
        write_scenario(&members, &kill, "{availability: {at_least: 30%}}");
        let mut command = members.as_admin("run s.yaml --set accept=[unused-node]");
        command.env("KUBECONFIG", &kubeconfig);
        members.home.run_command(command)
    };
    run("replace: false").expect(2, &["patch pods"]);
    let (before, _) = members.pod("db-0");
    run("silent: true").expect(0, &["machine-loss", "db-0 was deleted by force"]);
    assert_ne!(members.pod("db-0").0, before);
}

#[test]
fn kill_without_an_agent_passes_only_what_sigterm_cannot_decide() {
    let Some(members) = deploy() else { return };
    let run = |kill: &str, options: &str| {
        let fault = format!("{{at: 3s, for: 1s, inject: {{kill: {kill}}}}}");
        write_scenario(&members, &fault, "{availability: {at_least: 30%}}");
        let options = format!("--set target.kubernetes.agent_image=null {options}");
        members.home.run_command(members.as_admin(&format!("run s.yaml {options}")))
    };
    run("{nodes: web-1, replace: false}", "").expect(2, &["shuts down gracefully", "agent_image"]);
    run("{nodes: web-1}", "").expect(0, &["gentle-kill"]);
    run("{nodes: db-0}", "").expect(3, &["db-0 got SIGTERM", "accept: [gentle-kill]"]);
    run("{nodes: db-0}", "--set accept=[gentle-kill]").expect(0, &["gentle-kill, accepted"]);
}

#[test]
fn replacement_that_keeps_crashing_fails_the_drill() {
    let Some(members) = deploy() else { return };
    // Only new pods read the ConfigMap.
    let variables = "envFrom: [{configMapRef: {name: broken, optional: true}}]";
    let server = web_server("StatefulSet", "db", "", variables);
    members.apply(
        &server.replace("echo ok", "[ -z $BROKEN ] || { echo no config; exit 7; }; echo ok"),
    );
    members.kubectl("rollout status statefulset/db --timeout=120s");
    members.kubectl("create configmap broken --from-literal BROKEN=yes");
    write_scenario(
        &members,
        "{at: 3s, for: 1s, inject: {kill: {nodes: db-0}}}",
        "{availability: {at_least: 30%}}",
    );
    let text =
        members.home.read("s.yaml").replace("    ports:", "    ready: {timeout: 15s}\n    ports:");
    members.home.write("s.yaml", &text);
    // The scenario's own role may not read logs.
    let result = members.home.run_command(members.as_admin("run s.yaml --set show_logs=true"));
    result.expect(1, &["crash-loop", "db-0 still crashes", "exit code 7", "no config"]);
}

#[test]
fn no_pod_stays_down_after_sigkill() {
    let Some(members) = deploy() else { return };
    let kill = "{at: 3s, for: 10m, inject: {kill: {nodes: NODE, silent: true, replace: false}}}";
    // The watchdog starts the pod. If it is dead as well, `heal` does, even without the run's folder.
    for (node, has_watchdog) in [("web-1", true), ("db-0", false)] {
        write_scenario(&members, &kill.replace("NODE", node), "{availability: {at_least: 30%}}");
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        assert_eq!(pods(&members).iter().filter(|pod| !is_ready(pod)).count(), 1);
        if has_watchdog {
            drill.signal(Signal::KILL);
            drill.end();
        } else {
            members.home.cancel_job(drill);
            let heal = members.as_admin("heal --cluster-of s.yaml --force");
            members.home.run_command(heal).expect(0, &["started pod db-0"]);
        }
        await_restored(&members);
        members.assert_no_agents();
    }
}

mod long {
    use super::*;

    #[test]
    fn replacement_of_a_pod_that_a_person_deletes_counts() {
        let Some(members) = deploy() else { return };
        let kill = "{at: 3s, for: 12s, inject: {kill: {nodes: db-0, silent: true}}}";
        write_scenario(&members, kill, "{recovery: {within: 10s}}");
        let text = members.home.read("s.yaml").replace("group: web", "group: db");
        members.home.write("s.yaml", &text);
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        members.kubectl("delete pod db-0 --force --grace-period=0");
        drill.end().expect(0, &["PASS  lost"]);
        await_restored(&members);
    }

    #[test]
    fn silent_pod_writes_nothing_more() {
        let Some(members) = deploy() else { return };
        let server = web_server("StatefulSet", "db", "", "");
        members.apply(
            &server.replace("echo ok", "while /busybox sleep 0.2; do echo tick; done & echo ok"),
        );
        members.kubectl("rollout status statefulset/db --timeout=120s");
        let kill = "{at: 3s, for: 10m, inject: {kill: {nodes: db-0, silent: true}}}";
        write_scenario(&members, kill, "{availability: {at_least: 30%}}");
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        let ticks = || members.kubectl("logs db-0 --container web").lines().count();
        let before = ticks();
        std::thread::sleep(std::time::Duration::from_secs(3));
        assert!(before > 0 && ticks() == before);
        drill.interrupt();
        await_restored(&members);
    }

    /// The kubelet alone would delay these starts by 10, 20, 40 and 80 s.
    #[test]
    fn repeated_losses_of_a_pod_do_not_delay_its_start() {
        let Some(members) = deploy() else { return };
        let kill = "{after: previous, for: 2s, inject: {kill: {nodes: db-0, silent: true}}}";
        write_scenario(&members, &[kill; 5].join(", "), "{recovery: {within: 15s, from: heal}}");
        let text = members.home.read("s.yaml").replace("group: web", "group: db");
        members.home.write("s.yaml", &text.replace("window: 1s", "before: each, window: 3s"));
        let output = members.run("run s.yaml").expect(0, &["PASS  lost"]);
        assert!(!output.out.contains("back-off"), "{}", output.out);
        await_restored(&members);
    }

    #[test]
    fn forwarded_clients_do_not_reach_a_silent_pod() {
        let Some(members) = deploy() else { return };
        let kill = "{at: 3s, for: 8s, inject: {kill: {nodes: web-1, silent: true}}}";
        write_scenario(&members, kill, "{recovery: {within: 5s}}");
        let forwarded = "run s.yaml --set target.kubernetes.clients=port-forward";
        members.home.run_command(members.as_admin(forwarded)).expect(1, &["not-recovered"]);
    }

    /// The test is about the order of the steps, so the sleep is nearly as long as the grace period.
    #[test]
    fn pre_stop_sleep_begins_before_the_grace_period_ends() {
        let Some(members) = deploy() else { return };
        let server =
            web_server("StatefulSet", "db", "", "lifecycle: {preStop: {sleep: {seconds: 13}}}");
        members.apply(&server.replace("PeriodSeconds: 0", "PeriodSeconds: 15"));
        members.kubectl("delete pod db-0 db-1");
        members.kubectl("rollout status statefulset/db --timeout=120s");
        let kill = "{at: 3s, for: 10m, inject: {kill: {nodes: db-0, silent: true}}}";
        write_scenario(&members, kill, "{availability: {at_least: 30%}}");
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        members
            .kubectl("annotate pod db-0 example.com/restart=s3cret cni.projectcalico.org/podIP=1");
        drill.wait_for("db-0 is not ready");
        let not_ready_after = time_of(&drill.stderr(), "db-0 is not ready");
        assert!((13.9..26.9).contains(&not_ready_after), "{}", drill.stderr());

        let output = drill.interrupt();
        assert!(output.out.contains("example.com/restart;"), "{}", output.out);
        assert!(!output.out.contains("s3cret") && !output.out.contains("calico"), "{}", output.out);
        await_restored(&members);
    }

    #[test]
    fn probe_that_no_agent_can_answer_is_listed() {
        let Some(members) = deploy() else { return };
        let probe = "exec: {command: [/busybox, timeout, '1', /busybox, wget, -qO-, 'http://cache:8080']}, timeoutSeconds: 2";
        members.apply(
            &web_server("StatefulSet", "db", "", "").replace("tcpSocket: {port: 8080}", probe),
        );
        members.kubectl("rollout status statefulset/db --timeout=120s");
        eventually("it is ready", || ensure(is_ready(&members.get("pods/db-0")), String::new));
        let kill = "{at: 3s, for: 13s, inject: {kill: {nodes: db-0, silent: true}}}";
        write_scenario(&members, kill, "{availability: {at_least: 30%}}");
        members.run("run s.yaml").expect(0, &["machine-loss", "db-0 was not ready after"]);
    }
}
