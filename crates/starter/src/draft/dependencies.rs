//! Finds the dependencies of a system, by the URLs of HTTP and gRPC in its commands and its environment.

use std::collections::BTreeMap;

use super::recognize::DraftGroup;
use super::{Component, quote};
use firedrill_scenario::validate_host;

/// The host and the port of each such URL in a text.
fn addresses(text: &str) -> impl Iterator<Item = (&str, u16)> {
    let schemes = [("http://", 80), ("https://", 443), ("grpc://", 80)].into_iter();
    let starts =
        schemes.flat_map(|(scheme, port)| text.split(scheme).skip(1).map(move |rest| (rest, port)));
    starts.filter_map(|(rest, default)| {
        // A password may have any character, so such a URL is left out as a whole.
        let url = rest.split_whitespace().next().filter(|url| !url.contains('@'))?;
        let authority = url.split(['/', '?', ',', '"', '\'']).next()?;
        let (host, port) = authority
            .split_once(':')
            .map_or(Some((authority, default)), |(host, port)| Some((host, port.parse().ok()?)))?;
        let is_own = ["localhost", "0.0.0.0"].contains(&host) || host.starts_with("127.");
        (validate_host(host).is_ok() && !is_own).then_some((host, port))
    })
}

/// The hosts and ports of the URLs in the environment and the command of a component.
fn called_addresses(component: &Component) -> Vec<(&str, u16)> {
    let texts = component.env.values().flatten().chain([&component.command]);
    texts.flat_map(|text| addresses(text)).collect()
}

/// The port of a component at which calls to an address arrive. `None`: they go elsewhere, or the port is unknown.
fn target_port(component: &Component, host: &str, port: u16) -> Option<u16> {
    let is_in_cluster = !host.contains('.') || host.contains(".svc");
    let service = format!("{}:{port}", host.split('.').next().unwrap_or(host));
    if is_in_cluster
        && let Some((_, target)) = component.services.iter().find(|(name, _)| *name == service)
    {
        return *target;
    }
    (component.name == host).then_some(port)
}

/// The name of the first group that serves an address, and the port at which it listens.
fn find_server<'a>(groups: &'a [DraftGroup], host: &str, port: u16) -> Option<(&'a str, u16)> {
    groups.iter().find_map(|group| {
        let target = group.components.iter().find_map(|one| target_port(one, host, port))?;
        Some((group.name.as_str(), target))
    })
}

/// The section `dependencies` as a comment, or nothing.
pub(super) fn suggest(groups: &[DraftGroup]) -> String {
    let mut all = BTreeMap::new();
    for caller in groups {
        for (host, port) in caller.components.iter().copied().flat_map(called_addresses) {
            match find_server(groups, host, port) {
                Some((group, _)) if group == caller.name => {}
                Some((group, port)) => {
                    let fields = format!("{{group: {}, port: {port}}}", quote(group));
                    all.insert(group.to_string(), fields);
                }
                None => {
                    let fields = format!("{{host: {}, port: {port}}}", quote(host));
                    all.insert(host.replace('.', "-"), fields);
                }
            }
        }
    }
    let Some(first) = all.keys().next().map(|name| quote(name)) else { return String::new() };
    let lines: String =
        all.iter().map(|(name, fields)| format!("#   {}: {fields}\n", quote(name))).collect();
    format!(
        "\n# The services that the system calls. With them, a fault can be\n\
         # `dependency: {{to: {first}, latency: 5s}}`.\n# dependencies:\n{lines}"
    )
}

#[cfg(test)]
mod tests {
    use super::super::{Draft, Origin};
    use super::*;

    #[test]
    fn urls_of_groups_and_hosts_are_suggested_without_passwords() {
        let urls = [
            "http://users:81/v1",
            "https://sms.example.com",
            "http://api:8080",
            "https://me:a/b@db.example.com",
            "http://localhost:1",
        ];
        let env = urls.iter().map(|url| (url.to_string(), Some(url.to_string()))).collect();
        let api = Component {
            name: "api".into(),
            ports: vec![8080],
            is_published: true,
            replicas: 1,
            env,
            ..Component::default()
        };
        let users = Component {
            name: "users".into(),
            ports: vec![81],
            replicas: 1,
            ..Component::default()
        };
        let text = Draft::new(
            "a".as_ref(),
            crate::draft::Form::Drill,
            &Origin::Compose(vec!["c.yaml".into()]),
            &[api, users],
            None,
        )
        .unwrap()
        .text;
        let expected = "# dependencies:\n#   sms-example-com: {host: sms.example.com, port: 443}\n#   users: {group: users, port: 81}\n\n";
        assert!(text.contains(expected), "{text}");
    }
}
