//! The permissions of a drill in each of its namespaces, and whether the cluster admits its agents there. A namespace
//! needs only those for the faults that can select its nodes.

use std::collections::BTreeSet;

use super::{FaultNeeds, Survey, container_note, terminating_pods_note};
use crate::agents::admission::{self, AgentImage};
use crate::agents::blockers::process_agent_blocker;
use crate::agents::capabilities::{self, PROCESS_CAPABILITIES};
use crate::api::access_review::missing_permissions;
use crate::api::cluster::{self, Cluster};
use crate::clients::entry_point::EntryPoint;
use crate::clients::forward;
use crate::discovery::operators;
use crate::drill::spared;
use crate::error::{NodeError, SetupError};
use crate::faults::service_traffic;
use crate::faults::termination::SIGTERM_FIRST;
use crate::nodes::autoscalers;
use crate::objects::namespace::NamespaceId;
use crate::permissions::{self, DrillFacts, Permission, merged, roles};
use crate::relays;
use crate::{needs_network_agent, needs_process_agent, needs_services, prefers_agent};
use firedrill_core::condition::Condition;
use firedrill_platform::Refused;
use firedrill_platform::restore_kubernetes::Kind;

const HIDDEN_ZONES_NOTE: &str = "the zones of the nodes are unknown, because this account may \
    not list the Kubernetes nodes; the scenario does not use zones";

impl Survey {
    /// The faults that concern a namespace, each with its description. A link is measured from both ends, so a fault of
    /// the network concerns all.
    fn faults_at(
        &self,
        namespace: &NamespaceId,
        faults: &[FaultNeeds],
    ) -> Vec<(String, Condition)> {
        let concerns = |FaultNeeds { condition, nodes, .. }: &&FaultNeeds| {
            self.found_at(namespace).any(|found| {
                needs_network_agent(condition)
                    || nodes.as_ref().is_none_or(|all| all.contains(&found.node))
            })
        };
        faults
            .iter()
            .filter(concerns)
            .map(|one| (one.description.clone(), one.condition.clone()))
            .collect()
    }

    /// All permissions that a drill needs.
    pub fn permissions(&self, faults: &[FaultNeeds]) -> Vec<Permission> {
        let home = NamespaceId::new(&self.which.namespace);
        let mut namespaces = vec![&home];
        namespaces.extend(self.pods.namespaces().into_iter().filter(|other| **other != home));

        let mut all = vec![];
        for namespace in &namespaces {
            let faults = self.faults_at(namespace, faults);
            let permissions = self.namespace_permissions(namespace, &faults);
            all.extend(self.scope_to(namespace, permissions));
        }
        // The permissions of the namespaces above include those for an entry point there.
        if let Some(entry) = &self.needs.entry_point
            && !namespaces.contains(&&entry.namespace)
        {
            all.extend(self.scope_to(&entry.namespace, entry.permissions()));
            if self.forwarded && !entry.is_ingress {
                let port_forward = permissions::port_forward(self.release, &[]);
                all.extend(self.scope_to(&entry.namespace, port_forward));
            }
        }
        all.extend(self.fence_permissions(faults));
        all.extend(self.lease_permissions());
        all.extend(self.secret_permissions());
        all.extend(self.descheduler_permissions(faults));
        let mut all = merged(vec![], all);

        // Without a use in the scenario, the zones are only shown.
        let closes_zone = faults.iter().any(|fault| crate::closes_zone(&fault.condition));
        let are_zones_optional = !self.needs.uses_zones && !closes_zone;
        for permission in &mut all {
            if permission.action() == "list nodes" && !permission.optional {
                permission.optional = are_zones_optional;
                permission.advised = are_zones_optional;
            }
        }
        // Such an account could not create a cluster role either.
        all.retain(|one| !(self.are_zones_hidden && one.cluster_wide && one.optional));
        all
    }

    /// Names a namespace in the permissions that are not cluster-wide, unless it is the drill's own namespace.
    fn scope_to(
        &self,
        namespace: &NamespaceId,
        mut permissions: Vec<Permission>,
    ) -> Vec<Permission> {
        if *namespace == NamespaceId::new(&self.which.namespace) {
            return permissions;
        }
        for permission in permissions.iter_mut().filter(|one| !one.cluster_wide) {
            permission.namespace = Some(namespace.name.clone());
        }
        permissions
    }

