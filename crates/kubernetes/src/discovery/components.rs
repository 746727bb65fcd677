//! Describes the pods of controllers, of Services and of custom resources, for `firedrill new --from`.

use std::collections::BTreeSet;

use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams};
use serde_json::Value;

use crate::api::cluster::{self, Cluster, Which};
use crate::discovery::custom_resources;
use crate::discovery::discover::{TOPOLOGY_LABEL, list_pods, zone_labels};
use crate::discovery::environment::Environment;
use crate::discovery::operators::Operators;
use crate::discovery::workloads::{
    FOLLOWER_ROLES, LEADER_ROLES, Workload, is_role, lasting_labels,
};
use crate::discovery::zones::ZoneLabels;
use crate::error::{Lookup, SetupError};
use crate::objects::Pod;
use crate::objects::namespace::NamespaceId;
use crate::objects::selection::{PodSelector, workload};
use firedrill_platform::Refused;
use firedrill_platform::restore_kubernetes::Kind;
use firedrill_starter::draft::{Component, Operator};

/// Reads these objects, each with its namespace if it names one, its kind as kubectl takes it, and its name.
pub async fn components(
    which: &Which,
    objects: &[(Option<String>, String, String)],
) -> Result<Vec<Component>, Refused> {
    let home = cluster::connect(which).await?;
    // Without the permission to list the Kubernetes nodes, no zone is known.
    let machines = home.machines().list(&ListParams::default()).await.map(|all| all.items);
    let zones = zone_labels(&machines.unwrap_or_default(), &[TOPOLOGY_LABEL]);
    let mut found: Vec<Component> = vec![];
    for (namespace, kind, name) in objects {
        let cluster = match namespace {
            Some(namespace) => home.at(&NamespaceId::new(namespace)),
            None => home.clone(),
        };
        let is_elsewhere = cluster.namespace_id() != home.namespace_id();
        let services = list_services(&cluster).await;
        for workload in workloads(&cluster, kind, name).await? {
            let mut component = describe(&cluster, name, workload, &services, &zones).await?;
            if found.iter().any(|other| other.name == component.name) {
                component.name += &format!("-{}", cluster.namespace);
            }
            component.namespace = is_elsewhere.then(|| cluster.namespace.clone());
            found.push(component);
        }
    }
    Ok(found)
}

/// The workloads that an object stands for.
async fn workloads(cluster: &Cluster, kind: &str, name: &str) -> Result<Vec<Workload>, SetupError> {
    let kind = kind.to_lowercase();
    let controller = match kind.trim_end_matches(".apps") {
        "deployment" | "deployments" | "deploy" => Kind::Deployment,
        "statefulset" | "statefulsets" | "sts" => Kind::StatefulSet,
        "daemonset" | "daemonsets" | "ds" => Kind::DaemonSet,
        "service" | "services" | "svc" => return Ok(vec![pods_of_service(cluster, name).await?]),
        _ => return custom_resources::workloads(cluster, &kind, name).await,
    };
    Ok(vec![Workload::Controller(controller, name.into())])
}

/// Describes a workload. One without a name of its own gets `name`.
async fn describe(
    cluster: &Cluster,
    name: &str,
    workload: Workload,
    services: &[(String, Value)],
    zones: &ZoneLabels,
) -> Result<Component, SetupError> {
    let (name, selection, spec) = match workload {
        Workload::Controller(kind, name) => {
            let spec = controller_spec(cluster, kind, &name).await?;
            (name.clone(), (kind.field(), name), spec)
        }
        Workload::Pods(selector, spec) => (name.into(), ("selector", selector), spec),
    };
    let template = &spec["template"];
    let component = component(&name, &spec, services);
    let pods = pods_of(cluster, &component, &selection).await;
    let Environment { env, secret_variables, secrets } =
        Environment::read(cluster, &template["spec"], main_container(template)).await;
    Ok(Component {
        operators: operators_of(cluster, &pods).await,
        machine_zones: pods.iter().filter_map(|pod| zone_of(pod, zones)).collect(),
        selection: Some(selection),
        leader_label: services.iter().find_map(|(_, service)| leader_label(service, template)),
        env,
        secret_variables,
        secrets,
        ..component
    })
}

/// The name and the specification of each Service. Without the permission to list them, the scenario names no Service.
async fn list_services(cluster: &Cluster) -> Vec<(String, Value)> {
    let api = cluster.dynamic_api("v1", "Service", "services");
    let Ok(listed) = api.list(&ListParams::default()).await else { return vec![] };
    let mut services = vec![];
    for mut service in listed.items {
        let Some(name) = service.metadata.name else { continue };
        let mut spec = service.data["spec"].take();
        infer_selector(cluster, &name, &mut spec).await;
        services.push((name, spec));
    }
    services
}

/// Reads the specification of a controller.
async fn controller_spec(cluster: &Cluster, kind: Kind, name: &str) -> Result<Value, SetupError> {
    let mut controller = cluster
        .controllers(kind)
        .get(name)
        .await
        .map_err(failed(Lookup::Controller(kind, name.into())))?;
    Ok(controller.data["spec"].take())
}

