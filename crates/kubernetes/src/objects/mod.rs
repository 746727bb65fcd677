//! Kubernetes API objects with only the fields that a drill uses (Kubernetes API reference, 1.33). Other fields are
//! ignored. This loses no data, because firedrill changes objects only with patches.
//!
//! k8s-openapi's types are not used, because parsing complete pods adds 0.7 MB of code, and this binary is also the
//! agent's image.
//!
//! May use no other module of this crate.

pub(crate) mod annotations;
pub(crate) mod container_status;
pub(crate) mod crashes;
pub(crate) mod exit_cause;
pub(crate) mod labels;
pub(crate) mod managers;
pub(crate) mod namespace;
pub(crate) mod pod;
pub(crate) mod pod_identity;
pub(crate) mod pod_limits;
pub(crate) mod pod_loss;
pub(crate) mod pod_version;
pub(crate) mod rbac;
pub(crate) mod selection;
pub(crate) mod volumes;

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use kube::core::{ClusterResourceScope, NamespaceResourceScope};
use kube::{Resource, api};
use serde::{Deserialize, Serialize};

/// The annotation that records the changes.
pub(crate) const MARK_ANNOTATION: &str = "firedrill.held";

/// The kind and name of a pod's controller.
pub(super) type Workload = (String, String);

/// Implements the trait that kube needs to request an object.
macro_rules! resource {
    ($object:ident, $group:literal, $plural:literal, $scope:ty) => {
        impl Resource for $object {
            type DynamicType = ();
            type Scope = $scope;
            fn kind((): &()) -> Cow<'_, str> {
                stringify!($object).into()
            }
            fn group((): &()) -> Cow<'_, str> {
                $group.into()
            }
            fn version((): &()) -> Cow<'_, str> {
                "v1".into()
            }
            fn plural((): &()) -> Cow<'_, str> {
                $plural.into()
            }
            fn meta(&self) -> &ObjectMeta {
                &self.metadata
            }
            fn meta_mut(&mut self) -> &mut ObjectMeta {
                &mut self.metadata
            }
        }
    };
}

