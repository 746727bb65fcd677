//! Queries the cluster while planning: finds the nodes, and checks the permissions that a drill needs. Changes
//! nothing, except that short-lived pods test how traffic can be shaped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use kube::api::{ListParams, PostParams};

use super::admission::{self, AgentImage};
use super::chosen::Pods;
use super::cluster::{self, Cluster, Which, words};
use super::discover::{self, Discovered, Found};
use super::ending::ASKED_FIRST;
use super::forward::{self, Clients};
use super::objects::{Asked, Attributes, Node, SelfSubjectAccessReview};
use super::pod::{is_the_machines, mixes_processes, never_returns};
use super::rights::{self, Need, roles};
use super::trial::{self, Unknown};
use super::within::{self, OF_PROCESSES};
use super::{ends, is_wired, joins_processes, wants_agent};
use firedrill_agent::control::is_old_kernel;
use firedrill_agent::network::protocol::Shaping;
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Condition, Peer};
use firedrill_target::{Refused, TargetError};

/// The maximum number of concurrent requests.
const AT_ONCE: usize = 16;

/// The state of the nodes while planning.
#[derive(Debug, Clone)]
pub struct Survey {
    which: Which,
    pods: Pods,
    found: Vec<Found>,
    /// Why a rollout would not replace the pods, if so.
    unmoved: Option<&'static str>,
    /// Pods that match but are not nodes, because they have ended or are being deleted.
    over: Vec<String>,
    machines: bool,
    release: u32,
    /// Whether clients reach the nodes through the API server.
    forwarded: bool,
}

/// Finds the nodes.
pub async fn survey(
    which: &Which,
    pods: &Pods,
    clients: Clients,
    ports: Vec<u16>,
) -> Result<Survey, Refused> {
    let cluster = cluster::connect(which).await?;
    let found = discover::find(&cluster, pods, false).await?;
    let Discovered { nodes, machines, unmoved, over, .. } = found;
    let forwarded = super::is_forwarded(clients, &nodes, &ports).await;
    Ok(Survey {
        which: which.clone(),
        pods: pods.clone(),
        found: nodes,
        unmoved,
        over,
        machines: machines.is_some(),
        forwarded,
        release: cluster.release,
    })
}

