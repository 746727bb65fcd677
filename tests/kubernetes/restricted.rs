//! Clusters with restrictions: an API server behind a proxy, a namespace that admits only restricted pods, and a
//! ResourceQuota.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use firedrill_testkit::lab;
use firedrill_testkit::lab::{Members, cluster};
use firedrill_testkit::{Home, connect_proxy};
use serde_json::json;

/// Every pod of the namespace must name its resources.
const QUOTA: &str = "apiVersion: v1
kind: ResourceQuota
metadata: {name: all}
spec: {hard: {requests.cpu: 4, requests.memory: 4Gi, limits.cpu: 16, limits.memory: 8Gi}}
---
";

/// Starts the system of the Kubernetes starter in a namespace with a quota, which admits only restricted pods, and
/// writes the starter's scenario for it.
fn restricted() -> Option<Members> {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        println!("skipped: only the lab has the image");
        return None;
    };
    cluster.load_busybox();
    let home = Home::new();
    home.run("new s.yaml --target kubernetes").expect(0, &["kubectl apply -f s-pods.yaml"]);
    let members =
        cluster.system(&(QUOTA.to_string() + &home.read("s-pods.yaml")), "deployments/web");
    let label = "pod-security.kubernetes.io/enforce=restricted";
    cluster.kubectl(&format!("label namespace {} {label}", members.namespace));
    let here = format!("namespace: {}", members.namespace);
    let text = home.read("s.yaml").replace("namespace: default", &here);
    // The performance of the test machine is not part of the test.
    let text = text.replace("rate: 50/s", "rate: 20/s").replace("at_least: 95%", "at_least: 50%");
    members
        .home
        .write("s.yaml", &text.replace("recovery: {within: 10s}", "recovery: {within: 40s}"));
    Some(members)
}

mod exclusive {
    use super::*;

    #[test]
    fn starter_and_faults_without_agent_run_in_a_restricted_namespace() {
        let Some(members) = restricted() else { return };
        members.home.run("new s.yaml --target kubernetes").expect(2, &["not overwritten"]);
        let plan = members.home.start_command(members.command("plan s.yaml"));
        plan.end().expect(0, &["kill web-"]);
        let run = || members.command("run s.yaml -v");
        members.home.run_command(run()).expect(0, &["PASS  my-first-drill", "kill: healed"]);

        // An agent's image does not change which faults work there.
        let image = format!("deployment: web\n    agent_image: '{}'", members.cluster.image);
        let text = members.home.read("s.yaml").replace("deployment: web", &image);
        let (head, rest) = text.split_once("faults:\n").unwrap();
        let (_, checks) = rest.split_once("checks:").unwrap();
        let checks = checks.replace("blast_radius: {nodes: 1}", "");
        // The last two replace or remove several pods, which takes long on a busy machine.
        let drills: [&[&str]; 3] = [
            &[
                "stop: {nodes: one}",
                "evict: {nodes: one}",
                "cordon: {nodes: one}",
                "drain: {nodes: one}",
            ],
            &["scale: {to: 2}"],
            &["rollout-restart: {}"],
        ];
        for drill in drills {
            let mut faults = String::new();
            let mut healed = vec![];
            for (number, fault) in (1..).zip(drill) {
                faults +=
                    &format!("  - {{at: {}s, for: 1s, inject: {{{fault}}}}}\n", 12 * number - 10);
                healed.push(format!("fault {number} {}: healed", fault.split(':').next().unwrap()));
            }
            members.home.write("all.yaml", &format!("{head}faults:\n{faults}checks:{checks}"));
            std::fs::remove_dir_all(members.home.path("reports")).unwrap();
            let healed: Vec<&str> = healed.iter().map(String::as_str).collect();
            members.run("run all.yaml -v").expect(0, &healed);
        }

        // The refusal of another fault names these.
        members.home.write("pause.yaml", &text.replace("kill:", "pause:"));
        let expected = ["PodSecurity \"restricted", "these faults need no agent: kill without"];
        members.run("plan pause.yaml").expect(2, &expected);
    }
}

