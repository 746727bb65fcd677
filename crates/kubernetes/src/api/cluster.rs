//! Connects to a cluster, with a kubeconfig file like kubectl or from a pod in the cluster, and describes errors of
//! its API server.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kube::api::DynamicObject;
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use kube::core::ApiResource;
use kube::runtime::utils::Backoff;

use kube::{Api, Client, Config, Resource};

use crate::api::kubeconfig::named_context;
use crate::api::login;
use crate::api::request_timeout;
use crate::error::timeout::REQUEST_TIMEOUT;
use crate::error::{ConnectError, SetupError};
use crate::objects::namespace::NamespaceId;
use crate::objects::{
    Controller, EndpointSlice, Event, Ingress, Node, Pod, SelfSubjectAccessReview, Service,
    ServiceAccount,
};
use firedrill_http::proxy;
use firedrill_platform::restore_kubernetes::Kind;
pub use firedrill_platform::restore_kubernetes::Which;

/// Identifies the same cluster for another process or a later time, when the environment variable or the file's
/// current context may have changed.
pub fn pinned(which: &Which) -> Which {
    let from_environment = std::env::var_os("KUBECONFIG").map(PathBuf::from);
    let single_file = from_environment.filter(|path| !path.to_string_lossy().contains(':'));
    let path = which.kubeconfig.clone().or(single_file);
    let path = path.map(|path| std::path::absolute(&path).unwrap_or(path));
    let config = match &path {
        Some(path) => Kubeconfig::read_from(path),
        None => Kubeconfig::read(),
    };
    let current = config.ok().and_then(|config| config.current_context);
    let context = named_context(which).or(current);
    Which { kubeconfig: path, context, namespace: which.namespace.clone() }
}

/// A connection to a cluster and one of its namespaces.
#[derive(Clone)]
pub(crate) struct Cluster {
    client: Client,
    /// A client that returns a "too many requests" error. The other client retries after one.
    client_without_retries: Client,
    pub namespace: String,
    /// The API server's release: 1.N, or 0 if it is unknown.
    pub release: u32,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_struct("Cluster").field("namespace", &self.namespace).finish_non_exhaustive()
    }
}

impl Cluster {
    #[cfg(test)]
    pub fn from_client(client: Client) -> Cluster {
        let namespace = client.default_namespace().to_string();
        Cluster { client_without_retries: client.clone(), client, namespace, release: 0 }
    }
    pub fn namespace(&self) -> &str {
        &self.namespace
    }
    pub fn namespace_id(&self) -> NamespaceId {
        NamespaceId::new(&self.namespace)
    }
    /// The same connection, for the objects of a namespace.
    pub fn at(&self, namespace: &NamespaceId) -> Cluster {
        Cluster { namespace: namespace.name.clone(), ..self.clone() }
    }
    /// For the objects of all namespaces.
    pub fn everywhere<K: Resource<DynamicType = ()>>(&self) -> Api<K> {
        Api::all(self.client.clone())
    }
    pub fn controllers(&self, kind: Kind) -> Api<DynamicObject> {
        self.dynamic_api("apps/v1", kind.name(), kind.plural())
    }
    pub fn leases(&self) -> Api<DynamicObject> {
        self.dynamic_api("coordination.k8s.io/v1", "Lease", "leases")
    }
    /// Reads a controller.
    pub async fn controller(&self, kind: Kind, name: &str) -> Result<Controller, kube::Error> {
        let found = serde_json::to_value(self.controllers(kind).get(name).await?);
        found.and_then(serde_json::from_value).map_err(kube::Error::SerdeError)
    }
    pub fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    /// For evictions. Does not retry, because a refusal by a disruption budget is a result of the drill.
    pub fn evictions(&self) -> Api<Pod> {
        Api::namespaced(self.client_without_retries.clone(), &self.namespace)
    }
    pub fn events(&self) -> Api<Event> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn endpoint_slices(&self) -> Api<EndpointSlice> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn services(&self) -> Api<Service> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn ingresses(&self) -> Api<Ingress> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn jobs(&self) -> Api<DynamicObject> {
        self.dynamic_api("batch/v1", "Job", "jobs")
    }
    pub fn config_maps(&self) -> Api<DynamicObject> {
        self.dynamic_api("v1", "ConfigMap", "configmaps")
    }
    pub fn secrets(&self) -> Api<DynamicObject> {
        self.dynamic_api("v1", "Secret", "secrets")
    }
    pub fn namespaces(&self) -> Api<DynamicObject> {
        self.cluster_api("v1", "Namespace", "namespaces")
    }
    /// For objects without a namespace, and without a type in `objects`.
    pub fn cluster_api(&self, version: &str, kind: &str, plural: &str) -> Api<DynamicObject> {
        Api::all_with(self.client.clone(), &resource(version, kind, plural))
    }
    /// For objects without a type in `objects`.
    pub fn dynamic_api(&self, version: &str, kind: &str, plural: &str) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.namespace, &resource(version, kind, plural))
    }
    pub fn accounts(&self) -> Api<ServiceAccount> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn reviews(&self) -> Api<SelfSubjectAccessReview> {
        Api::all(self.client.clone())
    }
    pub fn machines(&self) -> Api<Node> {
        Api::all(self.client.clone())
    }
}

