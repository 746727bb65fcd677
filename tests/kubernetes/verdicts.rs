//! Verdicts for real pods: a fault counts as injected only if it had an effect, firedrill's clients see the same
//! outages as clients of the Service, and impossible drills are refused with a reason.

use std::time::Duration;

use firedrill_testkit::lab;
use firedrill_testkit::lab::{Cluster, Members, cluster, ensure, items, text_at};
use firedrill_testkit::{eventually, wait_up_to};

/// One web server behind a Service. On SIGTERM it writes a file on its Kubernetes node and continues until it is
/// killed. A new pod is ready after 4 s at the earliest.
const WEB: &str = r#"
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 8000}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: web
        image: lab.local/busybox:1
        imagePullPolicy: Never
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        command:
        - /busybox
        - sh
        - -c
        - |
          trap '/busybox touch /seen/$POD' TERM
          /busybox mkdir /www
          echo fine > /www/index.html
          /busybox httpd -f -p 8000 -h /www &
          while kill -0 $!; do wait; done
        readinessProbe: {httpGet: {path: /, port: 8000}, initialDelaySeconds: 4, periodSeconds: 1}
        volumeMounts: [{name: seen, mountPath: /seen}]
      volumes: [{name: seen, hostPath: {path: /var/lib/firedrill-seen, type: DirectoryOrCreate}}]
"#;

/// A web server that stops to listen while the process of the first container is paused, and for 2 s after that.
const LATE: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: lab.local/busybox:1
        imagePullPolicy: Never
        command: [/busybox, sh, -c, 'while :; do n=$((n+1)); echo $n > /beat/n; /busybox sleep 0.1; done']
        volumeMounts: [{name: beat, mountPath: /beat}]
      - name: web
        image: lab.local/busybox:1
        imagePullPolicy: Never
        command:
        - /busybox
        - sh
        - -c
        - |
          beat() { last=$(/busybox cat /beat/n); /busybox sleep 1; test "$last" != "$(/busybox cat /beat/n)"; }
          /busybox mkdir /www
          echo fine > /www/index.html
          while :; do
            /busybox httpd -f -p 8000 -h /www &
            while beat; do :; done
            kill -9 $!
            until beat; do :; done
            /busybox sleep 2
          done
        volumeMounts: [{name: beat, mountPath: /beat}]
      volumes: [{name: beat, emptyDir: {}}]
"#;

/// Web servers with two sidecars: one is listed first, and one is an init container. Each container writes a
/// file on its Kubernetes node on SIGTERM, and the server also in its preStop hook.
const SIDECARS: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 2
      initContainers:
      - name: proxy
        restartPolicy: Always
        <<: &common
          image: lab.local/busybox:1
          imagePullPolicy: Never
          command: [/busybox, sh, -c, "trap '/busybox touch /seen/$HOSTNAME' TERM;
            /busybox mkdir /www; echo >/www/index.html; /busybox $0 & wait"]
          volumeMounts: [{name: seen, mountPath: /seen}]
        args: [sleep 9999]
      containers:
      - {name: logs, <<: *common, args: [sleep 9999]}
      - name: web
        <<: *common
        args: [httpd -f -p 8000 -h /www]
        ports: [{containerPort: 8000}]
        lifecycle: {preStop: {exec: {command: [/busybox, sh, -c, '/busybox touch /seen/$HOSTNAME']}}}
      volumes: [{name: seen, hostPath: {path: /var/lib/firedrill-seen, type: DirectoryOrCreate}}]
"#;

fn lab() -> Option<&'static Cluster> {
    let cluster = cluster().filter(|cluster| cluster.is_lab());
    if cluster.is_none() {
        println!("skipped: the lab's Kubernetes nodes alone have the image, and can be inspected");
    }
    cluster.inspect(|cluster| {
        cluster.load_busybox();
    })
}