    /// The permissions to scale the controllers of the nodes that these faults fence.
    fn fence_permissions(&self, faults: &[FaultNeeds]) -> Vec<Permission> {
        let mut all = vec![];
        for fence in faults.iter().filter(|fault| fault.condition.is_fenced) {
            for id in fence.nodes.iter().flatten().filter_map(|node| self.controller_of(node)) {
                let purpose = format!("for {}", fence.description);
                let patch = Permission::new("patch", "apps", id.kind.plural(), &purpose);
                let scale =
                    Permission { subresource: "scale", names: vec![id.name.clone()], ..patch };
                all.extend(self.scope_to(&id.namespace, vec![scale]));
            }
        }
        all
    }

    /// The permissions to read the leases that name the leaders of groups.
    fn lease_permissions(&self) -> Vec<Permission> {
        let mut all = vec![];
        for (group, lease) in &self.needs.leases {
            let Some(found) = self.found.iter().find(|found| found.origin.groups.contains(group))
            else {
                continue;
            };
            let (namespace, name) = found.origin.namespace.resolve(lease);
            let purpose = format!("to find the leader of {group}");
            let get = Permission::new("get", "coordination.k8s.io", "leases", &purpose);
            let get = Permission { names: vec![name.into()], ..get };
            all.extend(self.scope_to(&namespace, vec![get]));
        }
        all
    }

    /// The permissions to read the Secrets that the scenario refers to.
    fn secret_permissions(&self) -> Vec<Permission> {
        let mut all = vec![];
        for (namespace, name) in &self.needs.secrets {
            let get = Permission::new("get", "", "secrets", "for `{kubernetes: SECRET/KEY}`");
            let get = Permission { names: vec![name.clone()], ..get };
            all.extend(self.scope_to(namespace, vec![get]));
        }
        all
    }

    fn namespace_permissions(
        &self,
        namespace: &NamespaceId,
        faults: &[(String, Condition)],
    ) -> Vec<Permission> {
        let workloads = self.found_at(namespace).filter_map(|found| found.origin.workload.as_ref());
        let has_relays = self.needs.uses_relays && namespace.name == self.which.namespace;
        let entry_point =
            self.needs.entry_point.iter().filter(|entry| entry.namespace == *namespace);
        let has_names = workloads.clone().all(|(kind, _)| kind == Kind::StatefulSet.name())
            && !self.needs.judges_scaling;
        let changed = self.changed_controllers.iter().filter(|id| id.namespace == *namespace);
        let mut required = permissions::required_permissions(&DrillFacts {
            selectors: self.pods.selectors_at(namespace),
            changed_controllers: changed.map(|id| (id.kind, id.name.clone())).collect(),
            executes: self.needs.executes && self.found_at(namespace).next().is_some(),
            shows_logs: self.needs.shows_logs,
            has_agent_image: self.needs.has_agent_image,
            entry_point: entry_point.flat_map(|entry| entry.permissions()).collect(),
            names: has_names
                .then(|| self.found_at(namespace).map(|found| found.state.pod.clone()).collect()),
            machines: self.machines,
            forwarded: self.forwarded,
            release: self.release,
            faults,
        });
        if has_relays && self.forwarded {
            required = merged(required, permissions::port_forward(self.release, &[]));
        }
        let mut advised = if self.needs.judges_scaling {
            autoscalers::permissions(workloads.clone())
        } else {
            vec![]
        };
        if has_relays {
            advised.extend(relays::permissions());
        }
        if faults.iter().any(|(_, one)| needs_services(one)) {
            advised.push(service_traffic::permission());
        }
        if self.needs.loses_zones || self.needs.drains {
            advised.extend(spared::permissions());
        }
        if self.needs.loses_zones && self.found_at(namespace).next().is_some() {
            advised.extend(operators::permissions(workloads));
        }
        let may_evict = required.iter().any(|one| one.subresource == "eviction");
        if self.needs.drains && !may_evict && self.found_at(namespace).next().is_some() {
            let purpose = "to drain the other nodes of a Kubernetes node";
            required.push(Permission::new("create", "", "pods/eviction", purpose));
        }
        merged(required, advised)
    }

