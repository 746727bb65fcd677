//! Manifests for a cluster that runs a drill on a schedule: a service account, its roles and a CronJob, as YAML for
//! `kubectl apply`. Pure.
//!
//! When a container's first process ends, the kernel ends all its others, including the watchdog. So a sidecar applies
//! the journals of the drill's pod. Rejected: cleanup by the next drill, which may be a day away.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::agents::pod_resources::PodResources;
use crate::objects::pod::JOB_LABEL;
use crate::permissions::{Permission, cluster_role, namespace_roles, roles, scalar};
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::{Taint, TaintEffect};
use firedrill_core::secret::Secret;

/// The path of the scenario file in a drill's pod.
pub const SCENARIO_PATH: &str = firedrill_platform::provider::SCENARIO_IN_JOB;
/// The path of the configuration file in a drill's pod.
pub const CONFIG_PATH: &str = "/scenario/firedrill.yaml";
/// The variable with the name of the Job, in the pod of a CronJob. The name ends with the scheduled time.
pub const JOB_NAME: &str = "FIREDRILL_JOB_NAME";
/// The variable with the time zone of a CronJob, if its schedule names hours.
pub const JOB_TIME_ZONE: &str = "FIREDRILL_JOB_TIMEZONE";
/// How late the drill of a CronJob may start.
pub const START_DEADLINE: Duration = Duration::from_secs(300);

/// A drill that runs in the cluster on a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrillManifest {
    /// The name of all its objects.
    pub name: String,
    /// The drill's own namespace.
    pub namespace: String,
    /// The schedule in cron syntax. Empty for a single Job.
    pub schedule: String,
    /// The time zone of the schedule. `None`: that of the cluster.
    pub time_zone: Option<String>,
    /// The drill's image, with the binary at `/firedrill`.
    pub image: String,
    /// When the kubelet pulls the image: Always, IfNotPresent or Never.
    pub pull_policy: String,
    /// The scenario file's text.
    pub scenario: String,
    /// The text of the configuration file, if there is one.
    pub config: Option<String>,
    /// Further files next to the scenario, each with its name and its text.
    pub files: Vec<(String, String)>,
    /// Arguments before `run`, for a drill that is monitored from outside the cluster.
    pub monitor_arguments: Vec<String>,
    /// Further arguments of `firedrill run`.
    pub arguments: Vec<String>,
    /// The PersistentVolumeClaim for the drill's record. Without one, the record is lost with the pod.
    pub claim: Option<String>,
    /// What the drill's pod requests, and its limits.
    pub resources: PodResources,
    /// The keys that the drill reads from its Secret. The Secret has the name of the drill.
    pub secrets: Vec<SecretKey>,
    /// The taints that the drill adds to Kubernetes nodes. Its pod tolerates those that evict.
    pub taints: BTreeSet<Taint>,
}

/// A key of a drill's Secret. The drill gets its value as an environment variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretKey {
    /// The name of the key and of the variable.
    pub name: String,
    /// The scenario's field that uses it.
    pub field: String,
    /// The value, if it is known.
    pub value: Secret,
}

/// A service account with exactly these permissions.
pub fn rbac(permissions: &[Permission], name: &str, namespace: &str) -> String {
    let quoted_namespace = scalar(namespace);
    let metadata = format!("{{name: {name}, namespace: {quoted_namespace}}}");
    let subject = format!("{{kind: ServiceAccount, name: {name}, namespace: {quoted_namespace}}}");
    let head = "apiVersion: rbac.authorization.k8s.io/v1\n";
    let role = |kind: &str, name: &str| {
        format!("roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: {kind}, name: {name}}}\n")
    };
    let mut text = format!(
        "apiVersion: v1\nkind: ServiceAccount\nmetadata: {metadata}\n---\n{}",
        roles(permissions, name, namespace)
    );
    for (namespace, name) in namespace_roles(permissions, name, namespace) {
        text += &format!(
            "---\n{head}kind: RoleBinding\nmetadata: {{name: {name}, namespace: {}}}\n{}\
             subjects: [{subject}]\n",
            scalar(namespace),
            role("Role", &name)
        );
    }
    if permissions.iter().any(|permission| permission.cluster_wide) {
        let role_name = cluster_role(name, namespace);
        text += &format!(
            "---\n{head}kind: ClusterRoleBinding\nmetadata: {{name: {role_name}}}\n{}\
             subjects: [{subject}]\n",
            role("ClusterRole", &role_name)
        );
    }
    text
}

