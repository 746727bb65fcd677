//! A cancelled job loses its runner, its watchdog and its folder at once. The namespace still knows its changes.

use std::process::Command;

use firedrill_testkit::lab::{Members, cluster};
use firedrill_testkit::{Home, RunOutput};
use rustix::process::Signal;

const WEB: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: web, image: "lab.local/busybox:1", imagePullPolicy: Never, command: [/busybox, sleep, "1d"]}]
"#;

fn web() -> Option<Members> {
    let lab = cluster().filter(|cluster| cluster.is_lab()).inspect(|lab| _ = lab.load_busybox());
    lab.map(|lab| lab.system(WEB, "deployments/web")).or_else(|| {
        println!("skipped: only the lab has the image");
        None
    })
}

fn write_scenario(members: &Members, selection: &str, fault: &str, length: &str) {
    let namespace = &members.namespace;
    let image = &members.cluster.image;
    members.home.write(
        "s.yaml",
        &format!(
            "name: web\ntarget: {{kubernetes: {{namespace: {namespace}, {selection}, agent_image: '{image}'}}}}\n\
             inject_only: true\nrecover: 0s\nfaults: [{{at: 0s, for: {length}, inject: {{{fault}}}}}]\n"
        ),
    );
}

/// Runs a command in an empty folder, with the state of a new machine, and with the role of the drill.
fn in_next_job(members: &Members, arguments: &[&str]) -> RunOutput {
    let home = Home::new();
    let mut command = home.command("");
    command.args(arguments).args(["--namespace", &members.namespace]);
    command.env("KUBECONFIG", members.home.path("drill.kubeconfig"));
    home.run_command(command)
}

fn cancel_after_scaling(members: &Members, to: u32) -> String {
    write_scenario(members, "deployment: web", &format!("scale: {{to: {to}}}"), "10m");
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    let run = members.home.cancel_job(drill);
    assert_eq!(replicas(members), to);
    run
}

fn replicas(members: &Members) -> u32 {
    members.get("deployments/web")["spec"]["replicas"].as_u64().unwrap() as u32
}

#[test]
fn scaled_deployment_is_healed_without_the_folder() {
    let Some(members) = web() else { return };
    cancel_after_scaling(&members, 2);
    in_next_job(&members, &["status"])
        .expect(0, &["no drill is running", "left: scaled Deployment web"]);
    in_next_job(&members, &["heal"]).expect(0, &["scaled web back"]);
    assert_eq!(replicas(&members), 3);
    members.await_ready("deployments/web");

    // Without pods, the next drill could not even be planned.
    cancel_after_scaling(&members, 0);
    let next = ["inject", "scale: {to: 2}", "--deployment=web", "--for=100ms", "--yes"];
    in_next_job(&members, &next)
        .expect(0, &["healing the dead drill web-", "web-3", "fault 1: healed"]);
    members.await_ready("deployments/web");

    cancel_after_scaling(&members, 2);
    members.kubectl("scale deployment web --replicas 1");
    // The machine of the job knows the namespace.
    members.home.run("heal --machine").expect(0, &["left web at 1 replicas"]);
    assert_eq!(replicas(&members), 1);
    assert!(!members.get("deployments/web").to_string().contains("firedrill.held"));
    assert_eq!(members.kubectl("get leases --output name"), "");

    members.kubectl("scale deployment web --replicas 3");
    members.await_ready("deployments/web");
    let run = cancel_after_scaling(&members, 2);
    in_next_job(&members, &["heal", "--forget", &run]).expect(0, &["forgot scaled Deployment web"]);
    assert_eq!(replicas(&members), 2);
    assert!(!members.get("deployments/web").to_string().contains("firedrill.held"));
    let mistyped = members.as_admin(&format!("heal --namespace {}x", members.namespace));
    members.home.run_command(mistyped).expect(4, &["not found"]);
}

mod long {
    use super::*;

    #[test]
    fn lock_holds_however_a_drill_selects_the_pods() {
        let Some(members) = web() else { return };
        let pod = members.kubectl("get pods --output jsonpath={.items[0].metadata.name}");
        let selections = ["deployment: web", "selector: app=web", &format!("pods: [{pod}]")];
        for first in &selections[..2] {
            write_scenario(&members, first, "pause: {nodes: web-1}", "10m");
            let mut drill = members.home.start_command(members.as_admin("run s.yaml"));
            drill.wait_for("fault 1: injected");
            for second in selections {
                write_scenario(&members, second, "pause: {nodes: one}", "1s");
                let refused = members.home.run_command(members.as_admin("run s.yaml"));
                refused.expect(3, &["not run: another drill holds deployments/web"]);
            }
            drill.interrupt();
        }
    }

    /// A pause of a pod ends by itself, so the dead drill's entry has only a lock.
    #[test]
    fn next_drill_waits_for_the_lock_of_a_dead_drill_elsewhere() {
        let Some(members) = web() else { return };
        write_scenario(&members, "deployment: web", "pause: {nodes: web-1}", "10m");
        let plain = members.as_admin("run s.yaml");
        // In its own PID namespace, a drill counts as one of another machine.
        let mut command = Command::new("unshare");
        command.args(["--pid", "--kill-child", "--mount-proc"]).arg(plain.get_program());
        command.args(plain.get_args()).current_dir(members.home.path(""));
        command.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let mut drill = members.home.start_command(command);
        drill.wait_for("fault 1: injected");
        write_scenario(&members, "deployment: web", "pause: {nodes: web-1}", "100ms");
        let next = || members.home.run_command(members.as_admin("run s.yaml --out next"));
        next().expect(3, &["not run: another drill holds"]);
        drill.signal(Signal::KILL);
        drill.end();
        next().expect(3, &["waiting to see whether this drill still runs", "fault 1: healed"]);
    }
}
