//! Roles and their bindings, with the fields that say what a service account may do. Pure.

use serde::Deserialize;

/// The cluster's own roles that allow each change of pods. An account may have one that it cannot read.
const ROLES_FOR_ALL_CHANGES: [&str; 3] = ["cluster-admin", "admin", "edit"];

/// A service account.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Account {
    pub namespace: String,
    pub name: String,
}

/// A RoleBinding or a ClusterRoleBinding.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Binding {
    pub role_ref: Reference,
    subjects: Option<Vec<Reference>>,
}

/// A role or a subject.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Reference {
    pub kind: String,
    pub name: String,
    namespace: Option<String>,
}

/// A Role or a ClusterRole.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Role {
    rules: Option<Vec<Rule>>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Rule {
    api_groups: Vec<String>,
    resources: Vec<String>,
    resource_names: Vec<String>,
    verbs: Vec<String>,
}

impl Binding {
    /// The service accounts among its subjects. One without a namespace is in that of the binding.
    pub fn accounts(&self, namespace: &str) -> Vec<Account> {
        let subjects = self.subjects.iter().flatten();
        subjects
            .filter(|subject| subject.kind == "ServiceAccount")
            .map(|subject| Account {
                namespace: subject.namespace.as_deref().unwrap_or(namespace).into(),
                name: subject.name.clone(),
            })
            .collect()
    }
}

impl Role {
    /// The rules to assume for a ClusterRole that cannot be read.
    pub fn unreadable(name: &str) -> Role {
        if !ROLES_FOR_ALL_CHANGES.contains(&name) {
            return Role::default();
        }
        let all = vec!["*".to_string()];
        let rule =
            Rule { api_groups: all.clone(), resources: all.clone(), verbs: all, ..Rule::default() };
        Role { rules: Some(vec![rule]) }
    }

    /// Whether it allows patching the pod with this name.
    pub fn patches_pod(&self, name: &str) -> bool {
        self.rules().any(|rule| {
            rule.allows("patch", "", "pods")
                && (rule.resource_names.is_empty()
                    || rule.resource_names.iter().any(|one| one == name))
        })
    }

    /// Whether it allows creating pods, directly or through a controller.
    pub fn creates_pods(&self) -> bool {
        let kinds = [
            ("", "pods"),
            ("apps", "statefulsets"),
            ("apps", "deployments"),
            ("apps", "daemonsets"),
        ];
        self.rules()
            .any(|rule| kinds.iter().any(|(group, kind)| rule.allows("create", group, kind)))
    }

    /// Whether it names this API group and allows watching there. A rule for all groups does not count.
    pub fn watches_group(&self, group: &str) -> bool {
        self.rules()
            .any(|rule| rule.api_groups.iter().any(|one| one == group) && has(&rule.verbs, "watch"))
    }

    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().flatten()
    }
}

impl Rule {
    fn allows(&self, verb: &str, group: &str, resource: &str) -> bool {
        has(&self.verbs, verb) && has(&self.api_groups, group) && has(&self.resources, resource)
    }
}

fn has(list: &[String], value: &str) -> bool {
    list.iter().any(|one| one == value || one == "*")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn role(rule: Value) -> Role {
        from_value(json!({"rules": [rule]})).unwrap()
    }

    #[test]
    fn rule_must_cover_the_verb_the_resource_and_the_name() {
        for (rule, expected) in [
            (json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "patch"]}), true),
            (json!({"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}), true),
            (json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}), false),
            (json!({"apiGroups": [""], "resources": ["pods/status"], "verbs": ["patch"]}), false),
            (
                json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["patch"], "resourceNames": ["other"]}),
                false,
            ),
        ] {
            assert_eq!(role(rule.clone()).patches_pod("db-0"), expected, "{rule}");
        }
        assert_eq!(
            ["edit", "view"].map(|name| Role::unreadable(name).patches_pod("db-0")),
            [true, false]
        );
    }

    #[test]
    fn administrator_watches_no_particular_group() {
        let watches = |group| {
            role(json!({"apiGroups": [group], "resources": ["*"], "verbs": ["*"]}))
                .watches_group("db.example")
        };
        assert_eq!(["db.example", "*"].map(watches), [true, false]);
    }
}