/// The pods of a component, as far as they can be found. `selection`: how the scenario selects them.
async fn pods_of(cluster: &Cluster, component: &Component, selection: &(&str, String)) -> Vec<Pod> {
    let labels: Vec<String> =
        component.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let selector = match selection {
        ("selector", selector) => selector.clone(),
        _ => labels.join(","),
    };
    list_pods(cluster, &selector, |_| true).await.unwrap_or_default()
}

fn zone_of(pod: &Pod, zones: &ZoneLabels) -> Option<String> {
    zones.get(pod.spec.as_ref()?.node_name.as_ref()?)?.clone()
}

/// The workloads of the operators of these pods, as far as they can be found.
async fn operators_of(cluster: &Cluster, pods: &[Pod]) -> BTreeSet<Operator> {
    let mut found = BTreeSet::new();
    let Some(pod) = pods.first() else { return found };
    let mut operators = Operators::read(cluster.clone()).await;
    for sign in operators.signs(pod).await {
        for pod in operators.pods(&sign).await.unwrap_or_default() {
            let Some((kind, name)) = workload(&pod) else { continue };
            let Some(kind) = Kind::ALL.into_iter().find(|one| one.name() == kind) else { continue };
            found.insert(Operator {
                name,
                kind: kind.field(),
                namespace: pod.namespace().unwrap_or_default(),
            });
        }
    }
    found
}

fn failed(lookup: Lookup) -> impl FnOnce(kube::Error) -> SetupError {
    |e| SetupError::Lookup { lookup, cause: e.into(), roles: None }
}

/// The pods of a Service, in any role.
async fn pods_of_service(cluster: &Cluster, name: &str) -> Result<Workload, SetupError> {
    let service = cluster.dynamic_api("v1", "Service", "services").get(name).await;
    let mut service =
        service.map_err(failed(Lookup::EntryPoint("Service", name.into())))?.data["spec"].take();
    infer_selector(cluster, name, &mut service).await;
    let (roles, labels): (Vec<_>, Vec<_>) = selected_labels(&service)
        .partition(|label| is_role(*label, &LEADER_ROLES) || is_role(*label, &FOLLOWER_ROLES));
    let mut selector =
        labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",");
    let pods = cluster
        .dynamic_api("v1", "Pod", "pods")
        .list(&ListParams::default().labels(&selector))
        .await;
    let mut pods = pods.map_err(failed(Lookup::Pods))?.items;
    if !selector.is_empty()
        && let Some((role, _)) = roles.first()
        && let Some((key, value)) = member_label(&pods, role)
    {
        pods.retain(|pod| pod.labels().get(&key) == Some(&value));
        selector += &format!(",{key}={value}");
    }
    if pods.is_empty() || selector.is_empty() {
        let namespace = cluster.namespace.clone();
        return Err(SetupError::NoPods { namespace, selector: PodSelector::Labels(selector) });
    }
    Ok(Workload::of_pods(selector, &pods))
}

/// Gives a Service without a selector the labels of a pod among its endpoints. Patroni writes those itself.
async fn infer_selector(cluster: &Cluster, name: &str, service: &mut Value) -> Option<()> {
    selected_labels(service).next().is_none().then_some(())?;
    let own = ListParams::default().labels(&format!("kubernetes.io/service-name={name}"));
    let slices = cluster
        .dynamic_api("discovery.k8s.io/v1", "EndpointSlice", "endpointslices")
        .list(&own)
        .await
        .ok()?;
    let address =
        slices.iter().find_map(|slice| slice.data["endpoints"][0]["addresses"][0].as_str())?;
    let there =
        ListParams::default().fields(&format!("status.podIP={address},status.phase=Running"));
    let pod = cluster.dynamic_api("v1", "Pod", "pods").list(&there).await.ok()?.items.pop()?;
    // A pod in the network of its host only shares the address.
    (pod.data["spec"]["hostNetwork"] != true).then_some(())?;
    service["selector"] = lasting_labels(&pod).map(|(key, value)| (key, value.as_str())).collect();
    Some(())
}

/// A label that tells the pods with a `role` from those that only belong to them, such as poolers and backup jobs. The
/// role itself would not do, because a new member gets it only when it is ready.
fn member_label(pods: &[DynamicObject], role: &str) -> Option<(String, String)> {
    let has = |pod: &DynamicObject, (key, value): (&String, &String)| {
        pod.labels().get(key) == Some(value)
    };
    let members = || pods.iter().filter(|pod| pod.labels().contains_key(role));
    let shared = lasting_labels(members().next()?).filter(|&(key, value)| {
        !is_role((key, value), &LEADER_ROLES)
            && !is_role((key, value), &FOLLOWER_ROLES)
            && members().all(|pod| has(pod, (key, value)))
            && !pods.iter().all(|pod| has(pod, (key, value)))
    });
    shared
        .min_by_key(|(key, _)| !key.to_lowercase().ends_with("role"))
        .map(|(key, value)| (key.clone(), value.clone()))
}

fn selected_labels(service: &Value) -> impl Iterator<Item = (&str, &str)> {
    let all = service["selector"].as_object().into_iter().flatten();
    all.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
}

