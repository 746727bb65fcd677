//! Connects to a cluster, with a kubeconfig file like kubectl or from a pod in the cluster, and describes errors of
//! its API server.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kube::api::DynamicObject;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::core::ApiResource;
use kube::runtime::utils::Backoff;
use kube::runtime::watcher;
use kube::{Api, Client, Config};

use super::calls::{self, ANSWER, is_late};
use super::login;
use super::objects::{
    Deployment, EndpointSlice, Event, Node, Pod, SelfSubjectAccessReview, ServiceAccount,
    StatefulSet,
};
use firedrill_http::proxy;
pub use firedrill_target::restore_kubernetes::Which;
use firedrill_target::{TargetError, api};

/// Identifies the same cluster for another process or a later time, when the environment variable or the file's
/// current context may have changed.
pub(super) fn pinned(which: &Which) -> Which {
    let named = std::env::var_os("KUBECONFIG").map(PathBuf::from);
    let one = named.filter(|path| !path.to_string_lossy().contains(':'));
    let path = which.kubeconfig.clone().or(one);
    let path = path.map(|path| std::path::absolute(&path).unwrap_or(path));
    let read = match &path {
        Some(path) => Kubeconfig::read_from(path),
        None => Kubeconfig::read(),
    };
    let current = read.ok().and_then(|config| config.current_context);
    let context = which.context.clone().or(current);
    Which { kubeconfig: path, context, namespace: which.namespace.clone() }
}

/// A connection to a cluster and one of its namespaces.
#[derive(Clone)]
pub(super) struct Cluster {
    client: Client,
    /// A client that returns a "too many requests" error. The other client retries after one.
    once: Client,
    namespace: String,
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
    pub fn of(client: Client) -> Cluster {
        let namespace = client.default_namespace().to_string();
        Cluster { once: client.clone(), client, namespace, release: 0 }
    }
    pub fn namespace(&self) -> &str {
        &self.namespace
    }
    pub fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    /// For evictions. Does not retry, because a refusal by a disruption budget is a result of the drill.
    pub fn evictions(&self) -> Api<Pod> {
        Api::namespaced(self.once.clone(), &self.namespace)
    }
    pub fn events(&self) -> Api<Event> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn endpoint_slices(&self) -> Api<EndpointSlice> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn stateful_sets(&self) -> Api<StatefulSet> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn jobs(&self) -> Api<DynamicObject> {
        self.unread("batch/v1", "Job", "jobs")
    }
    pub fn config_maps(&self) -> Api<DynamicObject> {
        self.unread("v1", "ConfigMap", "configmaps")
    }
    pub fn secrets(&self) -> Api<DynamicObject> {
        self.unread("v1", "Secret", "secrets")
    }
    /// For objects that firedrill creates and deletes, but never reads.
    fn unread(&self, version: &str, kind: &str, plural: &str) -> Api<DynamicObject> {
        let (group, release) = version.split_once('/').unwrap_or(("", version));
        let of = ApiResource {
            group: group.into(),
            version: release.into(),
            api_version: version.into(),
            kind: kind.into(),
            plural: plural.into(),
        };
        Api::namespaced_with(self.client.clone(), &self.namespace, &of)
    }
    pub fn accounts(&self) -> Api<ServiceAccount> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn deployments(&self) -> Api<Deployment> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
    pub fn reviews(&self) -> Api<SelfSubjectAccessReview> {
        Api::all(self.client.clone())
    }
    pub fn machines(&self) -> Api<Node> {
        Api::all(self.client.clone())
    }
}

