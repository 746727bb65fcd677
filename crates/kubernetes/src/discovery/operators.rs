//! Finds the operators that manage the nodes' pods, and the pods of those operators.
//!
//! Invariant: it only reads, and needs no permission. An object that it may not read counts as absent.
//!
//! No field of a pod names its operator. So the search starts from signs of one, and follows the roles to its service
//! account.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{DynamicObject, ListParams};
use kube::{Api, ResourceExt};
use serde::de::DeserializeOwned;

use crate::api::cluster::Cluster;
use crate::objects::Pod;
use crate::objects::namespace::NamespaceId;
use crate::objects::pod::is_terminating;
use crate::objects::rbac::{Account, Binding, Role};
use crate::objects::selection::workload;
use crate::permissions::Permission;
use firedrill_platform::restore_kubernetes::Kind;

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";
const RBAC_VERSION: &str = "rbac.authorization.k8s.io/v1";

/// Why a pod seems to have an operator.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sign {
    /// This custom resource owns the pod or its workload.
    Owner { kind: String, name: String, group: String },
    /// This field manager has written the workload, and has `operator` in its name. Some operators set no owner.
    Manager(String),
    /// A RoleBinding lets this service account of another namespace patch the pod.
    Account(Account),
}

impl fmt::Display for Sign {
    /// Names the operator.
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Sign::Owner { kind, name, .. } => write!(f, "the operator of {kind} {name}"),
            Sign::Manager(name) => write!(f, "the operator {name}"),
            Sign::Account(Account { namespace, name }) => {
                write!(f, "the operator with the service account {namespace}/{name}")
            }
        }
    }
}

/// The permissions with which the search sees the most, in a namespace whose nodes have these workloads.
pub(crate) fn permissions<'a>(
    workloads: impl Iterator<Item = &'a (String, String)>,
) -> Vec<Permission> {
    let purpose = "to find the operators of the nodes";
    let mut permissions = vec![];
    for resource in ["rolebindings", "roles"] {
        permissions.push(Permission::new("list", RBAC_GROUP, resource, purpose).advised());
    }
    for (kind, name) in workloads.collect::<BTreeSet<_>>() {
        if let Some(kind) = controller_kind(kind) {
            let get = Permission::new("get", "apps", kind.plural(), purpose);
            permissions.push(Permission { names: vec![name.clone()], ..get.advised() });
        }
    }
    for (group, resource) in
        [(RBAC_GROUP, "clusterrolebindings"), (RBAC_GROUP, "clusterroles"), ("", "pods")]
    {
        let list = Permission::new("list", group, resource, purpose);
        permissions.push(Permission { optional: true, cluster_wide: true, ..list });
    }
    permissions
}

/// The search for the operators of one namespace.
pub(crate) struct Operators {
    cluster: Cluster,
    /// The RoleBindings of the namespace.
    bindings: Vec<Binding>,
    roles: BTreeMap<String, Role>,
    /// `None`: they were not needed yet.
    cluster_roles: Option<BTreeMap<String, Role>>,
    /// The signs at each workload that was read, by its kind and name.
    of_workloads: BTreeMap<(String, String), Vec<Sign>>,
}

impl Operators {
    /// Reads the roles of the cluster's namespace.
    pub async fn read(cluster: Cluster) -> Operators {
        let (bindings, roles) = tokio::join!(
            list(cluster.dynamic_api(RBAC_VERSION, "RoleBinding", "rolebindings")),
            list(cluster.dynamic_api(RBAC_VERSION, "Role", "roles")),
        );
        let bindings = bindings.into_values().collect();
        Operators { cluster, bindings, roles, cluster_roles: None, of_workloads: BTreeMap::new() }
    }

    /// The signs of operators at a pod of this namespace, the most certain one first.
    pub async fn signs(&mut self, pod: &Pod) -> BTreeSet<Sign> {
        let mut signs: BTreeSet<Sign> = custom_owners(&pod.metadata).collect();
        signs.extend(self.signs_of_workload(pod).await);
        let namespace = self.cluster.namespace.clone();
        for binding in self.bindings.clone() {
            let mut accounts = binding.accounts(&namespace);
            accounts.retain(|account| account.namespace != namespace && may_be_operator(account));
            if !accounts.is_empty() && self.role(&binding).await.patches_pod(&pod.name_any()) {
                signs.extend(accounts.into_iter().map(Sign::Account));
            }
        }
        signs
    }

    async fn signs_of_workload(&mut self, pod: &Pod) -> Vec<Sign> {
        let Some(key) = workload(pod) else { return vec![] };
        if let Some(known) = self.of_workloads.get(&key) {
            return known.clone();
        }
        let Some(kind) = controller_kind(&key.0) else { return vec![] };
        let found = self.cluster.controllers(kind).get(&key.1).await;
        let signs = found.map(|workload| signs_in(&workload.metadata)).unwrap_or_default();
        self.of_workloads.insert(key, signs.clone());
        signs
    }