fn resource(version: &str, kind: &str, plural: &str) -> ApiResource {
    let (group, release) = version.split_once('/').unwrap_or(("", version));
    ApiResource {
        group: group.into(),
        version: release.into(),
        api_version: version.into(),
        kind: kind.into(),
        plural: plural.into(),
    }
}

/// Connects to a cluster, and checks that its API server responds.
pub(crate) async fn connect(which: &Which) -> Result<Cluster, SetupError> {
    let options = KubeConfigOptions { context: named_context(which), ..Default::default() };
    let mut config = match &which.kubeconfig {
        Some(path) => from_file(path, &options)
            .await
            .map_err(|cause| ConnectError::File { path: path.clone(), cause })?,
        None => match Config::from_kubeconfig(&options).await {
            Ok(config) => config,
            // Do not replace a cluster that the user has named.
            Err(error) if options.context.is_some() || std::env::var_os("KUBECONFIG").is_some() => {
                return Err(ConnectError::Selection(error).into());
            }
            // Without a kubeconfig file, firedrill may run in a pod.
            Err(error) => Config::incluster().map_err(|_| ConnectError::NoConfig(error))?,
        },
    };
    let server = config.cluster_url.to_string();
    if crate::api::kubeconfig::is_in_file(which) {
        let configured_proxy = crate::api::kubeconfig::proxy_url(which);
        config.proxy_url =
            proxy::choose(configured_proxy.as_deref(), &config.cluster_url, proxy::environment)
                .map_err(|e| ConnectError::Proxy(e.into()))?;
    }
    let proxy = config.proxy_url.as_ref().and_then(|proxy| proxy.host()).map(String::from);
    let mut client_without_retries = config.clone();
    client_without_retries.default_retry = false;
    let connect = |config| request_timeout::client(config, REQUEST_TIMEOUT);
    let create_client =
        |config| login::client(config, connect).map_err(|e| ConnectError::Client(e.into()));
    let client = create_client(config)?;
    let client_without_retries = create_client(client_without_retries)?;
    let namespace = which.namespace.clone();
    match client.apiserver_version().await {
        Ok(info) => Ok(Cluster {
            client,
            client_without_retries,
            namespace,
            release: parse_minor_version(&info.minor),
        }),
        // The API server responds, but does not allow reading its version.
        Err(e) if is_forbidden(&e) => {
            Ok(Cluster { client, client_without_retries, namespace, release: 0 })
        }
        Err(e) => Err(ConnectError::Unreachable { server, proxy, cause: e.into() }.into()),
    }
}

/// Parses a minor version, such as `34`, or `34+` on some platforms.
fn parse_minor_version(minor: &str) -> u32 {
    minor.trim_end_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or_default()
}

async fn from_file(path: &Path, options: &KubeConfigOptions) -> Result<Config, KubeconfigError> {
    Config::from_custom_kubeconfig(Kubeconfig::read_from(path)?, options).await
}

/// The pauses before a failed watch starts again. They are short, because the drill may have interrupted the watch
/// itself, and does not see the nodes until it is back.
#[derive(Debug, Default)]
pub(crate) struct WatchBackoff(u32);

impl Iterator for WatchBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        let pause = Duration::from_millis(250) * (1 << self.0);
        self.0 = (self.0 + 1).min(3);
        Some(pause)
    }
}

impl Backoff for WatchBackoff {
    fn reset(&mut self) {
        self.0 = 0;
    }
}

fn code(error: &kube::Error) -> Option<u16> {
    match error {
        kube::Error::Api(status) => Some(status.code),
        _ => None,
    }
}

/// Whether the object does not exist, or has changed or been replaced.
pub(crate) fn is_missing_or_conflict(error: &kube::Error) -> bool {
    matches!(code(error), Some(404 | 409))
}

/// Whether the object does not exist.
pub(crate) fn is_missing(error: &kube::Error) -> bool {
    code(error) == Some(404)
}

/// Whether there were too many requests, or a disruption budget refused an eviction.
pub(crate) fn is_throttled(error: &kube::Error) -> bool {
    code(error) == Some(429)
}

/// Whether a permission is missing.
pub(crate) fn is_forbidden(error: &kube::Error) -> bool {
    code(error) == Some(403)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_watch_is_soon_back() {
        let mut pauses = WatchBackoff::default();
        let first = |pauses: &mut WatchBackoff| {
            pauses.take(5).map(|pause| pause.as_millis()).collect::<Vec<_>>()
        };
        assert_eq!(first(&mut pauses), [250, 500, 1000, 2000, 2000]);
        pauses.reset();
        assert_eq!(pauses.next(), Some(Duration::from_millis(250)));
    }

    #[test]
    fn minor_version_may_have_a_suffix() {
        assert_eq!(["35", "34+", "", "x"].map(parse_minor_version), [35, 34, 0, 0]);
    }
}