fn scenario(members: &Members, faults: &str) {
    let namespace = &members.namespace;
    let image = &members.cluster.image;
    members.home.write(
        "s.yaml",
        &format!(
            "name: web\ntarget:\n  kubernetes: {{namespace: {namespace}, deployment: web, ports: {{http: 8000}}, \
             agent_image: '{image}'}}\nworkload: {{client: {{http: {{}}}}, model: requests, rate: 20/s}}\n\
             steady_state: {{window: 900ms, success: 60%, rate: 30%}}\nrecover: 9s\nblast_radius: {{nodes: 1, zones: \
             1}}\nfaults:\n{faults}checks: [{{availability: {{at_least: 1%}}}}]\n"
        ),
    );
}

fn change(members: &Members, from: &str, to: &str) {
    let text = members.home.read("s.yaml");
    assert!(text.contains(from), "{text}");
    members.home.write("s.yaml", &text.replace(from, to));
}

/// The only pod that is not being deleted, and its Kubernetes node.
fn pod(members: &Members) -> (String, String) {
    let pods = members.get("pods?labelSelector=app=web");
    let stays = |pod: &&serde_json::Value| pod["metadata"]["deletionTimestamp"].is_null();
    let pod = items(&pods).iter().find(stays).unwrap();
    (text_at(pod, "/metadata/name"), text_at(pod, "/spec/nodeName"))
}

/// Whether this pod's process received SIGTERM.
fn got_sigterm(members: &Members, (pod, kube_node): &(String, String)) -> bool {
    members.inside(kube_node, "ls /var/lib/firedrill-seen").contains(pod.as_str())
}

/// The longest time between successful operations.
fn outage(members: &Members) -> Duration {
    let history = members.home.run_folder().join("history.jsonl.zst");
    let record = firedrill_record::history::file::read(&history).unwrap();
    let answered = record.operations.iter().filter(|operation| operation.outcome.is_ok());
    let mut times: Vec<_> = answered.map(|operation| operation.invoked).collect();
    times.sort();
    times.windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap()
}

/// Three web servers that start and end at once.
fn three_servers(cluster: &'static Cluster) -> Members {
    let manifest = WEB
        .replace("replicas: 1", "replicas: 3")
        .replace("initialDelaySeconds: 4, ", "")
        .replace("terminationGracePeriodSeconds: 10", "terminationGracePeriodSeconds: 1");
    cluster.system(&manifest, "deployments/web")
}

#[test]
fn forced_heal_stops_a_running_drill() {
    let Some(cluster) = lab() else { return };
    let members = three_servers(cluster);
    scenario(&members, "  - {at: 1s, for: 10m, inject: {pause: {nodes: web-1}}}\nlease: 3s\n");
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    let heal = |option: &str| {
        let mut heal = members.as_admin(&format!("heal --out none --cluster-of s.yaml {option}"));
        heal.env("DOCKER_HOST", "unix:///dev/null"); // ignore containers of a local Docker engine
        members.home.run_command(heal)
    };
    // A run that the user names has ended, but this one has not.
    let name = members.home.run_folder().file_name().unwrap().display().to_string();
    heal(&name).expect(4, &["its drill still runs, and has agents in web-"]);
    heal(&format!("{name} --force")).expect(0, &["its agents have ended"]);
    let pods = members.get("pods");
    assert!(items(&pods).iter().all(|pod| lab::running_agents(pod).is_empty()), "{pods}");
    assert!(!pods.to_string().contains("firedrill.stop"), "{pods}");
    drill.end().expect(3, &["stopped by `firedrill heal", "fault 1: healed"]);
}

mod long {
    use super::*;

