//! Clients that reach the real address of a Service through relay pods, and the imitation that remains without them.

use std::fs;

use firedrill_testkit::lab::{Members, cluster, ensure, items, text_at};
use firedrill_testkit::{RunOutput, WAIT_TIMEOUT, repository, wait_up_to};

/// Starts Deployment `web` with its Service, in a namespace that admits only restricted pods.
fn web() -> Option<Members> {
    let cluster = cluster().filter(|cluster| cluster.is_lab())?;
    cluster.load_busybox();
    let manifest = fs::read_to_string(repository().join("scenarios/kubernetes/manifests/web.yaml"));
    let members = cluster.system(&manifest.unwrap(), "deployments/web");
    let label = "pod-security.kubernetes.io/enforce=restricted";
    members.kubectl(&format!("label namespace {} {label}", members.namespace));
    Some(members)
}

fn write_scenario(members: &Members, target: &str, duration: &str) {
    let namespace = &members.namespace;
    let scenario = format!(
        "name: web
target: {{kubernetes: {{namespace: {namespace}, deployment: web, {target}}}}}
workload: {{client: http, model: requests, rate: 20/s, timeout: 3s}}
steady_state: {{window: 1s, success: 60%, rate: 30%, wait: 2s}}
duration: {duration}
checks: [{{availability: {{at_least: 100%}}}}]
"
    );
    members.home.write("s.yaml", &scenario);
}

fn with_relays(members: &Members) -> String {
    format!("service: web, agent_image: '{}'", members.cluster.image)
}

fn run(members: &Members) -> RunOutput {
    members.run("run s.yaml")
}

/// The last run's report, which is then removed.
fn take_report(members: &Members) -> String {
    let report = fs::read_to_string(members.home.run_folder().join("report.json")).unwrap();
    fs::remove_dir_all(members.home.path("reports")).unwrap();
    report
}

fn assert_imitated(members: &Members, reason: &str) {
    run(members).expect(0, &["PASS  web"]);
    let report = take_report(members);
    assert!(report.contains("\"service-path\"") && report.contains(reason), "{report}");
}

fn relays(members: &Members) -> Vec<String> {
    let lists =
        ["pods", "jobs"].map(|kind| members.get(&format!("{kind}?labelSelector=firedrill.run")));
    lists.iter().flat_map(items).map(|object| text_at(object, "/metadata/name")).collect()
}

fn assert_no_relays(members: &Members) {
    wait_up_to(2 * WAIT_TIMEOUT, "the relays are gone", || {
        let left = relays(members);
        ensure(left.is_empty(), || left.join(" "))
    });
}

#[test]
fn relays_find_a_service_that_does_not_route_and_the_imitation_admits_it() {
    let Some(members) = web() else { return };
    write_scenario(&members, &with_relays(&members), "2s");
    run(&members).expect(0, &["PASS  web"]);
    assert!(!take_report(&members).contains("\"service-path\""));
    // kube-proxy ignores such a Service, although its endpoints are ready.
    members.kubectl("label service web service.kubernetes.io/service-proxy-name=none");
    let output = members.run("run s.yaml");
    assert!(matches!(output.code, Some(1 | 3)), "{}", output.out);
    take_report(&members);
    write_scenario(&members, "service: web", "2s");
    assert_imitated(&members, "relay pods need `agent_image`");
    assert_no_relays(&members);
}

#[test]
fn relays_serve_no_other_pod_and_disappear_after_sigkill() {
    let Some(members) = web() else { return };
    write_scenario(&members, &with_relays(&members), "10m");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("through relay pods");
    let pods = members.get("pods?labelSelector=firedrill.relay");
    let relay = text_at(&items(&pods)[0], "/status/podIP");
    let request = |address: &str| {
        let namespace = &members.namespace;
        let wget = format!("/busybox timeout 20 /busybox wget -q -O - http://{address}/");
        members.cluster.try_kubectl(&format!("exec -n {namespace} deploy/web -- {wget}"))
    };
    let direct = request("127.0.0.1:8080");
    assert!(direct.status.success(), "{}", String::from_utf8_lossy(&direct.stderr));
    let refused = request(&format!("{relay}:8470"));
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("reset by peer") || error.contains("error getting response"), "{error}");
    members.home.kill_all(drill);
    assert_no_relays(&members);
}

mod long {
    use super::*;

