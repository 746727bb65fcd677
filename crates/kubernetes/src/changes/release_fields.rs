//! The fields of a container that a release sets: its image, its command and its variables. Pure.

use serde_json::{Value, json};

use firedrill_core::condition::Release;

/// Gives a container the fields of a release.
pub(crate) fn change_container(container: &mut Value, release: &Release) {
    // The kubelet would expand `$(NAME)` and shorten `$$`.
    let literal = |text: &String| text.replace("$$", "$$$$").replace("$(", "$$(");
    if let Some(image) = &release.image {
        container["image"] = json!(image);
    }
    if let Some(command) = &release.command {
        container["command"] = command.iter().map(literal).collect();
        container["args"] = json!([]);
    }
    let mut env = container["env"].as_array().cloned().unwrap_or_default();
    for (name, value) in &release.env {
        let entry = json!({"name": name, "value": literal(value)});
        match env.iter_mut().rfind(|old| old["name"] == *name) {
            Some(old) => *old = entry,
            None => env.push(entry),
        }
    }
    container["env"] = env.into();
}

fn variable<'a>(container: &'a Value, name: &Value) -> Option<&'a Value> {
    container["env"].as_array()?.iter().rfind(|entry| entry["name"] == *name)
}

/// Whether a container has all fields of a release. The API server leaves out an empty value.
pub(crate) fn has_release(container: &Value, release: &Release) -> bool {
    let mut wanted = container.clone();
    change_container(&mut wanted, release);
    let value = |container, name: &String| {
        variable(container, &json!(name)).map(|entry| entry["value"].as_str().unwrap_or_default())
    };
    ["image", "command"].iter().all(|field| container[field] == wanted[field])
        && release.env.keys().all(|name| value(container, name) == value(&wanted, name))
}

/// Takes back what a deploy has changed in the containers of a template, except for the fields that others have changed
/// since. The second argument has the containers before the deploy, and with it.
pub(crate) fn without_release(mut containers: Value, [before, deployed]: &[Value; 2]) -> Value {
    for current in containers.as_array_mut().into_iter().flatten() {
        let name = current["name"].clone();
        let same = |all: &Value| all.as_array()?.iter().find(|one| one["name"] == name).cloned();
        let Some((before, deployed)) = same(before).zip(same(deployed)) else { continue };
        for field in ["image", "command", "args"] {
            if current[field] == deployed[field] && current[field] != before[field] {
                current[field] = before[field].clone();
            }
        }
        if let Some(env) = current.get_mut("env").and_then(Value::as_array_mut) {
            let earlier = |entry: Value| {
                if variable(&deployed, &entry["name"]) == Some(&entry) {
                    variable(&before, &entry["name"]).cloned()
                } else {
                    Some(entry)
                }
            };
            *env = env.drain(..).filter_map(earlier).collect();
        }
    }
    containers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_replaces_arguments_and_references_in_place() {
        let mut container = json!({"args": ["web"], "env": [{"name": "A", "valueFrom": {}}, {"name": "B", "value": "$(A)"}]});
        let release = json!({"command": ["sh", "-c", "kill $$"], "env": {"A": "$(B)", "C": "1"}});
        change_container(&mut container, &serde_json::from_value(release).unwrap());
        let env = json!([{"name": "A", "value": "$$(B)"}, {"name": "B", "value": "$(A)"}, {"name": "C", "value": "1"}]);
        assert_eq!(
            container,
            json!({"command": ["sh", "-c", "kill $$$$"], "args": [], "env": env})
        );
    }

    #[test]
    fn container_has_a_release_only_with_all_its_fields() {
        let release =
            serde_json::from_value(json!({"image": "v2", "env": {"A": "", "B": "2"}})).unwrap();
        let has = |image, b| {
            has_release(
                &json!({"image": image, "env": [{"name": "A"}, {"name": "B", "value": b}]}),
                &release,
            )
        };
        assert_eq!([has("v2", "2"), has("v1", "2"), has("v2", "1")], [true, false, false]);
    }

    #[test]
    fn only_the_fields_of_the_deploy_are_taken_back() {
        let containers = |image: &str, variables: &str| {
            let pairs = variables.split(' ').filter_map(|text| text.split_once('='));
            let env: Vec<_> =
                pairs.map(|(name, value)| json!({"name": name, "value": value})).collect();
            json!([{"name": "web", "image": image, "env": env}])
        };
        let known = [containers("v1", "A=1 B=1"), containers("v2", "A=2 B=2 ADDED=2")];
        let without = |current| without_release(current, &known);
        // Argo CD restores the fields that Git has, and leaves the others.
        assert_eq!(without(containers("v1", "A=1 B=1 ADDED=2")), known[0]);
        assert_eq!(
            without(containers("v2", "A=2 B=3 ADDED=2 C=3")),
            containers("v1", "A=1 B=3 C=3")
        );
        assert_eq!(without(containers("v3", "A=2 B=2")), containers("v3", "A=1 B=1"));
    }
}