    #[test]
    fn kill_sends_no_sigterm_if_an_agent_can_join() {
        let Some(cluster) = lab() else { return };
        let members = cluster.system(WEB, "deployments/web");
        scenario(&members, "  - {at: 1s, for: 1s, inject: {kill: {nodes: web-1}}}\n");
        let first = pod(&members);
        // firedrill measures that the port is closed, whatever its name is.
        let expected = ["its process was killed by SIGKILL", ":8000, where it was,", "PASS  web"];
        members.run("run s.yaml -v").expect(0, &expected);
        assert!(!got_sigterm(&members, &first));
        // Clients wait until the new pod is a ready endpoint, although it responds earlier.
        assert!(outage(&members) > Duration::from_secs(3), "{:?}", outage(&members));

        let second = pod(&members);
        assert_ne!(first, second);
        let image = format!(", agent_image: '{}'", cluster.image);
        change(&members, &image, "");
        let sigterm_note = "asked to end first (SIGTERM, and SIGKILL up to 2 s later)";
        members.run("plan s.yaml").expect(0, &[sigterm_note, "the target names no"]);
        // The pod has a volume of its host.
        members.run("run s.yaml -v").expect(3, &[sigterm_note, "had time to hand over"]);
        wait_up_to(Duration::from_secs(30), "it was asked", || {
            ensure(got_sigterm(&members, &second), || "not yet".into())
        });
        // An agent cannot kill processes either if Pod Security denies its capabilities.
        let label = "pod-security.kubernetes.io/enforce=baseline --overwrite";
        cluster.kubectl(&format!("label namespace {} {label}", members.namespace));
        change(&members, "ports:", &format!("agent_image: '{}', ports:", cluster.image));
        let expected = ["asked to end first", "PodSecurity \"baseline"];
        members.run("plan s.yaml").expect(0, &expected);
    }

    #[test]
    fn pause_is_healed_when_the_port_is_open_again() {
        let Some(cluster) = lab() else { return };
        let members = cluster.system(LATE, "deployments/web");
        scenario(&members, "  - {at: 2s, for: 5s, inject: {pause: {nodes: web-1}}}\n");
        members.run("run s.yaml -v").expect(0, &["PASS  web"]);
    }

    #[test]
    fn command_may_stop_a_pod() {
        let Some(cluster) = lab() else { return };
        let members = cluster.system(WEB, "deployments/web");
        let program = lab::folder().join("bin/kubectl");
        let namespace = &members.namespace;
        let config = cluster.kubeconfig().display();
        let kubectl =
            format!("{} --kubeconfig {config} --namespace {namespace}", program.display());
        let argv = kubectl.replace(' ', ", ");
        let scale = |to: u8| format!("[{argv}, scale, deployment/web, --replicas={to}]");
        let replicas = format!("{kubectl} get deployment web --output jsonpath={{.spec.replicas}}");
        let inject = scale(0);
        let heal = scale(1);
        scenario(
            &members,
            &format!(
                "  - at: 1s\n    for: 1s\n    inject:\n      command:\n        nodes: web-1\n        inject: {inject}\n        \
                 prove: [sh, -c, 'test $({replicas}) = 0']\n        heal: {heal}\n"
            ),
        );
        members.run("run s.yaml -v").expect(0, &["PASS  web"]);
    }

