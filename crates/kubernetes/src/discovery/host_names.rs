//! Finds the names of Services in the variables, the commands and the configuration files of a pod. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::objects::namespace::NamespaceId;
use crate::objects::{Container, Pod};

/// Parts of the names of variables whose values may be hosts without a port.
const HOST_VARIABLES: [&str; 8] =
    ["HOST", "ADDR", "SERVER", "URL", "URI", "DSN", "ENDPOINT", "BROKER"];
/// Endings that make `a.b` a host outside the cluster, unless the cluster shows such a Service. So do all with two
/// letters.
const DOMAINS: &str = "com net org edu gov biz info app dev cloud tech xyz local localdomain \
    lan corp internal intranet test example invalid consul";

/// A Service that a text may name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServiceName {
    pub namespace: NamespaceId,
    pub name: String,
    /// Whether the text can hardly mean anything else. Otherwise it counts only if the Service is known to exist.
    pub is_likely: bool,
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn containers(pod: &Pod) -> impl Iterator<Item = &Container> {
    pod.spec.iter().flat_map(|spec| spec.containers.iter().chain(&spec.init_containers))
}

/// The names of the ConfigMaps that a pod reads.
pub(crate) fn config_maps(pod: &Pod) -> BTreeSet<&str> {
    let referred = containers(pod).flat_map(|Container { env, env_from, .. }| {
        let keys = items(env).map(|variable| &variable["valueFrom"]["configMapKeyRef"]);
        keys.chain(items(env_from).map(|source| &source["configMapRef"]))
    });
    let volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    let mounted = volumes.filter_map(|volume| volume.config_map.as_ref()?.name.as_deref());
    referred.filter_map(|reference| reference["name"].as_str()).chain(mounted).collect()
}

/// The Services in the variables and the commands of a pod.
pub(crate) fn of_pod(pod: &Pod) -> BTreeSet<ServiceName> {
    let namespace = NamespaceId::of(&pod.metadata);
    let mut found = BTreeSet::new();
    for Container { env, command, args, .. } in containers(pod) {
        let variables: Vec<_> = items(env)
            .filter_map(|variable| {
                let is_namespace =
                    variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.namespace";
                let value =
                    if is_namespace { &namespace.name } else { variable["value"].as_str()? };
                Some((variable["name"].as_str()?, value))
            })
            .collect();
        // The kubelet replaces `$(NAME)`.
        let expand = |text: &str| {
            variables.iter().fold(text.to_string(), |text, (name, value)| {
                text.replace(&format!("$({name})"), value)
            })
        };
        let words = items(command).chain(items(args)).filter_map(|word| Some(("", word.as_str()?)));
        for (key, text) in variables.iter().copied().chain(words) {
            found.extend(of_text(key, &expand(text), &namespace));
        }
    }
    found
}

/// The Services in a text of a pod in this namespace. `key` is the name of its variable or file, and empty for an
/// argument.
pub(crate) fn of_text(key: &str, text: &str, namespace: &NamespaceId) -> Vec<ServiceName> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    let is_variable =
        !text.contains('\n') && HOST_VARIABLES.iter().any(|part| key.to_uppercase().contains(part));
    let mut found = vec![];
    let mut start = 0;
    for piece in text.split_inclusive(|c| !is_name(c)) {
        let word = piece.trim_end_matches(|c| !is_name(c));
        let (before, after) = (&text[..start], &text[start + word.len()..]);
        start += piece.len();
        let has_port = after
            .strip_prefix(':')
            .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        let is_in_url = before.ends_with("://") || before.ends_with('@');
        let is_path = before.ends_with('/') && !is_in_url;
        let is_login =
            after.chars().find(|c| c.is_whitespace() || "/,@\"".contains(*c)) == Some('@');
        let is_host = has_port || is_in_url || is_variable || word.contains(".svc");
        if (is_host || key.is_empty()) && !is_path && !is_login && !after.starts_with("://") {
            found.extend(of_host(word, is_host, namespace));
        }
    }
    found
}

/// The Services that a name in DNS may stand for: SERVICE or POD.SERVICE, each also with `.NAMESPACE` and `.svc`.
fn of_host(host: &str, is_host: bool, own: &NamespaceId) -> Vec<ServiceName> {
    let labels: Vec<_> = host.trim_end_matches('.').split('.').collect();
    let end = labels.iter().position(|label| *label == "svc");
    let service = |name: &str, namespace: NamespaceId, is_likely| ServiceName {
        namespace,
        name: name.into(),
        is_likely,
    };
    let is_domain = |ending: &str| ending.len() <= 2 || DOMAINS.split(' ').any(|one| one == ending);
    // The pods of a StatefulSet end with their numbers, as in `etcd-0.etcd`.
    let is_pod = |name: &str| name.rsplit_once('-').is_some_and(|(_, n)| n.parse::<u32>().is_ok());
    let all = match labels[..end.unwrap_or(labels.len())] {
        [.., name, namespace] if end.is_some() => {
            vec![service(name, NamespaceId::new(namespace), true)]
        }
        [name] => vec![service(name, own.clone(), false)],
        [first, last] => vec![
            service(last, own.clone(), false),
            service(first, NamespaceId::new(last), is_host && !is_domain(last) && !is_pod(first)),
        ],
        [_, name, namespace] => vec![service(name, NamespaceId::new(namespace), false)],
        _ => vec![],
    };
    let is_valid = |label: &str| {
        label.contains(|c: char| c.is_ascii_lowercase())
            && label.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
    };
    all.into_iter().filter(|one| is_valid(&one.name) && is_valid(&one.namespace.name)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn describe(all: impl IntoIterator<Item = ServiceName>) -> String {
        let describe = |one: ServiceName| {
            format!("{}/{}{}", one.namespace, one.name, if one.is_likely { "!" } else { "" })
        };
        all.into_iter().map(describe).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn services_are_found_in_urls_hosts_and_files() {
        for (key, text, expected) in [
            ("DB", "http://db.zone-data", "chat/zone-data zone-data/db!"),
            ("DB", "postgres://john.doe:1x@pg-rw:5432/users", "chat/pg-rw"),
            ("DB_HOST", "pg-0.pg.db.svc.cluster.local", "db/pg!"),
            ("", "http://etcd-0.etcd:2380", "chat/etcd etcd/etcd-0"),
            ("SENTRY_URL", "https://sentry.io/a.json", "chat/io io/sentry"),
            ("MODE", "redis", ""),
            ("REDIS_HOST", "redis", "chat/redis"),
            ("", "app.main", "chat/main main/app"),
            (
                "server.conf",
                "é root /www;\nupstream { server api:80; server 10.0.0.1:80; }",
                "chat/api",
            ),
        ] {
            assert_eq!(describe(of_text(key, text, &NamespaceId::new("chat"))), expected, "{text}");
        }
    }

    #[test]
    fn variables_are_expanded_and_config_maps_are_named() {
        let container = json!({
            "args": ["api.$(NS).svc:80"],
            "env": [{"name": "NS", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}],
            "envFrom": [{"configMapRef": {"name": "settings"}}, {"secretRef": {"name": "login"}}],
        });
        let spec =
            json!({"containers": [container], "volumes": [{"configMap": {"name": "files"}}]});
        let pod = serde_json::from_value(json!({"metadata": {"namespace": "chat"}, "spec": spec}))
            .unwrap();
        assert_eq!(describe(of_pod(&pod)), "chat/api!");
        assert_eq!(config_maps(&pod), ["files", "settings"].into());
    }
}
