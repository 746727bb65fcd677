//! Deploys through a controller, their rollback, and what remains of them after SIGKILL.

use std::fs;

use firedrill_testkit::lab::{Members, cluster, ensure, text_at};
use firedrill_testkit::{RunOutput, WAIT_TIMEOUT, repository, wait_up_to};
use rustix::process::Signal;
use serde_json::Value;

/// Starts `web` with two pods, as a controller of this kind, in a namespace that admits only restricted pods.
fn web(kind: &str) -> Option<Members> {
    let cluster = cluster().filter(|cluster| cluster.is_lab())?;
    cluster.load_busybox();
    let manifest = fs::read_to_string(repository().join("scenarios/kubernetes/manifests/web.yaml"));
    let mut manifest = manifest
        .unwrap()
        .replace("replicas: 3", "replicas: 2")
        .replace("GracePeriodSeconds: 5", "GracePeriodSeconds: 2");
    if kind == "statefulset" {
        let strategy = "  strategy:\n    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}";
        manifest = manifest
            .replace("kind: Deployment", "kind: StatefulSet")
            .replace(strategy, "  serviceName: web");
    }
    let members = cluster.system(&manifest, &format!("{kind}s/web"));
    let label = "pod-security.kubernetes.io/enforce=restricted";
    members.kubectl(&format!("label namespace {} {label}", members.namespace));
    Some(members)
}