    #[test]
    fn unusable_pods_ports_and_names_are_refused() {
        let Some(cluster) = lab() else { return };
        let members = cluster.system(WEB, "deployments/web");
        scenario(&members, "  - {at: 1s, for: 1s, inject: {kill: {nodes: one}}}\n");
        members.run("plan s.yaml").expect(0, &["kill web-1"]);

        change(&members, "ports: {http: 8000}", "ports: {}");
        let expected =
            ["s.yaml:3:", "client `http` connects to the pods", "the target has no `ports`"];
        members.run("plan s.yaml").expect(2, &expected);
        change(&members, "ports: {}", "ports: {http: 8000}");

        let url = format!("http: {{url: 'http://web.{}.svc:8000/'}}", members.namespace);
        change(&members, "http: {}", &url);
        let expected = ["does not resolve", "run --in-cluster", "leave out `url`"];
        members.run("plan s.yaml").expect(0, &expected);
        members.run("run s.yaml").expect(2, &expected);
        change(&members, &url, "http: {}");

        // The second pod cannot be scheduled.
        let nowhere =
            r#"{"spec":{"replicas":2,"template":{"spec":{"nodeSelector":{"no":"where"}}}}}"#;
        members.kubectl(&format!("patch deployment web --patch {nowhere}"));
        eventually("a pod is Pending, and the cluster says why", || {
            let pods = members.get("pods?labelSelector=app=web");
            ensure(pods.to_string().contains("Unschedulable"), || pods.to_string())
        });
        let expected = ["s.yaml:3:", "is Pending: Unschedulable: 0/3 nodes are available"];
        members.run("plan s.yaml").expect(2, &expected);
        // `run` refuses a pod that has been pending for longer than the timeout. It would wait for a younger one.
        std::thread::sleep(std::time::Duration::from_secs(2));
        change(&members, "ports: {http: 8000}", "ports: {http: 8000}, ready: {timeout: 1s}");
        members.run("run s.yaml").expect(2, &expected);
    }

    #[test]
    fn faults_reach_the_application_next_to_sidecars() {
        let Some(cluster) = lab() else { return };
        let members = cluster.system(SIDECARS, "deployments/web");
        let faults = "  - {at: 1s, for: 1s, inject: {pause: {nodes: web-1}}}
  - {at: 4s, for: 1s, inject: {kill: {nodes: web-1}}}\n";
        scenario(&members, faults);
        change(&members, "recover: 9s", "recover: 2s");
        members.run("plan s.yaml").expect(0, &["faults of processes affect container web"]);
        let first = pod(&members);
        let expected = ["the fault is in container web", "killed by SIGKILL: web, logs, proxy"];
        members.run("run s.yaml -v").expect(0, &expected);
        assert!(!got_sigterm(&members, &first));
        members.assert_no_agents();

        // The pod has no readiness probe, so the cluster reports it as ready.
        change(&members, "ports: {http: 8000}", "ports: {http: 8001}, ready: {timeout: 1s}");
        let output = members.run("run s.yaml").expect(3, &["port 8001 accepts no connection"]);
        assert!(
            !output.err.contains("is ready") && !output.err.contains("load begins"),
            "{}",
            output.err
        );
    }

    #[test]
    fn scale_that_is_undone_or_refused_does_not_pass() {
        let Some(cluster) = lab() else { return };
        let members = three_servers(cluster);
        // The controller removes the pod with the lowest cost, which is node web-1.
        let cheap = "controller.kubernetes.io/pod-deletion-cost=-1";
        members.kubectl(&format!("annotate pod {} {cheap}", pod(&members).0));
        scenario(&members, "  - {at: 1s, for: 10m, inject: {scale: {to: 2}}}\n");
        let start = || members.home.start_command(members.as_admin("run s.yaml"));
        let mut first = start();
        first.wait_for("scale to 2, without web-1");

        // Only the first drill may change the Deployment.
        change(&members, "to: 2", "to: 1");
        start().end().expect(3, &["not run: another drill holds"]);
        members.kubectl("scale deployment web --replicas 3");
        first.wait_for("the fault ended early");
        first.interrupt().expect(3, &["healed, NOT PROVEN", "had scaled web from 2 to 3 replicas"]);
    }
}

#[test]
fn invariant_in_a_pod_fails_with_its_output() {
    let Some(cluster) = lab() else { return };
    let members = cluster.system(WEB, "deployments/web");
    scenario(&members, "  []\n");
    let check = "{invariant: {in: web-1, run: [/busybox, mkdir, /once], within: 1s}}";
    change(&members, "{availability: {at_least: 1%}}", check);
    members
        .run("run s.yaml --set duration=2s")
        .expect(1, &["invariant busybox", "exit code 1", "File exists"]);
}