    /// The running pods of an operator. `None`: they cannot be found. A service account may have none, such as that of
    /// a pipeline.
    pub async fn pods(&mut self, sign: &Sign) -> Option<Vec<Pod>> {
        let accounts = match sign {
            Sign::Account(account) => return self.pods_of_account(account).await,
            Sign::Owner { group, .. } => self.creators(|_, role| role.watches_group(group)).await,
            Sign::Manager(name) => self.creators(|account, _| account.name.contains(name)).await,
        };
        let mut pods = vec![];
        for account in &accounts {
            pods.extend(self.pods_of_account(account).await?);
        }
        if pods.is_empty() { None } else { Some(pods) }
    }

    /// The accounts that may create pods in this namespace, and for which the condition holds with one of their roles.
    async fn creators(&mut self, condition: impl Fn(&Account, &Role) -> bool) -> BTreeSet<Account> {
        let api =
            self.cluster.cluster_api(RBAC_VERSION, "ClusterRoleBinding", "clusterrolebindings");
        let mut bindings: Vec<Binding> = list(api).await.into_values().collect();
        bindings.extend(self.bindings.clone());
        let mut creators = BTreeSet::new();
        let mut matching = BTreeSet::new();
        for binding in &bindings {
            let role = self.role(binding).await;
            for account in binding.accounts(&self.cluster.namespace) {
                if role.creates_pods() && may_be_operator(&account) {
                    creators.insert(account.clone());
                }
                if condition(&account, &role) {
                    matching.insert(account);
                }
            }
        }
        &creators & &matching
    }

    async fn role(&mut self, Binding { role_ref, .. }: &Binding) -> Role {
        if role_ref.kind == "Role" {
            return self.roles.get(&role_ref.name).cloned().unwrap_or_default();
        }
        if self.cluster_roles.is_none() {
            let api = self.cluster.cluster_api(RBAC_VERSION, "ClusterRole", "clusterroles");
            self.cluster_roles = Some(list(api).await);
        }
        let found = self.cluster_roles.as_ref().and_then(|all| all.get(&role_ref.name));
        found.cloned().unwrap_or_else(|| Role::unreadable(&role_ref.name))
    }

    async fn pods_of_account(&self, account: &Account) -> Option<Vec<Pod>> {
        let fields = format!("spec.serviceAccountName={},status.phase=Running", account.name);
        let pods = self.cluster.at(&NamespaceId::new(&account.namespace)).pods();
        let listed = pods.list(&ListParams::default().fields(&fields)).await.ok()?;
        Some(listed.into_iter().filter(|pod| !is_terminating(pod)).collect())
    }
}

/// The objects by their names. Empty if they cannot be read.
async fn list<T: DeserializeOwned>(api: Api<DynamicObject>) -> BTreeMap<String, T> {
    let objects = api.list(&ListParams::default()).await.into_iter().flatten();
    objects
        .filter_map(|object| Some((object.name_any(), serde_json::from_value(object.data).ok()?)))
        .collect()
}

fn controller_kind(name: &str) -> Option<Kind> {
    Kind::ALL.into_iter().find(|kind| kind.name() == name)
}

/// The cluster's own controllers and firedrill's jobs may patch pods too.
fn may_be_operator(account: &Account) -> bool {
    account.namespace != "kube-system" && !account.name.starts_with("firedrill-")
}

/// The signs in the metadata of a workload.
fn signs_in(workload: &ObjectMeta) -> Vec<Sign> {
    let owners: Vec<Sign> = custom_owners(workload).collect();
    if !owners.is_empty() {
        return owners;
    }
    let managers =
        workload.managed_fields.iter().flatten().filter_map(|entry| entry.manager.clone());
    managers.filter(|name| name.contains("operator")).map(Sign::Manager).collect()
}

/// The group of a custom resource is a domain name, and those under k8s.io belong to Kubernetes.
fn custom_owners(object: &ObjectMeta) -> impl Iterator<Item = Sign> {
    object.owner_references.iter().flatten().filter_map(|owner| {
        let (group, _) = owner.api_version.split_once('/')?;
        if !group.contains('.') || group.ends_with(".k8s.io") {
            return None;
        }
        Some(Sign::Owner {
            kind: owner.kind.clone(),
            name: owner.name.clone(),
            group: group.into(),
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn custom_owner_or_manager_is_a_sign() {
        let owner =
            |version| json!([{"apiVersion": version, "kind": "Cluster", "name": "db", "uid": "u"}]);
        for (metadata, expected) in [
            (
                json!({"ownerReferences": owner("postgresql.cnpg.io/v1")}),
                Some("the operator of Cluster db"),
            ),
            (
                json!({"managedFields": [{"manager": "postgres-operator"}]}),
                Some("the operator postgres-operator"),
            ),
            (
                json!({"ownerReferences": owner("apps/v1"), "managedFields": [{"manager": "helm"}]}),
                None,
            ),
            (json!({"ownerReferences": owner("v1")}), None),
        ] {
            let signs = signs_in(&from_value(metadata).unwrap());
            assert_eq!(signs.first().map(Sign::to_string).as_deref(), expected);
        }
    }
}