fn write_scenario(members: &Members, kind: &str, (length, deploy): (&str, &str)) {
    let namespace = &members.namespace;
    let scenario = format!(
        "name: web
target: {{kubernetes: {{namespace: {namespace}, {kind}: web, ports: {{client: 8080}}, ready: {{timeout: 20s}}}}}}
workload: {{client: http, model: requests, rate: 20/s, timeout: 3s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
faults: [{{at: 2s, for: {length}, inject: {{deploy: {{{deploy}, rollback_is_safe: true}}}}}}]
checks: [{{availability: {{at_least: 30%}}}}]
recover: 2s
"
    );
    members.home.write("s.yaml", &scenario);
}

fn run(members: &Members) -> RunOutput {
    members.run("run s.yaml")
}

/// The controller's template and its mark.
fn state(members: &Members, kind: &str) -> [Value; 2] {
    let controller = members.get(&format!("{kind}s/web"));
    [
        controller["spec"]["template"].clone(),
        controller["metadata"]["annotations"]["firedrill.held"].clone(),
    ]
}

#[test]
fn deployment_is_rolled_out_and_back() {
    let Some(members) = web("deployment") else { return };
    let before = state(&members, "deployment");
    write_scenario(&members, "deployment", ("1s", "image: 'lab.local/busybox:1', env: {NEW: '1'}"));
    let note = "Deployment web goes from lab.local/busybox:1 to lab.local/busybox:1 with NEW";
    members.home.run_command(members.as_admin("plan s.yaml")).expect(0, &[note]);
    run(&members).expect(0, &["replaced 2 nodes in", "rolled back in"]);
    assert_eq!(state(&members, "deployment"), before);
    write_scenario(&members, "deployment", ("1s", "image: 'localhost:1/missing:1'"));
    let output = members.run("run s.yaml");
    let output = output.expect(3, &["cannot find image localhost:1/missing:1"]);
    assert!(!output.out.contains("load begins"), "{}", output.out);
}

#[test]
fn sigkill_restores_the_old_version_and_keeps_the_changes_of_others() {
    let Some(members) = web("deployment") else { return };
    let before = state(&members, "deployment");
    write_scenario(&members, "deployment", ("10m", "env: {NEW: secret-value}"));
    for is_changed in [false, true] {
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("was replaced");
        let mark = text_at(&members.get("deployments/web"), "/metadata/annotations/firedrill.held");
        assert!(mark.contains("revision") && !mark.contains("secret-value"), "{mark}");
        if is_changed {
            members.kubectl("set env deployment/web OTHER=1");
        }
        drill.signal(Signal::KILL);
        wait_up_to(WAIT_TIMEOUT, "the watchdog has removed the mark", || {
            let [template, mark] = state(&members, "deployment");
            let is_expected = if is_changed {
                let text = template.to_string();
                text.contains("OTHER") && !text.contains("NEW") && !text.contains("firedrill")
            } else {
                template == before[0]
            };
            ensure(mark.is_null() && is_expected, || format!("{mark} {template}"))
        });
        if !is_changed {
            members.kubectl("rollout status deployment/web");
        }
    }
}

#[test]
fn deploy_that_another_manager_reverts_is_inconclusive_and_leaves_no_field() {
    let Some(members) = web("deployment") else { return };
    members.kubectl("annotate deployment web argocd.argoproj.io/tracking-id=web");
    members.kubectl("set env deployment/web MODE=old");
    members.kubectl("rollout status deployment/web");
    let before = state(&members, "deployment");
    write_scenario(&members, "deployment", ("10m", "env: {MODE: new, ADDED: '1'}"));
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("Argo CD manages Deployment web").wait_for("was replaced");
    // Like Argo CD, it restores the fields that it has declared, and leaves the others.
    members.kubectl("set env deployment/web MODE=old --field-manager argocd-controller");
    drill.wait_for("argocd-controller has reverted the deploy of web");
    let output = drill.end().expect(3, &["has reverted the deploy"]);
    assert!(!output.out.contains("FAIL"), "{}", output.out);
    assert_eq!(state(&members, "deployment"), before);
}

mod long {
    use super::*;

    #[test]
    fn rollout_loses_requests_only_without_a_graceful_shutdown() {
        let Some(members) = web("deployment") else { return };
        write_scenario(&members, "deployment", ("1s", "env: {NEW: '1'}"));
        let service = format!("service: web, agent_image: '{}'", members.cluster.image);
        let scenario = members.home.read("s.yaml").replace("ports: {client: 8080}", &service);
        members.home.write(
            "s.yaml",
            &scenario.replace("at_least: 30%", "at_least: 100%").replace("20/s", "100/s"),
        );
        let grace = r#"{"spec":{"template":{"spec":{"terminationGracePeriodSeconds":8}}}}"#;
        members.kubectl(&format!("patch deployment web -p {grace}"));
        members.kubectl("rollout status deployment/web");
        run(&members).expect(0, &[]);
        let exits =
            r#"["/busybox","sh","-c","trap exit TERM; /busybox httpd -f -p 8080 -h /www & wait"]"#;
        let container = format!(r#"{{"name": "web", "command": {exits}}}"#);
        let patch = members.home.write(
            "patch.json",
            &format!(r#"{{"spec": {{"template": {{"spec": {{"containers": [{container}]}}}}}}}}"#),
        );
        members.kubectl(&format!("patch deployment web --patch-file {}", patch.display()));
        members.kubectl("rollout status deployment/web");
        run(&members).expect(1, &["FAIL  availability", "in phase mixed"]);
    }

    #[test]
    fn crash_loop_of_a_stateful_set_fails_and_is_rolled_back() {
        let Some(members) = web("statefulset") else { return };
        let before = state(&members, "statefulset");
        write_scenario(&members, "statefulset", ("10m", "command: [/busybox, cat, /no-such-file]"));
        run(&members).expect(1, &["the new version does not start on web-1", "/no-such-file"]);
        assert_eq!(state(&members, "statefulset"), before);
        members.await_ready("statefulsets/web");
    }

    #[test]
    fn missing_config_map_is_named_as_the_cause() {
        let Some(members) = web("deployment") else { return };
        let before = state(&members, "deployment");
        // The running pods keep its files.
        members.kubectl("delete configmap web");
        write_scenario(&members, "deployment", ("10m", "env: {NEW: '1'}"));
        run(&members)
            .expect(1, &["the new version does not start on", r#"configmap "web" not found"#]);
        assert_eq!(state(&members, "deployment"), before);
        members.await_ready("deployments/web");
    }

    #[test]
    fn change_by_a_colleague_is_kept_and_is_no_failure_of_the_version() {
        let Some(members) = web("deployment") else { return };
        write_scenario(&members, "deployment", ("10m", "env: {NEW: '1'}"));
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("injected in");
        members.kubectl("set env deployment/web OTHER=1");
        drill.wait_for("DIED");
        let output =
            drill.interrupt().expect(3, &["kubectl-set has changed web", "only its own fields"]);
        assert!(!output.out.contains("FAIL"), "{}", output.out);
        assert!(!output.err.contains("injected in 0.00 ms"), "{}", output.err);
        assert!(state(&members, "deployment")[0].to_string().contains("OTHER"));
    }

    #[test]
    fn pods_that_a_command_replaces_have_not_died() {
        let Some(members) = web("deployment") else { return };
        write_scenario(&members, "deployment", ("1s", "env: {A: b}"));
        let kubectl = format!(
            "{} -n {}",
            firedrill_testkit::lab::folder().join("bin/kubectl").display(),
            members.namespace
        );
        let roll = format!(
            "[sh, -c, '{kubectl} rollout restart deploy/web && {kubectl} rollout status deploy/web']"
        );
        let fault = format!(
            "command: {{inject: {roll}, prove: [test, '!', -e, healed], heal: [touch, healed]}}"
        );
        let scenario = members
            .home
            .read("s.yaml")
            .replace("deploy: {env: {A: b}, rollback_is_safe: true}", &fault);
        members.home.write("s.yaml", &scenario);
        let output = members.home.run_command(members.as_admin("run s.yaml"));
        output.expect(0, &[]);
    }
}
