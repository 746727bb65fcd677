//! Describes Deployments and StatefulSets, for `firedrill new --from`. Reads no Secret.

use kube::api::ListParams;
use serde_json::Value;

use crate::cluster::{self, Which};
use crate::error::{Lookup, SetupError};
use firedrill_scenario::draft::Component;
use firedrill_target::Refused;
use firedrill_target::restore_kubernetes::Kind;

/// Reads these controllers.
pub async fn components(
    which: &Which,
    controllers: &[(Kind, String)],
) -> Result<Vec<Component>, Refused> {
    let cluster = cluster::connect(which).await?;
    // Without the permission, the scenario names no Service.
    let services = cluster.dynamic_api("v1", "Service", "services");
    let services = services.list(&ListParams::default()).await.map(|all| all.items);
    let services = services.unwrap_or_default().into_iter();
    let services: Vec<_> =
        services.filter_map(|mut s| Some((s.metadata.name?, s.data["spec"].take()))).collect();
    let mut found = vec![];
    for (kind, name) in controllers {
        let (api, field) = match kind {
            Kind::Deployment => {
                (cluster.dynamic_api("apps/v1", "Deployment", "deployments"), "deployment")
            }
            Kind::StatefulSet => {
                (cluster.dynamic_api("apps/v1", "StatefulSet", "statefulsets"), "statefulset")
            }
        };
        let lookup = Lookup::Controller(*kind, name.clone());
        let failed = |e: kube::Error| SetupError::Lookup { lookup, cause: e.into(), roles: None };
        let controller = api.get(name).await.map_err(failed)?;
        found.push(component(name, field, &controller.data["spec"], &services));
    }
    Ok(found)
}

fn items<'a>(object: &'a Value, field: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    object[field].as_array().into_iter().flatten()
}

/// The TCP ports of a Service as `NAME:PORT`, each with its target port, if it has an address and selects such pods.
fn service_ports(name: &str, service: &Value, template: &Value) -> Vec<(String, Option<u16>)> {
    let is_label = |(key, value): (&String, &Value)| template["metadata"]["labels"][key] == *value;
    let selector = service["selector"].as_object().filter(|selector| !selector.is_empty());
    if service["clusterIP"] == "None" || !selector.is_some_and(|all| all.iter().all(is_label)) {
        return vec![];
    }
    let number = |target: &Value| {
        let mut declared = items(&template["spec"], "containers").flat_map(|c| items(c, "ports"));
        let named = declared.find(|port| port["name"] == *target);
        u16::try_from(named.map_or(target, |port| &port["containerPort"]).as_u64()?).ok()
    };
    let ports = items(service, "ports").filter(|port| port["protocol"] == "TCP");
    ports.map(|port| (format!("{name}:{}", port["port"]), number(&port["targetPort"]))).collect()
}

/// Describes the pod's default container, else the first one with a port, else the first.
fn component(
    name: &str,
    kind: &'static str,
    spec: &Value,
    services: &[(String, Value)],
) -> Component {
    let (metadata, pod) = (&spec["template"]["metadata"], &spec["template"]["spec"]);
    let default = &metadata["annotations"]["kubectl.kubernetes.io/default-container"];
    let container = items(pod, "containers").find(|container| container["name"] == *default);
    let container = container.or_else(|| items(pod, "containers").find(|c| c["ports"].is_array()));
    let container = container.unwrap_or(&pod["containers"][0]);
    let text = |value: &Value| value.as_str().map(String::from);
    let declared = items(container, "ports").filter(|port| port["protocol"] != "UDP");
    let probed =
        ["httpGet", "tcpSocket"].map(|action| &container["readinessProbe"][action]["port"]);
    let ports = declared.map(|port| &port["containerPort"]).chain(probed);
    let words = items(container, "command").chain(items(container, "args")).filter_map(text);
    let env = items(container, "env").filter_map(|v| Some((text(&v["name"])?, text(&v["value"]))));
    let labels = metadata["labels"].as_object().into_iter().flatten();
    let probe = &container["readinessProbe"]["httpGet"];
    let named = items(container, "ports").find(|port| port["name"] == probe["port"]);
    let port = named.map_or(&probe["port"], |port| &port["containerPort"]);
    let health_check = text(&probe["path"]).map(|path| format!("http://localhost:{port}{path}"));
    let probe_words = items(&container["readinessProbe"]["exec"], "command").filter_map(text);
    Component {
        name: name.into(),
        kind,
        image: text(&container["image"]).unwrap_or_default(),
        command: words.collect::<Vec<_>>().join(" "),
        replicas: spec["replicas"].as_u64().and_then(|n| n.try_into().ok()).unwrap_or(1),
        ports: ports.filter_map(|port| port.as_u64()?.try_into().ok()).collect(),
        is_published: false,
        services: services
            .iter()
            .flat_map(|(n, s)| service_ports(n, s, &spec["template"]))
            .collect(),
        labels: labels.filter_map(|(key, value)| Some((key.clone(), text(value)?))).collect(),
        env: env.collect(),
        restart: "always".into(),
        health_check: health_check.unwrap_or_else(|| Vec::from_iter(probe_words).join(" ")),
        aliases: Vec::from_iter(text(&spec["serviceName"])),
        mounts: items(container, "volumeMounts").filter_map(|m| text(&m["mountPath"])).collect(),
        ..Component::default()
    }
}