/// The scenario, and a CronJob that runs it. Drills never overlap, and a missed one is not made up.
pub fn cron_job(drill: &DrillManifest) -> String {
    let mut spec = json!({
        "schedule": drill.schedule,
        "concurrencyPolicy": "Forbid",
        "startingDeadlineSeconds": START_DEADLINE.as_secs(),
        "jobTemplate": {"spec": job_spec(drill, &drill.name, vec![])},
    });
    if let Some(zone) = &drill.time_zone {
        spec["timeZone"] = json!(zone);
    }
    let cron_job = json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata(drill), "spec": spec,
    });
    let [files, cron_job] = [config_map(drill), cron_job].map(|object| yaml(&object));
    format!("{}{files}---\n{cron_job}", secret_comment(drill))
}

fn yaml(object: &Value) -> String {
    // JSON is YAML, too.
    serde_yaml::to_string(object).unwrap_or_else(|_| format!("{object}\n"))
}

/// The name and the namespace of each of the drill's objects.
pub(super) fn metadata(drill: &DrillManifest) -> Value {
    json!({"name": drill.name, "namespace": drill.namespace})
}

/// The ConfigMap with the scenario and its files.
pub(super) fn config_map(drill: &DrillManifest) -> Value {
    let mut data = json!({"scenario.yaml": drill.scenario});
    if let Some(text) = &drill.config {
        data["firedrill.yaml"] = json!(text);
    }
    for (name, text) in &drill.files {
        data[name] = json!(text);
    }
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata(drill), "data": data})
}

/// The `spec` of a Job that runs the drill once, with this service account and further environment variables.
///
/// Kubernetes starts the cleanup sidecar before the drill, and stops it afterwards.
pub(super) fn job_spec(drill: &DrillManifest, account: &str, variables: Vec<Value>) -> Value {
    let restricted = json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "capabilities": {"drop": ["ALL"]},
    });
    let record = json!({"name": "work", "mountPath": "/record"});
    let cleanup = json!({
        "name": "cleanup",
        "image": drill.image,
        "imagePullPolicy": drill.pull_policy,
        "restartPolicy": "Always",
        "command": ["/firedrill", "in-pod-cleanup"],
        "securityContext": restricted,
        "resources": drill.resources.small().json(),
        "volumeMounts": [record],
    });
    let env = [environment(drill), variables].concat();
    let container = json!({
        "name": "firedrill",
        "image": drill.image,
        "imagePullPolicy": drill.pull_policy,
        "command": command(drill),
        "env": env,
        "securityContext": restricted,
        "resources": drill.resources.json(),
        "volumeMounts": [{"name": "scenario", "mountPath": "/scenario"}, record],
    });
    let work = match &drill.claim {
        Some(claim) => json!({"name": "work", "persistentVolumeClaim": {"claimName": claim}}),
        None => json!({"name": "work", "emptyDir": {}}),
    };
    let pod = json!({
        "serviceAccountName": account,
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 60,
        "tolerations": tolerations(drill),
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": 65532,
            "runAsGroup": 65532,
            "fsGroup": 65532,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "initContainers": [cleanup],
        "containers": [container],
        "volumes": [{"name": "scenario", "configMap": {"name": drill.name}}, work],
    });
    // A sidecar of another kind would keep the Job running.
    let annotations = json!({
        "sidecar.istio.io/nativeSidecar": "true",
        "config.alpha.linkerd.io/proxy-enable-native-sidecar": "true",
    });
    let metadata = json!({"labels": {RUN_LABEL: drill.name}, "annotations": annotations});
    json!({"backoffLimit": 0, "template": {"metadata": metadata, "spec": pod}})
}

/// The program and the arguments of the drill's container.
fn command(drill: &DrillManifest) -> Vec<&str> {
    let mut command = vec!["/firedrill"];
    command.extend(drill.monitor_arguments.iter().map(String::as_str));
    command.extend(["run", SCENARIO_PATH, "--yes", "--out", "/record"]);
    if drill.config.is_some() {
        command.extend(["--config", CONFIG_PATH]);
    }
    command.extend(drill.arguments.iter().map(String::as_str));
    command
}

/// The environment variables of the drill's container.
fn environment(drill: &DrillManifest) -> Vec<Value> {
    let DrillManifest { name, schedule, .. } = drill;
    let mut env = vec![json!({"name": "TMPDIR", "value": "/record"})];
    for secret in &drill.secrets {
        let source = json!({"secretKeyRef": {"name": name, "key": secret.name}});
        env.push(json!({"name": secret.name, "valueFrom": source}));
    }
    if !schedule.is_empty() {
        let field = format!("metadata.labels['{JOB_LABEL}']");
        env.push(json!({"name": JOB_NAME, "valueFrom": {"fieldRef": {"fieldPath": field}}}));
        let is_hourly = schedule == "@hourly" || schedule.split_whitespace().nth(1) == Some("*");
        if !is_hourly && let Some(zone) = &drill.time_zone {
            env.push(json!({"name": JOB_TIME_ZONE, "value": zone}));
        }
    }
    env
}

