//! Reads from a kubeconfig file, before connecting, which cluster it selects and which program obtains the
//! credentials. Never runs that program.

use kube::config::{AuthInfo, Cluster, Kubeconfig};

use firedrill_platform::restore_kubernetes::Which;

/// The variable that replaces the current context of the environment's kubeconfig file.
pub const CONTEXT_VARIABLE: &str = "FIREDRILL_KUBE_CONTEXT";

/// The context to use instead of the current one.
pub(crate) fn named_context(which: &Which) -> Option<String> {
    let variable = std::env::var(CONTEXT_VARIABLE).ok();
    which.context.clone().or(variable.filter(|name| !name.is_empty() && which.kubeconfig.is_none()))
}

/// The parts of a kubeconfig file that one context uses.
struct SelectedContext {
    context: String,
    cluster_name: String,
    cluster: Option<Cluster>,
    user: Option<AuthInfo>,
}

fn select_context(config: Kubeconfig, context: Option<&str>) -> Option<SelectedContext> {
    let name = context.map(String::from).or(config.current_context)?;
    let context = config.contexts.into_iter().find(|context| context.name == name)?.context?;
    let cluster = config.clusters.into_iter().find(|cluster| cluster.name == context.cluster);
    let user = config.auth_infos.into_iter().find(|user| Some(&user.name) == context.user.as_ref());
    Some(SelectedContext {
        context: name,
        cluster_name: context.cluster,
        cluster: cluster.and_then(|cluster| cluster.cluster),
        user: user.and_then(|user| user.auth_info),
    })
}

/// The program and arguments that obtain a user's credentials, if a program does.
fn login(user: AuthInfo) -> Option<Vec<String>> {
    if let Some(exec) = user.exec {
        return Some(exec.command.into_iter().chain(exec.args.into_iter().flatten()).collect());
    }
    let config = user.auth_provider?.config;
    let arguments = config.get("cmd-args").into_iter().flat_map(|all| all.split_whitespace());
    Some(
        [config.get("cmd-path")?.as_str()].into_iter().chain(arguments).map(String::from).collect(),
    )
}

fn selection(which: &Which) -> Option<SelectedContext> {
    let read = match &which.kubeconfig {
        Some(path) => Kubeconfig::read_from(path),
        None => Kubeconfig::read(),
    };
    // Connecting reports an unreadable file.
    select_context(read.ok()?, named_context(which).as_deref())
}

/// The program that obtains the credentials for this cluster, with its arguments, if there is one.
pub fn login_program(which: &Which) -> Option<Vec<String>> {
    login(selection(which)?.user?)
}

/// Whether a kubeconfig file selects this cluster. Otherwise firedrill runs in the cluster.
pub(crate) fn is_in_file(which: &Which) -> bool {
    selection(which).is_some()
}

/// The proxy that the kubeconfig file names for this cluster.
pub(crate) fn proxy_url(which: &Which) -> Option<String> {
    selection(which)?.cluster?.proxy_url.filter(|proxy| !proxy.is_empty())
}

/// The clusters in the environment's kubeconfig files that have the same API server as this one.
pub(crate) fn names_for_kubectl(which: &Which) -> Vec<String> {
    let Some(own) = selection(which).and_then(|found| found.cluster) else { return vec![] };
    let mut all = Kubeconfig::read().unwrap_or_default().clusters;
    all.retain(|named| {
        let Some(other) = &named.cluster else { return false };
        other.server == own.server && other.proxy_url == own.proxy_url
    });
    all.into_iter().map(|named| named.name).collect()
}

/// Describes the context, cluster and namespace.
pub fn describe_cluster(which: &Which) -> String {
    let namespace = &which.namespace;
    let Some(selected) = selection(which) else {
        return format!("the cluster that this pod runs in, namespace {namespace}");
    };
    let SelectedContext { context, cluster_name, cluster, .. } = selected;
    let server = cluster.and_then(|cluster| cluster.server).unwrap_or_default();
    format!("context {context}, cluster {cluster_name} ({server}), namespace {namespace}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "
current-context: a
contexts:
- {name: a, context: {cluster: lab, user: certified}}
- {name: b, context: {cluster: lab, user: plugin}}
- {name: c, context: {cluster: lab, user: old}}
clusters: [{name: lab, cluster: {server: 'https://10.0.0.1:6443'}}]
users:
- {name: certified, user: {client-certificate: a.crt}}
- {name: plugin, user: {exec: {command: aws, args: [eks, get-token]}}}
- {name: old, user: {auth-provider: {name: gcp, config: {cmd-path: gcloud, cmd-args: config helper}}}}
";

    #[test]
    fn login_program_depends_on_the_context() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config");
        std::fs::write(&path, FILE).unwrap();
        let cluster_for = |context: Option<&str>| Which {
            kubeconfig: Some(path.clone()),
            context: context.map(String::from),
            namespace: "db".into(),
        };
        assert_eq!(login_program(&cluster_for(None)), None);
        assert_eq!(login_program(&cluster_for(Some("b"))).unwrap(), ["aws", "eks", "get-token"]);
        assert_eq!(login_program(&cluster_for(Some("c"))).unwrap(), ["gcloud", "config", "helper"]);
        assert_eq!(login_program(&cluster_for(Some("d"))), None, "no such context");
        let description = "context a, cluster lab (https://10.0.0.1:6443), namespace db";
        assert_eq!(describe_cluster(&cluster_for(None)), description);
    }
}