    #[test]
    fn replacement_is_back_when_it_gets_its_share_through_the_service() {
        let Some(members) = web() else { return };
        members.kubectl(&format!(
            "label --overwrite namespace {} pod-security.kubernetes.io/enforce=privileged",
            members.namespace
        ));
        write_scenario(&members, &with_relays(&members), "2s");
        let fault = "faults: [{at: 4s, for: 6s, inject: {kill: {nodes: one}}}]";
        let text = members.home.read("s.yaml").replace("duration: 2s", fault);
        let text = text.replace("deployment: web", "groups: {api: {deployment: web}}");
        members.home.write(
            "s.yaml",
            &text
                .replace("availability: {at_least: 100%}", "redundancy: {group: api, within: 30s}"),
        );
        run(&members).expect(0, &["ok    redundancy"]);
    }

    #[test]
    fn quota_and_old_roles_leave_the_imitation() {
        let Some(members) = web() else { return };
        write_scenario(&members, "service: web", "2s");
        let old_account = members.account("s.yaml").unwrap();
        write_scenario(&members, &with_relays(&members), "2s");
        let mut command = members.as_admin("run s.yaml");
        command.env("KUBECONFIG", old_account);
        members.home.run_command(command);
        assert!(take_report(&members).contains("need the permission to create jobs"));
        members.kubectl("create quota full --hard=pods=4");
        assert_imitated(&members, "check quotas");
        assert_no_relays(&members);
    }

    #[test]
    fn lost_relays_are_replaced_and_fail_no_check() {
        let Some(members) = web() else { return };
        let target = with_relays(&members) + ", clients: port-forward";
        write_scenario(&members, &target, "10m");
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        drill.wait_for("load begins");
        let before = relays(&members);
        members.kubectl("delete pods -l firedrill.relay");
        drill.wait_for("is lost");
        wait_up_to(2 * WAIT_TIMEOUT, "new relays run", || {
            let now = relays(&members);
            let is_new = |name| !before.contains(name);
            ensure(now.len() == before.len() && now.iter().all(is_new), || now.join(" "))
        });
        drill.interrupt().expect(3, &[]);
        let history = members.home.run_folder().join("history.jsonl.zst");
        let record = firedrill_record::history::file::read(&history).unwrap();
        let delays = record.delays(firedrill_record::history::DelaySource::Client);
        assert_eq!(delays.map(|delay| delay.length.as_secs()).max().min(Some(3)), Some(3));
        assert_no_relays(&members);
    }

    #[test]
    fn suite_of_new_replaces_the_pods_and_loses_a_zone() {
        let Some(members) = web() else { return };
        let home = &members.home;
        let label = "pod-security.kubernetes.io/enforce=privileged --overwrite";
        members.kubectl(&format!("label namespace {} {label}", members.namespace));
        let options = format!("-n {} --agent-image {}", members.namespace, members.cluster.image);
        let new = format!("new drills/ --from deployment/web {options}");
        home.run_command(members.as_admin(&new)).expect(0, &[]);
        for drill in ["web-replaced", "starts-in-any-order", "zone-is-lost"] {
            members.run(&format!("run drills/{drill}.yaml --yes")).expect(0, &[]);
        }

        // Now no pod serves while the only one is replaced.
        let patch = r#"{"spec":{"template":{"spec":{"terminationGracePeriodSeconds":0}}}}"#;
        members.kubectl(&format!("patch deployment web -p {patch}"));
        members.kubectl("rollout status deployment/web");
        members.kubectl("scale deployment/web --replicas 1");
        members.kubectl("wait deployment/web --for=jsonpath={.status.replicas}=1");
        members.run("run drills/web-replaced.yaml --yes").expect(1, &["FAIL  availability"]);
    }

    #[test]
    fn new_finds_the_service_and_a_wrong_target_port_is_in_the_result() {
        let Some(members) = web() else { return };
        members
            .kubectl(r#"patch service web -p {"spec":{"ports":[{"port":80,"targetPort":9090}]}}"#);
        let new = format!("new --from deployment/web -n {}", members.namespace);
        members.home.run_command(members.as_admin(&new)).expect(0, &[]);
        assert!(members.home.read("scenario.yaml").contains("service: \"web:80\""));
        write_scenario(&members, "ports: {client: 8080}", "2s");
        assert_imitated(&members, "targetPort");
    }
}