mod long {
    use super::*;

    #[test]
    fn api_server_is_reached_through_the_configured_proxy() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        members.scenario("  - {at: 1s, for: 1s, inject: {stop: {nodes: etcd-1}}}\n");
        let mut config = cluster.configuration();
        let url = config["clusters"][0]["cluster"]["server"].as_str().unwrap().to_string();
        let server = url.strip_prefix("https://").unwrap();
        let (host, _) = server.rsplit_once(':').unwrap();
        let (proxy, requests) = connect_proxy::start_for(server);
        let at = format!("http://{proxy}");
        let plan = |variables: &[(&str, &str)]| {
            let mut command = members.as_admin("plan s.yaml");
            for name in ["HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"] {
                command.env_remove(name);
            }
            command.envs(variables.iter().copied());
            members.home.run_command(command).expect(0, &["stop etcd-1"]);
            let connects: Vec<String> = requests.try_iter().collect();
            assert!(
                connects.iter().all(|line| *line == format!("CONNECT {server} HTTP/1.1")),
                "{connects:?}"
            );
            !connects.is_empty()
        };
        assert!(plan(&[("HTTPS_PROXY", &at)]));
        assert!(plan(&[("https_proxy", &proxy.to_string()), ("no_proxy", "example.com,")]));
        assert!(!plan(&[("HTTPS_PROXY", &at), ("NO_PROXY", host)]));
        assert!(!plan(&[("https_proxy", &at), ("no_proxy", &format!("{host}/32"))]));
        // The cluster's own proxy has priority.
        config["clusters"][0]["cluster"]["proxy-url"] = at.clone().into();
        let file = members.home.write("proxied.json", &config.to_string());
        assert!(plan(&[("KUBECONFIG", file.to_str().unwrap()), ("NO_PROXY", "*")]));
    }

    #[test]
    fn login_plugin_runs_once_for_all_connections() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
            println!("skipped: only the lab's administrator is known to have a certificate");
            return;
        };
        let members = cluster.members();
        members.scenario("  - {at: 1s, for: 1s, inject: {stop: {nodes: etcd-1}}}\n");
        let mut config = cluster.configuration();
        let user = &mut config["users"][0]["user"];
        let [certificate, key] = ["client-certificate-data", "client-key-data"].map(|field| {
            String::from_utf8(BASE64_STANDARD.decode(user[field].as_str().unwrap()).unwrap())
                .unwrap()
        });
        let status =
            json!({"status": {"clientCertificateData": certificate, "clientKeyData": key}});
        members.home.write("credential.json", &status.to_string());
        *user =
            json!({"exec": {"command": "sh", "args": ["-c", "echo >>runs; cat credential.json"]}});
        let mut plan = members.as_admin("plan s.yaml");
        plan.env("KUBECONFIG", members.home.write("plugin.json", &config.to_string()));
        members.home.run_command(plan).expect(0, &["stop etcd-1"]);
        assert_eq!(members.home.read("runs"), "\n");
    }

    #[test]
    fn drill_in_the_cluster_fits_a_quota() {
        let Some(members) = restricted() else { return };
        members.grant_permissions();
        let image = &members.cluster.image;
        let run = format!("run s.yaml --in-cluster --image {image} --limits memory=512Mi");
        members.run(&run).expect(0, &["PASS  my-first-drill"]);

        let cron = format!("manifests cronjob s.yaml --image {image} --requests cpu=100m");
        let out = members.as_admin(&cron).output().unwrap();
        let file = members.home.write("cron.yaml", &String::from_utf8(out.stdout).unwrap());
        members.kubectl(&format!("apply -f {}", file.display()));
        members.kubectl("create job now --from cronjob/firedrill-my-first-drill");
        firedrill_testkit::eventually("the quota admits the job's pod", || {
            let job = members.get("jobs/now");
            lab::ensure(job["status"]["active"] == 1, || job["status"].to_string())
        });
    }
}