/// The tolerations that keep the drill's own taints from evicting its pod.
fn tolerations(drill: &DrillManifest) -> Vec<Value> {
    drill
        .taints
        .iter()
        .filter(|taint| taint.effect == TaintEffect::NoExecute)
        .map(|taint| json!({"key": taint.key, "value": taint.value, "effect": "NoExecute"}))
        .collect()
}

/// A comment that describes the necessary Secret.
fn secret_comment(drill: &DrillManifest) -> String {
    let DrillManifest { name, namespace, secrets, .. } = drill;
    if secrets.is_empty() {
        return String::new();
    }
    let width = secrets.iter().map(|key| key.name.len()).max().unwrap_or_default();
    let keys = secrets.iter().map(|key| format!("#   {:<width$}  {}\n", key.name, key.field));
    // A file of variables has one line for each.
    let has_lines =
        secrets.iter().any(|key| key.value.reveal().is_some_and(|it| it.contains('\n')));
    let (source, option) = if has_lines {
        ("a file for each key", "--from-file=KEY=FILE...")
    } else {
        ("a file with a line KEY=VALUE for each", "--from-env-file=FILE")
    };
    format!(
        "# The drill reads secrets from the Secret {name} in namespace {namespace}.\n\
         # It needs these keys, each for a field of the scenario:\n{}\
         # To create it from {source}:\n\
         #   kubectl --namespace {namespace} create secret generic {name} {option}\n",
        keys.collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::selection::PodSelector;
    use crate::permissions::discovery;

    fn drill(scenario: &str) -> DrillManifest {
        DrillManifest {
            name: "firedrill-x".into(),
            namespace: "db".into(),
            schedule: "0 3 * * *".into(),
            time_zone: None,
            image: "registry.example.com/firedrill:1".into(),
            pull_policy: "IfNotPresent".into(),
            scenario: scenario.into(),
            config: None,
            files: vec![],
            monitor_arguments: vec![],
            arguments: vec!["--set".into(), "workload.rate=\"9\"/s".into()],
            claim: None,
            resources: PodResources::for_drill(&[], &[]),
            secrets: vec![],
            taints: BTreeSet::new(),
        }
    }

    fn objects(text: &str) -> Vec<serde_json::Value> {
        let documents = text.split("---\n");
        documents.map(|document| serde_yaml::from_str(document).unwrap()).collect()
    }

    #[test]
    fn any_scenario_text_survives_yaml() {
        for scenario in [
            "name: x\n",
            "\n  name: x\n\n\tafter: 'a tab'\n  # {end}\n",
            "name: x",
            "name: x\r\nother: y\r\n",
            "name: x\n\n\n",
            "\n",
            "",
            "name: \u{85}x\u{2028}\n",
        ] {
            let objects = objects(&cron_job(&drill(scenario)));
            assert_eq!(objects[0]["data"]["scenario.yaml"], scenario, "{scenario:?}");
        }
    }

    #[test]
    fn texts_that_kubectl_would_read_as_other_types_are_quoted() {
        for word in
            ["1", "010", "0x1f", "1e3", "1_000", "yes", "No", "on", "y", "true", "null", "~"]
        {
            let arguments = vec![word.into()];
            let text = cron_job(&DrillManifest { arguments, ..drill("name: x\n") });
            assert!(text.contains(&format!("- \"{word}\"\n")), "{word}: {text}");
        }
    }

    #[test]
    fn configuration_file_reaches_the_pod() {
        let config = Some("probes: []\nnotify: []\n".to_string());
        let objects = objects(&cron_job(&DrillManifest { config, ..drill("name: x\n") }));
        assert_eq!(objects[0]["data"]["scenario.yaml"], "name: x\n");
        assert_eq!(objects[0]["data"]["firedrill.yaml"], "probes: []\nnotify: []\n");
        let job = &objects[1]["spec"]["jobTemplate"]["spec"]["template"]["spec"];
        let command = job["containers"][0]["command"].as_array().unwrap();
        let option = command.iter().position(|argument| argument == "--config").unwrap();
        assert_eq!(command[option + 1], CONFIG_PATH);
    }

    #[test]
    fn secret_values_are_not_printed() {
        let value = Secret::literal("kept-in-the-cluster");
        let key =
            SecretKey { name: "REDIS_PASSWORD".into(), field: "workload.client.x".into(), value };
        let text = cron_job(&DrillManifest { secrets: vec![key], ..drill("name: x\n") });
        assert!(!text.contains("kept-in-the-cluster"), "{text}");
        assert!(
            text.starts_with("# The drill reads secrets from the Secret firedrill-x"),
            "{text}"
        );
        let container =
            &objects(&text)[1]["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0];
        let source = serde_json::json!({"name": "firedrill-x", "key": "REDIS_PASSWORD"});
        assert_eq!(container["env"][1]["valueFrom"]["secretKeyRef"], source);
    }

    #[test]
    fn only_pods_of_a_schedule_learn_their_time() {
        let variables = |schedule: &str| -> Vec<serde_json::Value> {
            let schedule = schedule.into();
            let time_zone = Some("Europe/Berlin".into());
            let text = cron_job(&DrillManifest { schedule, time_zone, ..drill("name: x\n") });
            let pod = &objects(&text)[1]["spec"]["jobTemplate"]["spec"]["template"]["spec"];
            let all = pod["containers"][0]["env"].as_array().unwrap();
            all[1..].iter().map(|variable| variable["name"].clone()).collect()
        };
        assert_eq!(variables("30 2 * * *"), [JOB_NAME, JOB_TIME_ZONE]);
        assert_eq!(variables("30 * * * *"), [JOB_NAME]);
        assert!(variables("").is_empty());
    }

    #[test]
    fn record_goes_to_the_claim() {
        let volume = |claim: Option<&str>| {
            let drill = DrillManifest { claim: claim.map(String::from), ..drill("name: x\n") };
            let job = &objects(&cron_job(&drill))[1]["spec"]["jobTemplate"]["spec"];
            job["template"]["spec"]["volumes"][1].clone()
        };
        let work = |key: &str, source| serde_json::json!({"name": "work", key: source});
        let claimed = serde_json::json!({"claimName": "records"});
        assert_eq!(volume(Some("records")), work("persistentVolumeClaim", claimed));
        assert_eq!(volume(None), work("emptyDir", serde_json::json!({})));
    }

    #[test]
    fn drills_do_not_overlap_or_retry() {
        let objects = objects(&cron_job(&drill("name: x\n")));
        let spec = &objects[1]["spec"];
        assert_eq!(
            (&spec["concurrencyPolicy"], &spec["schedule"]),
            (&"Forbid".into(), &"0 3 * * *".into())
        );
        let job = &spec["jobTemplate"]["spec"];
        assert_eq!(
            (&job["backoffLimit"], &job["template"]["spec"]["restartPolicy"]),
            (&0.into(), &"Never".into())
        );
        let command = &job["template"]["spec"]["containers"][0]["command"];
        assert_eq!(command[7], "workload.rate=\"9\"/s");
        // The sidecar outlives the drill's process, and reads its journal.
        let cleanup = &job["template"]["spec"]["initContainers"][0];
        assert_eq!(cleanup["restartPolicy"], "Always");
        assert_eq!(cleanup["volumeMounts"][0]["mountPath"], "/record");
        // The label excludes the drill's own pod from its nodes.
        assert_eq!(job["template"]["metadata"]["labels"][RUN_LABEL], "firedrill-x");
    }

    #[test]
    fn only_machine_permissions_need_a_cluster_role() {
        let kinds = |machines: bool| -> Vec<String> {
            // YAML would read this namespace as a number.
            let namespace = "1";
            let permissions = discovery(&[&PodSelector::StatefulSet("etcd".into())], machines);
            let objects = objects(&rbac(&permissions, "firedrill-x", namespace));
            assert_eq!(objects[0]["metadata"]["namespace"], namespace);
            objects.iter().map(|object| object["kind"].as_str().unwrap().to_string()).collect()
        };
        assert_eq!(kinds(false), ["ServiceAccount", "Role", "RoleBinding"]);
        let all = ["ServiceAccount", "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding"];
        assert_eq!(kinds(true), all);
    }

    #[test]
    fn pod_tolerates_the_evicting_taints_of_its_drill() {
        let taint = |effect| Taint { key: "broken".into(), value: "1".into(), effect };
        let taints = [TaintEffect::NoSchedule, TaintEffect::NoExecute].map(taint).into();
        let objects = objects(&cron_job(&DrillManifest { taints, ..drill("name: x\n") }));
        let pod = &objects[1]["spec"]["jobTemplate"]["spec"]["template"]["spec"];
        let expected = serde_json::json!([{"key": "broken", "value": "1", "effect": "NoExecute"}]);
        assert_eq!(pod["tolerations"], expected);
    }
}
