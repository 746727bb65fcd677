//! Finds the dependencies of a system, by the URLs of HTTP and gRPC in its commands and its environment.

use std::collections::BTreeMap;

use super::recognize::DraftGroup;
use super::{Component, quote};
use crate::values::host::validate_host;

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

/// The section `dependencies` as a comment, or nothing.
pub(super) fn suggest(groups: &[DraftGroup]) -> String {
    let mut all = BTreeMap::new();
    for (caller, component) in
        groups.iter().flat_map(|group| group.components.iter().map(move |one| (group, one)))
    {
        for (host, port) in component
            .env
            .values()
            .flatten()
            .chain([&component.command])
            .flat_map(|text| addresses(text))
        {
            let is_inside = !host.contains('.') || host.contains(".svc");
            let service = format!("{}:{port}", host.split('.').next().unwrap_or(host));
            let port_of = |one: &Component| match one
                .services
                .iter()
                .find(|(name, _)| is_inside && *name == service)
            {
                Some((_, target)) => *target,
                None => (one.name == host).then_some(port),
            };
            let server = groups.iter().find_map(|group| {
                Some((group, group.components.iter().find_map(|one| port_of(one))?))
            });
            all.extend(match server {
                Some((group, _)) if group.name == caller.name => None,
                Some((group, port)) => Some((
                    group.name.clone(),
                    format!("{{group: {}, port: {port}}}", quote(&group.name)),
                )),
                None => Some((
                    host.replace('.', "-"),
                    format!("{{host: {}, port: {port}}}", quote(host)),
                )),
            });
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