impl Survey {
    /// The nodes and their zones.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, String)> + '_ {
        self.found.iter().map(|found| (found.node.clone(), found.zone.clone()))
    }

    /// Returns an error if a node's pod has been pending for `patience` because it cannot start.
    pub fn cannot_start(&self, patience: Duration) -> Option<Refused> {
        self.found.iter().find_map(|found| {
            let (why, age) = found.stuck.as_ref()?;
            (*age >= patience).then(|| Refused {
                why: format!("{}: pod {} is Pending: {why}", found.node, found.state.pod),
                help: Some(
                    "a drill needs every node to be up: have the pod start, remove it, or choose \
                     pods without it"
                        .into(),
                ),
            })
        })
    }

    /// Returns an error if a node's pod does not support its faults.
    pub fn cannot_suffer(&self, upcoming: &BTreeMap<NodeId, Condition>) -> Option<Refused> {
        // A link is measured from both ends, so every pod needs an agent.
        let wired = upcoming.values().any(is_wired);
        self.found.iter().find_map(|found| {
            let own = upcoming.get(&found.node);
            let of_host = wired.then(|| is_the_machines(&found.state)).flatten();
            let gone = own.filter(|c| ends(c)).and_then(|_| never_returns(&found.state));
            // A pod that is selected by name cannot be found under a new one.
            let renamed = own.filter(|c| ends(c) && found.passing && self.pods.is_by_name());
            let renamed = renamed.map(|_| {
                "the pod that takes its place has another name: choose the nodes by their \
                 `deployment`"
                    .to_string()
            });
            let cut = own.filter(|c| self.forwarded && c.links.involves(&Peer::Clients));
            let cut = cut.map(|_| {
                "clients reach it over the API server, and are within the pod by then: they cannot \
                 be cut off from it; run where its address answers, or in the cluster"
                    .to_string()
            });
            let unmoved = own.filter(|c| c.controller.rollout).and(self.unmoved).map(String::from);
            let mixed =
                own.filter(|c| joins_processes(c)).and_then(|_| mixes_processes(&found.state));
            let mixed = mixed.map(String::from);
            let why = of_host.or(gone).or(renamed).or(cut).or(unmoved).or(mixed)?;
            Some(TargetError::Node { node: found.node.clone(), why }.into())
        })
    }

    /// Whether clients reach the nodes through the API server. Decided once, because an address may respond now and
    /// not later, which would change the drill.
    pub fn forwarded(&self) -> bool {
        self.forwarded
    }

    /// All permissions that a drill needs. `faults` has a description of each fault, and the condition that it may
    /// cause.
    pub fn needs(&self, faults: &[(String, Condition)]) -> Vec<Need> {
        let passing = self.found.iter().any(|found| found.passing);
        let names = self.found.iter().map(|found| found.state.pod.clone());
        rights::needs(&rights::Known {
            chosen: &self.pods.chosen,
            names: (!passing).then(|| names.collect()),
            machines: self.machines,
            forwarded: self.forwarded,
            release: self.release,
            faults,
        })
    }

    /// Checks these permissions. Returns messages about missing optional ones, and fails if others are missing.
    /// `role` is the name of the suggested role, `image` the agents' image if the drill needs agents.
    pub async fn ask(
        &self,
        faults: &[(String, Condition)],
        role: &str,
        image: Option<&AgentImage>,
    ) -> Result<Vec<String>, Refused> {
        let cluster = cluster::connect(&self.which).await?;
        let (namespace, needs) = (&self.which.namespace, self.needs(faults));
        let (without, missing): (Vec<Need>, Vec<Need>) =
            missing(&cluster, &needs).await?.into_iter().partition(|need| need.optional);
        if !missing.is_empty() {
            let missing: Vec<String> = missing.iter().map(|need| need.told(namespace)).collect();
            let why = format!(
                "this drill needs what the cluster does not allow:\n    {}",
                missing.join("\n    ")
            );
            let help = format!(
                "a role that allows all it needs, to be bound to whoever firedrill is there (or \
                 see `firedrill manifests rbac`):\n{}",
                roles(&needs, role, namespace)
            );
            return Err(Refused::for_want(why, help));
        }
        let wired = faults.iter().any(|(_, condition)| is_wired(condition));
        let joining = faults.iter().map(|(_, condition)| condition).filter(|c| joins_processes(c));
        let within = joining.map(within::capabilities).max_by_key(|all| all.len());
        if let (Some(image), Some(first), true) =
            (image, self.found.first(), wired || within.is_some())
        {
            let (pods, pod) = (cluster.pods(), &first.state);
            let refusal = admission::refusal(&pods, namespace, pod, image, wired, within).await;
            if let Some(refused) = refusal {
                return Err(refused);
            }
        }
        let mut told = told(&needs, &without, namespace);
        let kills = faults.iter().any(|(_, condition)| wants_agent(condition));
        let is_told = without.iter().any(|need| need.part == "ephemeralcontainers");
        if kills && !is_told && within.is_none_or(|takes| takes.is_empty()) {
            let why = self.unarmed(&cluster, image).await;
            told.extend(why.map(|why| format!("kill: processes will be {ASKED_FIRST}: {why}")));
        }
        if faults.iter().any(|(_, condition)| joins_processes(condition)) {
            told.extend(containers(&self.found));
        }
        let clients = if self.forwarded { forward::WARNING } else { forward::DIRECT };
        told.push(clients.to_string());
        told.extend(left_out(&self.over));
        Ok(told)
    }

    /// Why no agent can kill processes, as far as this can be checked without starting one.
    async fn unarmed(&self, cluster: &Cluster, image: Option<&AgentImage>) -> Option<String> {
        let Some(image) = image else { return Some("the target names no `agent_image`".into()) };
        let mixed = self.found.iter().find_map(|found| mixes_processes(&found.state));
        if let Some(why) = mixed {
            return Some(why.into());
        }
        let (pods, pod) = (cluster.pods(), &self.found.first()?.state);
        let within = Some(OF_PROCESSES);
        let refused =
            admission::refusal(&pods, &self.which.namespace, pod, image, false, within).await?;
        Some(refused.why)
    }

    /// The nodes on machines whose kernels may not support all network faults. Empty without permission to list the
    /// machines.
    pub async fn on_old_kernels(&self) -> BTreeSet<NodeId> {
        let Ok(cluster) = cluster::connect(&self.which).await else { return BTreeSet::new() };
        let machines = cluster.machines().list(&ListParams::default()).await;
        let old = old_machines(machines.map(|listed| listed.items).unwrap_or_default());
        let found = self.found.iter().filter(|found| old.contains(&found.state.machine));
        found.map(|found| found.node.clone()).collect()
    }

    /// Finds out how an agent can shape the traffic of each node, with a short-lived pod on the node's machine. A
    /// node's result is the reason if that is unknown.
    pub async fn shaping(
        &self,
        nodes: &BTreeSet<NodeId>,
        image: &AgentImage,
    ) -> Result<BTreeMap<NodeId, Result<Shaping, String>>, Refused> {
        let cluster = &cluster::connect(&self.which).await?;
        let found = self.found.iter().filter(|found| nodes.contains(&found.node));
        let found: Vec<_> =
            found.map(|f| (&f.node, (f.state.machine.as_str(), &f.state.sandbox))).collect();
        let places: BTreeSet<_> = found.iter().map(|(_, place)| *place).collect();
        let asked = stream::iter(places).map(|(machine, sandbox)| async move {
            let said = match machine {
                "" => Err(Unknown::Other("its pod stands on no machine yet".into())),
                machine => trial::shaping(cluster, machine, sandbox, image).await,
            };
            let said = match said {
                Err(Unknown::NoImage(why)) => {
                    let why = format!("{machine} cannot start an agent from {}: {why}", image.name);
                    let help = "`firedrill image` makes it, and the cluster's machines must be \
                                able to pull it (`agent_image`)";
                    return Err(Refused::for_want(why, help));
                }
                Err(Unknown::Other(why)) => Err(why),
                Ok(shaping) => Ok(shaping),
            };
            Ok(((machine, sandbox), said))
        });
        let said: BTreeMap<_, _> = asked.buffer_unordered(AT_ONCE).try_collect().await?;
        let of_node = |(node, place): (&NodeId, _)| Some((node.clone(), said.get(&place)?.clone()));
        Ok(found.into_iter().filter_map(of_node).collect())
    }
}