/// Connects to a cluster, and checks that its API server responds.
pub(super) async fn connect(which: &Which) -> Result<Cluster, TargetError> {
    let options = KubeConfigOptions { context: which.context.clone(), ..Default::default() };
    let mut config = match &which.kubeconfig {
        Some(path) => from_file(path, &options).await.map_err(|why| no_cluster(&why))?,
        None => match Config::from_kubeconfig(&options).await {
            Ok(config) => config,
            // Do not replace a cluster that the user has named.
            Err(why) if which.context.is_some() || std::env::var_os("KUBECONFIG").is_some() => {
                return Err(no_cluster(&api::words(&why)));
            }
            // Without a kubeconfig file, firedrill may run in a pod.
            Err(why) => Config::incluster().map_err(|_| no_cluster(&why.to_string()))?,
        },
    };
    let mut server = config.cluster_url.to_string();
    if super::kubeconfig::is_in_a_file(which) {
        let own = super::kubeconfig::proxy_url(which);
        config.proxy_url = proxy::choose(own.as_deref(), &config.cluster_url, proxy::environment)
            .map_err(|why| no_cluster(&why.to_string()))?;
    }
    if let Some(proxy) = config.proxy_url.as_ref().and_then(|proxy| proxy.host()) {
        server += &format!(" (through the proxy {proxy})");
    }
    let mut once = config.clone();
    once.default_retry = false;
    let connect = |config| calls::client(config, ANSWER);
    let of = |config| login::client(config, connect).map_err(|e| no_cluster(&words(&e)));
    let (client, once) = (of(config)?, of(once)?);
    let namespace = which.namespace.clone();
    match client.apiserver_version().await {
        Ok(info) => Ok(Cluster { client, once, namespace, release: number(&info.minor) }),
        // The API server responds, but does not allow reading its version.
        Err(e) if is_forbidden(&e) => Ok(Cluster { client, once, namespace, release: 0 }),
        Err(e) => Err(no_cluster(&format!("{server}: {}", words(&e)))),
    }
}

/// Parses a minor version, such as `34`, or `34+` on some platforms.
fn number(minor: &str) -> u32 {
    minor.trim_end_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or_default()
}

async fn from_file(path: &Path, options: &KubeConfigOptions) -> Result<Config, String> {
    let file = Kubeconfig::read_from(path).map_err(|e| format!("{}: {e}", path.display()))?;
    let config = Config::from_custom_kubeconfig(file, options).await;
    config.map_err(|e| format!("{}: {e}", path.display()))
}

fn no_cluster(why: &str) -> TargetError {
    TargetError::Other(format!(
        "no Kubernetes cluster to drill: {why}; say where it is with KUBECONFIG, `kubeconfig` and \
         `context`"
    ))
}

/// Describes an error for use in a sentence, with the API server's message if there is one.
pub(super) fn words(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => status.message.clone(),
        late if is_late(late) => format!("the API server does not answer within {ANSWER:?}"),
        other => api::words(other),
    }
}

/// The pauses before a failed watch starts again. They are short, because the drill may have interrupted the watch
/// itself, and does not see the nodes until it is back.
#[derive(Debug, Default)]
pub(super) struct WatchPauses(u32);

impl Iterator for WatchPauses {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        let pause = Duration::from_millis(250) * (1 << self.0);
        self.0 = (self.0 + 1).min(3);
        Some(pause)
    }
}

impl Backoff for WatchPauses {
    fn reset(&mut self) {
        self.0 = 0;
    }
}

/// Describes the error of a watch.
pub(super) fn watch_words(error: &watcher::Error) -> String {
    match error {
        watcher::Error::InitialListFailed(e)
        | watcher::Error::WatchStartFailed(e)
        | watcher::Error::WatchFailed(e) => words(e),
        other => api::words(other),
    }
}

fn code(error: &kube::Error) -> Option<u16> {
    match error {
        kube::Error::Api(status) => Some(status.code),
        _ => None,
    }
}

/// Whether the object does not exist, or has changed or been replaced.
pub(super) fn is_absent(error: &kube::Error) -> bool {
    matches!(code(error), Some(404 | 409))
}

/// Whether the object does not exist.
pub(super) fn is_missing(error: &kube::Error) -> bool {
    code(error) == Some(404)
}

/// Whether there were too many requests, or a disruption budget refused an eviction.
pub(super) fn is_refused(error: &kube::Error) -> bool {
    code(error) == Some(429)
}

/// Whether a permission is missing.
pub(super) fn is_forbidden(error: &kube::Error) -> bool {
    code(error) == Some(403)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_watch_is_soon_back() {
        let mut pauses = WatchPauses::default();
        let first = |pauses: &mut WatchPauses| {
            pauses.take(5).map(|pause| pause.as_millis()).collect::<Vec<_>>()
        };
        assert_eq!(first(&mut pauses), [250, 500, 1000, 2000, 2000]);
        pauses.reset();
        assert_eq!(pauses.next(), Some(Duration::from_millis(250)));
    }

    #[test]
    fn minor_version_may_have_a_suffix() {
        assert_eq!(["35", "34+", "", "x"].map(number), [35, 34, 0, 0]);
    }
}
