//! Describes the services of a Compose project, for `firedrill new --from`.

use std::path::PathBuf;

use serde_json::Value;

use crate::compose::Compose;
use crate::compose::isolate::configuration::texts;
use crate::compose::isolate::mount::Mount;
use crate::compose::output::as_text;
use crate::error::Error;
use firedrill_scenario::draft::Component;

/// Returns the services that would be nodes.
pub fn components(files: &[PathBuf]) -> Result<Vec<Component>, Error> {
    let compose = Compose::new(files, None, true)?;
    let mut all = all_services(&compose)?;
    let nodes = compose.node_services()?;
    all.retain(|service| nodes.contains(&service.name));
    Ok(all)
}

/// Returns the services that have containers.
pub(crate) fn all_services(compose: &Compose) -> Result<Vec<Component>, Error> {
    let model = compose.model()?;
    let services = compose.services()?.into_iter().filter(|service| service.containers > 0);
    let components = services.map(|service| {
        let raw = &model["services"][&service.name];
        let items = |field: &str| raw[field].as_array().into_iter().flatten();
        let words = ["entrypoint", "command"].into_iter().flat_map(|field| {
            raw[field].as_str().map(String::from).into_iter().chain(items(field).map(as_text))
        });
        let env = raw["environment"].as_object().into_iter().flatten();
        // Compose prints a dollar sign as `$$`.
        let value = |value: &Value| (!value.is_null()).then(|| as_text(value).replace("$$", "$"));
        let keys =
            raw["depends_on"].as_object().into_iter().flatten().map(|(name, _)| name.clone());
        let links = items("depends_on").chain(items("links")).map(as_text);
        let networks = raw["networks"].as_object().into_iter().flat_map(|all| all.values());
        let aliases = networks.filter_map(|network| network["aliases"].as_array()).flatten();
        let aliases = aliases.chain([&raw["container_name"], &raw["hostname"]]);
        Component {
            aliases: aliases.filter_map(Value::as_str).map(String::from).collect(),
            depends_on: keys.chain(links.map(|link| link.split(':').take(1).collect())).collect(),
            mounts: items("volumes").filter_map(Mount::parse).map(|mount| mount.target).collect(),
            configuration: texts(raw, model).into_iter().map(|(_, text)| text).collect(),
            image: raw["image"].as_str().unwrap_or_default().into(),
            command: words.collect::<Vec<_>>().join(" ").replace("$$", "$"),
            replicas: service.containers,
            ports: items("ports").chain(items("expose")).filter_map(container_port).collect(),
            is_published: items("ports").next().is_some(),
            env: env.map(|(name, found)| (name.clone(), value(found))).collect(),
            restart: raw["restart"].as_str().unwrap_or_default().split(':').take(1).collect(),
            health_check: match &raw["healthcheck"]["test"] {
                Value::Array(words) => words.iter().map(as_text).collect::<Vec<_>>().join(" "),
                other => other.as_str().unwrap_or_default().into(),
            },
            accepts_agent: !service.host_network && service.joins.is_none(),
            labels: service.labels,
            name: service.name,
            ..Component::default()
        }
    });
    Ok(components.collect())
}

/// The container's TCP port in an entry of `ports` or `expose`.
fn container_port(entry: &Value) -> Option<u16> {
    if entry.is_object() {
        if entry["protocol"] == "udp" {
            return None;
        }
        return as_text(&entry["target"]).parse().ok();
    }
    as_text(entry).rsplit(':').next()?.trim_end_matches("/tcp").parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ports_are_read_in_each_notation() {
        for entry in [json!(80), json!("80"), json!("127.0.0.1:81:80/tcp"), json!({"target": 80})] {
            assert_eq!(container_port(&entry), Some(80), "{entry}");
        }
        for entry in [json!("53:53/udp"), json!({"target": 53, "protocol": "udp"})] {
            assert_eq!(container_port(&entry), None, "{entry}");
        }
    }
}