/// The label by which a Service selects the leader among the pods of a template.
fn leader_label(service: &Value, template: &Value) -> Option<String> {
    let (roles, others): (Vec<_>, Vec<_>) =
        selected_labels(service).partition(|label| is_role(*label, &LEADER_ROLES));
    let metadata = &template["metadata"];
    let (key, value) = roles.first()?;
    // If the template of a controller has that label, all its pods do. Only a pod has a uid.
    let is_fixed = metadata["uid"].is_null() && !metadata["labels"][key].is_null();
    let is_selected =
        !others.is_empty() && others.iter().all(|(key, value)| metadata["labels"][key] == *value);
    (is_selected && !is_fixed).then(|| format!("{key}={value}"))
}

fn items<'a>(object: &'a Value, field: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    object[field].as_array().into_iter().flatten()
}

/// The TCP ports of a Service as `NAME:PORT`, each with its target port, if it has an address and selects such pods.
fn service_ports(name: &str, service: &Value, template: &Value) -> Vec<(String, Option<u16>)> {
    let is_label = |(key, value): (&str, &str)| template["metadata"]["labels"][key] == value;
    let is_selected =
        selected_labels(service).next().is_some() && selected_labels(service).all(is_label);
    if service["clusterIP"] == "None" || !is_selected && leader_label(service, template).is_none() {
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

/// Describes a controller with this specification, by the [`main_container`] of its pods.
fn component(name: &str, spec: &Value, services: &[(String, Value)]) -> Component {
    let template = &spec["template"];
    let container = main_container(template);
    let command: Vec<_> =
        items(container, "command").chain(items(container, "args")).filter_map(text).collect();
    let labels = template["metadata"]["labels"].as_object().into_iter().flatten();
    Component {
        name: name.into(),
        image: text(&container["image"]).unwrap_or_default(),
        command: command.join(" "),
        replicas: spec["replicas"].as_u64().and_then(|n| n.try_into().ok()).unwrap_or(1),
        ports: tcp_ports(container),
        sidecar_ports: items(&template["spec"], "containers")
            .filter(|other| other["name"] != container["name"])
            .flat_map(|other| items(other, "ports"))
            .filter_map(|port| port_number(&port["containerPort"]))
            .collect(),
        is_published: false,
        services: services
            .iter()
            .flat_map(|(name, service)| service_ports(name, service, template))
            .collect(),
        labels: labels.filter_map(|(key, value)| Some((key.clone(), text(value)?))).collect(),
        accepts_agent: ["hostNetwork", "shareProcessNamespace"]
            .iter()
            .all(|field| template["spec"][field] != true),
        restart: "always".into(),
        health_check: health_check(container),
        aliases: text(&spec["serviceName"]).into_iter().collect(),
        mounts: items(container, "volumeMounts").filter_map(|m| text(&m["mountPath"])).collect(),
        ..Component::default()
    }
}

/// The default container of a pod template, else the first one with a port, else the first.
fn main_container(template: &Value) -> &Value {
    let pod = &template["spec"];
    let default = &template["metadata"]["annotations"]["kubectl.kubernetes.io/default-container"];
    items(pod, "containers")
        .find(|container| container["name"] == *default)
        .or_else(|| items(pod, "containers").find(|container| container["ports"].is_array()))
        .unwrap_or(&pod["containers"][0])
}

/// The ports that a container declares, except for UDP, and then that of its readiness probe if it is a number.
fn tcp_ports(container: &Value) -> Vec<u16> {
    let probe = &container["readinessProbe"];
    items(container, "ports")
        .filter(|port| port["protocol"] != "UDP")
        .map(|port| &port["containerPort"])
        .chain([&probe["httpGet"]["port"], &probe["tcpSocket"]["port"]])
        .filter_map(port_number)
        .collect()
}

/// The URL of a container's readiness probe, or else its command. Empty if it has neither.
fn health_check(container: &Value) -> String {
    let probe = &container["readinessProbe"];
    let request = &probe["httpGet"];
    let Some(path) = request["path"].as_str() else {
        let words: Vec<_> = items(&probe["exec"], "command").filter_map(text).collect();
        return words.join(" ");
    };
    // The probe may give its port by name.
    let named = items(container, "ports").find(|port| port["name"] == request["port"]);
    let port = named.map_or(&request["port"], |port| &port["containerPort"]);
    format!("http://localhost:{port}{path}")
}

fn port_number(value: &Value) -> Option<u16> {
    value.as_u64()?.try_into().ok()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(String::from)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn poolers_are_no_members() {
        let pods = [
            json!({"cluster": "db", "name": "pod", "podRole": "instance", "role": "primary"}),
            json!({"cluster": "db", "podRole": "instance"}),
            json!({"cluster": "db", "podRole": "pooler"}),
        ]
        .map(|labels| {
            serde_json::from_value(json!({"metadata": {"name": "pod", "labels": labels}})).unwrap()
        });
        assert_eq!(member_label(&pods, "role"), Some(("podRole".into(), "instance".into())));
        assert_eq!(member_label(&pods[..2], "role"), None);
    }
}