/// The names of the machines whose kernels may not support all network faults.
fn old_machines(machines: Vec<Node>) -> BTreeSet<String> {
    let is_old = |machine: &Node| {
        let info = machine.status.as_ref().and_then(|status| status.node_info.as_ref());
        info.is_some_and(|info| is_old_kernel(&info.kernel_version))
    };
    machines.into_iter().filter(is_old).filter_map(|machine| machine.metadata.name).collect()
}

/// A plan's message about the container that faults affect, if pods have several.
fn containers(found: &[Found]) -> Option<String> {
    let several = found.iter().filter(|found| !found.state.sidecars.is_empty());
    let names: BTreeSet<&str> = several.map(|found| found.state.container.name.as_str()).collect();
    let names = names.into_iter().collect::<Vec<_>>().join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "pods have several containers: faults of processes affect container {names}, and \
             `kill` affects all; `container` selects another one"
        )
    })
}

/// A plan's message about matching pods that are not nodes.
fn left_out(over: &[String]) -> Option<String> {
    const NAMED: usize = 5;
    let more = over.len().saturating_sub(NAMED);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let named = over.iter().take(NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    (!over.is_empty()).then(|| {
        format!("not drilled, because these pods have ended or are being deleted: {named}{more}")
    })
}

/// A plan's messages about permissions.
fn told(needs: &[Need], without: &[Need], namespace: &str) -> Vec<String> {
    let of = |cluster: bool| {
        let needs = needs.iter().filter(|need| !need.optional && need.of_cluster == cluster);
        needs.map(Need::done).collect::<Vec<_>>().join(", ")
    };
    let mut line = format!("needed in namespace {namespace}, and allowed: {}", of(false));
    if needs.iter().any(|need| need.of_cluster) {
        line += &format!("; in the cluster: {}", of(true));
    }
    let mut lines = vec![line];
    if !without.is_empty() {
        let without: Vec<String> =
            without.iter().map(|need| format!("{} ({})", need.done(), need.why)).collect();
        lines.push(format!("done without, for it is not allowed: {}", without.join(", ")));
    }
    lines
}

/// The permissions that are missing. If a permission is granted for some of the named objects, returns it for the
/// others.
pub(super) async fn missing(cluster: &Cluster, needs: &[Need]) -> Result<Vec<Need>, Refused> {
    let asked = stream::iter(needs.iter().cloned()).map(|need| async move {
        if is_allowed(cluster, &need, None).await? {
            return Ok(None);
        }
        let mut lacking = vec![];
        for name in &need.names {
            if !is_allowed(cluster, &need, Some(name)).await? {
                lacking.push(name.clone());
            }
        }
        let all = need.names.is_empty() || !lacking.is_empty();
        Ok::<_, Refused>(all.then_some(Need { names: lacking, ..need }))
    });
    let asked: Vec<Option<Need>> = asked.buffered(AT_ONCE).try_collect().await?;
    Ok(asked.into_iter().flatten().collect())
}

async fn is_allowed(cluster: &Cluster, need: &Need, name: Option<&str>) -> Result<bool, Refused> {
    let namespace = if need.of_cluster { "" } else { cluster.namespace() };
    let attributes = Attributes {
        group: need.group.into(),
        name: name.unwrap_or_default().into(),
        namespace: namespace.into(),
        resource: need.resource.into(),
        subresource: need.part.into(),
        verb: need.verb.into(),
    };
    let review = SelfSubjectAccessReview {
        api_version: "authorization.k8s.io/v1".into(),
        kind: "SelfSubjectAccessReview".into(),
        spec: Asked { resource_attributes: attributes },
        ..SelfSubjectAccessReview::default()
    };
    let answer = cluster.reviews().create(&PostParams::default(), &review).await;
    let answer = answer.map_err(|e| {
        Refused::because(format!("whether it is allowed to {}: {}", need.done(), words(&e)))
    })?;
    Ok(answer.status.is_some_and(|status| status.allowed))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn machines_with_old_kernels_are_found() {
        let machine = |name: &str, kernel: &str| {
            let status = json!({"nodeInfo": {"kernelVersion": kernel, "osImage": "Linux"}});
            serde_json::from_value(json!({"metadata": {"name": name}, "status": status})).unwrap()
        };
        let silent = serde_json::from_value(json!({"metadata": {"name": "n0"}})).unwrap();
        let machines = vec![
            silent,
            machine("n1", "5.10.228-219.884.amzn2.x86_64"),
            machine("n2", "6.1.0-50-amd64"),
            machine("n3", "5.15.0-1078-azure"),
        ];
        assert_eq!(old_machines(machines), ["n1", "n3"].map(String::from).into());
    }
}