macro_rules! objects {
    ($($(#[$doc:meta])* $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* })*) => {
        $(
            $(#[$doc])*
            #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
            #[serde(rename_all = "camelCase", default)]
            pub(super) struct $name {
                $($(#[$field_meta])* pub $field: $type,)*
            }
        )*
    };
}

resource!(Pod, "", "pods", NamespaceResourceScope);
resource!(Node, "", "nodes", ClusterResourceScope);
resource!(PersistentVolume, "", "persistentvolumes", ClusterResourceScope);
resource!(Event, "", "events", NamespaceResourceScope);
resource!(ServiceAccount, "", "serviceaccounts", NamespaceResourceScope);
resource!(Service, "", "services", NamespaceResourceScope);
resource!(Ingress, "networking.k8s.io", "ingresses", NamespaceResourceScope);
resource!(EndpointSlice, "discovery.k8s.io", "endpointslices", NamespaceResourceScope);
resource!(
    SelfSubjectAccessReview,
    "authorization.k8s.io",
    "selfsubjectaccessreviews",
    ClusterResourceScope
);

impl api::Attach for Pod {}
impl api::Ephemeral for Pod {}
impl api::Evict for Pod {}
impl api::Execute for Pod {}
impl api::Log for Pod {}
impl api::Portforward for Pod {}

objects! {
    Pod {
        metadata: ObjectMeta,
        #[serde(skip_serializing_if = "Option::is_none")]
        spec: Option<PodSpec>,
        #[serde(skip_serializing_if = "Option::is_none")]
        status: Option<PodStatus>,
    }
    PodSpec {
        containers: Vec<Container>,
        ephemeral_containers: Option<Vec<EphemeralContainer>>,
        host_network: Option<bool>,
        host_users: Option<bool>,
        image_pull_secrets: Option<Vec<Reference>>,
        #[serde(skip_serializing)]
        init_containers: Vec<Container>,
        node_name: Option<String>,
        #[serde(skip_serializing)]
        restart_policy: String,
        runtime_class_name: Option<String>,
        share_process_namespace: Option<bool>,
        termination_grace_period_seconds: Option<u64>,
        tolerations: Option<Vec<Toleration>>,
        #[serde(skip_serializing)]
        volumes: Vec<Volume>,
    }
    Volume {
        name: String,
        config_map: Option<Reference>,
        empty_dir: Option<serde_json::Value>,
        ephemeral: Option<serde_json::Value>,
        host_path: Option<serde_json::Value>,
        persistent_volume_claim: Option<serde_json::Value>,
    }
    Toleration {
        key: String,
        operator: String,
        value: String,
        effect: String,
        toleration_seconds: Option<i64>,
    }
    Container {
        name: String,
        #[serde(skip_serializing)]
        image: String,
        #[serde(skip_serializing)]
        image_pull_policy: Option<String>,
        #[serde(skip_serializing)]
        command: serde_json::Value,
        #[serde(skip_serializing)]
        args: serde_json::Value,
        #[serde(skip_serializing)]
        env: serde_json::Value,
        #[serde(skip_serializing)]
        env_from: serde_json::Value,
        #[serde(skip_serializing)]
        lifecycle: serde_json::Value,
        liveness_probe: Option<Probe>,
        readiness_probe: Option<Probe>,
        ports: Option<Vec<ContainerPort>>,
        #[serde(skip_serializing)]
        resize_policy: Vec<ResizePolicy>,
        #[serde(skip_serializing)]
        resources: Resources,
        #[serde(skip_serializing)]
        restart_policy: String,
        #[serde(skip_serializing)]
        security_context: serde_json::Value,
    }
    ResizePolicy {
        resource_name: String,
        restart_policy: String,
    }
    /// Quantities by the name of their resource.
    Resources {
        limits: std::collections::BTreeMap<String, String>,
        requests: std::collections::BTreeMap<String, String>,
    }
    ContainerPort {
        container_port: u16,
        #[serde(skip_serializing)]
        name: String,
    }
    Probe {
        http_get: Option<ProbeAction>,
        tcp_socket: Option<ProbeAction>,
        #[serde(skip_serializing)]
        grpc: Option<ProbeAction>,
    }
    ProbeAction {
        /// A number, or the name of a declared port.
        port: serde_json::Value,
        #[serde(skip_serializing)]
        scheme: String,
    }
    EphemeralContainer {
        name: String,
        env: Option<Vec<Variable>>,
    }
    Variable {
        name: String,
        value: Option<String>,
    }
    PodStatus {
        conditions: Option<Vec<Condition>>,
        container_statuses: Option<Vec<ContainerStatus>>,
        ephemeral_container_statuses: Option<Vec<ContainerStatus>>,
        #[serde(rename = "hostIP")]
        host_ip: Option<String>,
        #[serde(rename = "hostIPs")]
        host_ips: Option<Vec<PodIp>>,
        init_container_statuses: Option<Vec<ContainerStatus>>,
        message: Option<String>,
        phase: Option<String>,
        #[serde(rename = "podIPs")]
        pod_ips: Option<Vec<PodIp>>,
        #[serde(skip_serializing)]
        qos_class: String,
    }
    PodIp {
        ip: String,
    }
    ContainerStatus {
        name: String,
        #[serde(rename = "containerID")]
        container_id: Option<String>,
        #[serde(rename = "imageID")]
        image_id: String,
        last_state: Option<ContainerState>,
        /// Those that are in effect.
        #[serde(skip_serializing)]
        resources: Resources,
        restart_count: i32,
        state: Option<ContainerState>,
    }
    ContainerState {
        running: Option<Running>,
        terminated: Option<Terminated>,
        waiting: Option<Waiting>,
    }
    Running {}
    Terminated {
        exit_code: i32,
        message: Option<String>,
        reason: Option<String>,
        signal: Option<i32>,
    }
    Waiting {
        message: Option<String>,
        reason: Option<String>,
    }
    /// A condition of a pod or a Kubernetes node.
    Condition {
        #[serde(rename = "type")]
        type_: String,
        status: String,
        reason: Option<String>,
        message: Option<String>,
    }

    Node {
        metadata: ObjectMeta,
        spec: Option<NodeSpec>,
        status: Option<NodeStatus>,
    }
    NodeSpec {
        taints: Option<Vec<Taint>>,
        unschedulable: Option<bool>,
    }
    NodeStatus {
        conditions: Option<Vec<Condition>>,
        node_info: Option<NodeInfo>,
    }
    NodeInfo {
        kernel_version: String,
        architecture: Option<String>,
    }
    /// Has all fields of the API, because a patch writes back all taints of a Kubernetes node.
    #[derive(Eq)]
    Taint {
        key: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        value: Option<String>,
        effect: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        time_added: Option<String>,
    }

    PersistentVolume {
        metadata: ObjectMeta,
        spec: PersistentVolumeSpec,
    }
    PersistentVolumeSpec {
        node_affinity: VolumeAffinity,
    }
    VolumeAffinity {
        required: NodeSelector,
    }
    /// Selects the Kubernetes nodes that match any term.
    NodeSelector {
        node_selector_terms: Vec<NodeSelectorTerm>,
    }
    /// Selects those that meet all requirements.
    NodeSelectorTerm {
        match_expressions: Vec<NodeRequirement>,
        match_fields: Vec<NodeRequirement>,
    }
    NodeRequirement {
        key: String,
        operator: String,
        values: Vec<String>,
    }

    ServiceAccount {
        metadata: ObjectMeta,
    }

    /// A StatefulSet, a Deployment or a DaemonSet.
    Controller {
        metadata: ObjectMeta,
        spec: ControllerSpec,
        status: RolloutStatus,
    }
    ControllerSpec {
        replicas: Option<i32>,
        selector: LabelSelector,
        paused: Option<bool>,
        min_ready_seconds: u64,
        revision_history_limit: Option<i32>,
        update_strategy: Option<UpdateStrategy>,
        persistent_volume_claim_retention_policy: RetentionPolicy,
        volume_claim_templates: Vec<ClaimTemplate>,
    }
    /// What happens to the volumes of a StatefulSet's pods.
    RetentionPolicy {
        when_scaled: String,
    }
    ClaimTemplate {
        metadata: ObjectMeta,
    }
    /// When a StatefulSet or a DaemonSet replaces its pods.
    UpdateStrategy {
        #[serde(rename = "type")]
        type_: Option<String>,
        rolling_update: RollingUpdate,
    }
    RollingUpdate {
        /// The pods with lower numbers keep their revision.
        partition: u32,
    }
    /// The progress of a rollout. Only StatefulSets have revisions.
    RolloutStatus {
        current_revision: Option<String>,
        observed_generation: Option<i64>,
        ready_replicas: Option<i32>,
        replicas: Option<i32>,
        update_revision: Option<String>,
        updated_replicas: Option<i32>,
        /// A DaemonSet has these three instead of the numbers of replicas.
        desired_number_scheduled: i32,
        number_ready: i32,
        updated_number_scheduled: i32,
    }

    Service {
        metadata: ObjectMeta,
        spec: ServiceSpec,
    }
    ServiceSpec {
        /// `None` is the text for a headless Service.
        #[serde(rename = "clusterIP")]
        cluster_ip: String,
        #[serde(rename = "clusterIPs")]
        cluster_ips: Vec<String>,
        ports: Vec<ServicePort>,
        selector: std::collections::BTreeMap<String, String>,
    }
    ServicePort {
        name: String,
        port: u16,
        protocol: Option<String>,
    }

    Ingress {
        metadata: ObjectMeta,
        spec: IngressSpec,
        status: IngressStatus,
    }
    IngressSpec {
        rules: Vec<IngressRule>,
        tls: Vec<IngressTls>,
    }
    IngressRule {
        host: Option<String>,
    }
    IngressTls {
        hosts: Vec<String>,
    }
    IngressStatus {
        load_balancer: LoadBalancer,
    }
    LoadBalancer {
        ingress: Vec<LoadBalancerAddress>,
    }
    LoadBalancerAddress {
        ip: Option<String>,
        hostname: Option<String>,
    }

    EndpointSlice {
        metadata: ObjectMeta,
        /// The API uses `null` for an empty list.
        endpoints: Option<Vec<Endpoint>>,
        ports: Option<Vec<EndpointPort>>,
    }
    EndpointPort {
        name: Option<String>,
        port: Option<u16>,
    }
    Endpoint {
        addresses: Vec<String>,
        conditions: Option<EndpointConditions>,
        target_ref: Option<Reference>,
        zone: Option<String>,
    }
    EndpointConditions {
        ready: Option<bool>,
        serving: Option<bool>,
        terminating: Option<bool>,
    }
    Reference {
        api_version: Option<String>,
        kind: Option<String>,
        namespace: Option<String>,
        name: Option<String>,
        uid: Option<String>,
        field_path: Option<String>,
    }

    /// Has its API version and kind, because firedrill also creates Events.
    Event {
        api_version: String,
        kind: String,
        metadata: ObjectMeta,
        involved_object: Reference,
        #[serde(rename = "type")]
        type_: Option<String>,
        reason: Option<String>,
        message: Option<String>,
        action: Option<String>,
        count: Option<i32>,
        first_timestamp: Option<String>,
        last_timestamp: Option<String>,
        event_time: Option<String>,
        source: EventSource,
        reporting_component: String,
        reporting_instance: String,
    }
    EventSource {
        component: Option<String>,
    }

    /// Asks the cluster whether the current account has a permission.
    SelfSubjectAccessReview {
        api_version: String,
        kind: String,
        metadata: ObjectMeta,
        spec: AccessReviewSpec,
        #[serde(skip_serializing)]
        status: Option<AccessReviewStatus>,
    }
    AccessReviewSpec {
        resource_attributes: Attributes,
    }
    Attributes {
        group: String,
        name: String,
        namespace: String,
        resource: String,
        subresource: String,
        verb: String,
    }
    AccessReviewStatus {
        allowed: bool,
    }
}