    /// Checks the permissions, and that the cluster admits the changes. Returns messages about missing optional
    /// permissions. `role` is the name of the suggested role, `image` the agents' image if the drill needs agents.
    pub async fn check_permissions(
        &self,
        faults: &[FaultNeeds],
        role: &str,
        image: Option<&AgentImage>,
    ) -> Result<Vec<String>, Refused> {
        let cluster = cluster::connect(&self.which).await?;
        let namespace = &self.which.namespace;
        let permissions = self.permissions(faults);
        let missing = missing_permissions(&cluster, &permissions).await?.into_iter();
        let (missing_optional, missing): (Vec<_>, Vec<_>) = missing.partition(|one| one.optional);
        if !missing.is_empty() {
            let roles = roles(&permissions, role, namespace);
            let namespace = namespace.clone();
            return Err(SetupError::MissingPermissions { missing, namespace, roles }.into());
        }
        self.check_machines(&cluster, faults).await?;
        let mut notes = permission_notes(&permissions, &missing_optional, namespace);
        let is_noted = missing_optional.iter().any(|one| one.subresource == "ephemeralcontainers");
        for namespace in self.pods.namespaces() {
            let note = self
                .check_agents(&cluster.at(namespace), &self.faults_at(namespace, faults), image)
                .await?;
            notes.extend(note.filter(|note| !is_noted && !notes.contains(note)));
        }
        if faults.iter().any(|fault| needs_process_agent(&fault.condition)) {
            notes.extend(container_note(&self.found));
        }
        let clients = if self.forwarded { forward::FORWARDED_NOTE } else { forward::DIRECT_NOTE };
        notes.push(clients.to_string());
        notes.extend(self.entry_point.as_ref().map(EntryPoint::describe));
        notes.extend(terminating_pods_note(&self.terminating_pods));
        notes.extend(self.are_zones_hidden.then(|| HIDDEN_ZONES_NOTE.into()));
        Ok(notes)
    }

    /// Fails if a namespace does not admit an agent that these faults need. Returns a note if no agent can kill
    /// processes there, as far as this can be checked without starting one.
    async fn check_agents(
        &self,
        cluster: &Cluster,
        faults: &[(String, Condition)],
        image: Option<&AgentImage>,
    ) -> Result<Option<String>, SetupError> {
        let namespace = cluster.namespace_id();
        let conditions = faults.iter().map(|(_, condition)| condition);
        let refusal = async |needs_network, capabilities| {
            let pod = &self.found_at(&namespace).next()?.state;
            admission::check_admission(
                &cluster.pods(),
                &namespace.name,
                pod,
                image?,
                needs_network,
                capabilities,
            )
            .await
        };
        let needs_network = conditions.clone().any(needs_network_agent);
        let capabilities = conditions.clone().filter(|one| needs_process_agent(one));
        let capabilities = capabilities.map(capabilities::needed_for).max_by_key(|all| all.len());
        if let Some(refused) = refusal(needs_network, capabilities).await {
            return Err(refused);
        }
        if !conditions.clone().any(prefers_agent) || capabilities.is_some_and(|all| !all.is_empty())
        {
            return Ok(None);
        }
        let blocker =
            self.found_at(&namespace).find_map(|found| process_agent_blocker(&found.state));
        let reason = match (image, blocker) {
            (None, _) => Some(NodeError::NoAgentImage.to_string()),
            (_, Some(blocker)) => Some(blocker.to_string()),
            _ => {
                refusal(false, Some(PROCESS_CAPABILITIES)).await.map(|refused| refused.to_string())
            }
        };
        Ok(reason.map(|reason| {
            format!(
                "kill: processes will be {SIGTERM_FIRST}, so checks that this can decide need \
                 `accept: [gentle-kill]` for a pass: {reason}"
            )
        }))
    }
}

/// A plan's messages about permissions. `own` is the drill's own namespace.
fn permission_notes(
    permissions: &[Permission],
    missing_optional: &[Permission],
    own: &str,
) -> Vec<String> {
    let actions = |cluster: bool, namespace: Option<&str>| {
        let needed = permissions.iter().filter(|one| !one.optional && one.cluster_wide == cluster);
        needed
            .filter(|one| one.namespace.as_deref() == namespace)
            .map(Permission::action)
            .collect::<Vec<_>>()
            .join(", ")
    };
    let mut line = format!("needed in namespace {own}, and allowed: {}", actions(false, None));
    for namespace in
        permissions.iter().filter_map(|one| one.namespace.as_deref()).collect::<BTreeSet<_>>()
    {
        line += &format!("; in namespace {namespace}: {}", actions(false, Some(namespace)));
    }
    if permissions.iter().any(|one| one.cluster_wide && !one.optional) {
        line += &format!("; in the cluster: {}", actions(true, None));
    }
    let mut missing = vec![];
    for text in missing_optional.iter().map(|one| format!("{} ({})", one.action(), one.purpose)) {
        missing.extend((!missing.contains(&text)).then_some(text));
    }
    let without = (!missing.is_empty())
        .then(|| format!("done without, for it is not allowed: {}", missing.join(", ")));
    [line].into_iter().chain(without).collect()
}
