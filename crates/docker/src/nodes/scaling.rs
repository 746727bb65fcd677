//! Counts the containers of groups, including those that appear during a drill, and sends clients to them.
//!
//! While the containers are the nodes, clients choose among them as always. After the first addition or removal, they
//! take turns among the ready containers.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::discovery::discover::{self, ContainerState, DiscoveredNode, Zones};
use crate::nodes::member::Member;
use crate::nodes::ready::{PortState, accepted};
use crate::nodes::running::RunningTarget;
use firedrill_core::address_book::Backend;
use firedrill_host::mysql;
use firedrill_platform::{Notice, TargetError};
use firedrill_record::history::NodeEventKind;
use firedrill_record::history::scaling::{ALL_NODES, GroupSize};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::{ContainerGroup, Docker, Scenario};

/// How often, and with which pause, a container that has ended is checked for its removal.
const REMOVAL_CHECKS: (u32, Duration) = (20, Duration::from_millis(100));
/// How long a closed port may take to refuse a connection.
const REFUSAL_LIMIT: Duration = Duration::from_millis(100);

/// What a drill needs in which containers may be added and removed.
#[derive(Debug, Clone, Default)]
pub struct Scaling {
    /// The members of the groups.
    members: BTreeMap<String, Vec<NodeId>>,
    /// The labels of the groups that are selected by labels.
    labels: BTreeMap<String, Vec<String>>,
    /// The workload's group, and its port.
    workload: (Option<String>, String),
}

impl Scaling {
    /// `None`: the scenario expects a fixed set of containers.
    pub(crate) fn of(scenario: &Scenario, spec: &Docker) -> Option<Scaling> {
        let labels = spec.groups.iter().filter_map(|(name, group)| match &group.value {
            ContainerGroup::Labels(labels) => Some((name.clone(), labels.selector.clone())),
            ContainerGroup::Names(_) => None,
        });
        let workload = scenario.workload.as_ref();
        let group = workload.and_then(|workload| Some(workload.group.clone()?.value));
        let named =
            workload.and_then(|workload| workload.http()?.node_access()?.port).map(String::from);
        let port =
            named.or_else(|| Some(scenario.group_port(group.as_ref()?))).unwrap_or("client".into());
        let members = scenario.members.clone().into_iter().collect();
        scenario.observes_sizes().then(|| Scaling {
            members,
            labels: labels.collect(),
            workload: (group, port),
        })
    }

    fn is_in_group(&self, node: &Member, group: &str) -> bool {
        self.members.get(group).is_some_and(|all| all.contains(&node.id))
    }

    /// Whether an added container has the service of a node. One without a service must have the labels of exactly the
    /// node's groups, among those that are selected by labels.
    fn is_alike(&self, node: &Member, added: &ContainerState) -> bool {
        if added.service.is_some() {
            return node.service == added.service;
        }
        self.labels
            .iter()
            .all(|(group, selector)| self.is_in_group(node, group) == has_labels(added, selector))
    }

    /// Whether an added container belongs to a group. `alike` has the nodes that are like it.
    fn joins_group(&self, added: &ContainerState, alike: &[&Member], group: &str) -> bool {
        if let Some(selector) = self.labels.get(group) {
            return has_labels(added, selector);
        }
        // A group that lists nodes by name gets no further ones, unless it has all nodes of their kind.
        added.service.is_some() && alike.iter().all(|node| self.is_in_group(node, group))
    }
}

/// A running container.
struct Counted<'a> {
    state: ContainerState,
    /// The node that it is, or else one of the same service or with the same labels.
    member: &'a Member,
    is_node: bool,
    groups: BTreeSet<&'a String>,
    /// Whether clients use it. They have no health check, so they keep using one whose port has closed.
    is_routed: bool,
    is_ready: bool,
}

impl Counted<'_> {
    /// The container as an entry of the address book.
    fn backend(&self) -> Backend {
        let node = if self.is_node { Some(self.member.id.clone()) } else { None };
        let endpoints = self
            .member
            .ports
            .iter()
            .filter_map(|(name, port)| Some((name.clone(), self.state.endpoint(*port)?)))
            .collect();
        Backend::new(self.state.name.clone(), node, endpoints)
    }
}

fn has_labels(state: &ContainerState, selector: &[String]) -> bool {
    selector.iter().all(|label| match label.split_once('=') {
        Some((key, value)) => state.labels.get(key).is_some_and(|found| found == value),
        None => state.labels.contains_key(label),
    })
}

impl RunningTarget {
    pub(crate) async fn group_sizes(
        &self,
        groups: &[String],
    ) -> Result<Vec<GroupSize>, TargetError> {
        let Some(scaling) = &self.context.options.scaling else { return Ok(vec![]) };
        let found =
            discover::find(&self.context.api, &self.context.options.selector, &Zones::default())
                .await?;
        let is_present =
            |member: &Member| found.iter().any(|found| found.state.container == member.container());
        let has_lost_nodes = !self.members.values().all(is_present);
        let mut all = vec![];
        for DiscoveredNode { node, state, .. } in found {
            if let Some(at) = self.added.lock().take_crash(&state) {
                let kind =
                    NodeEventKind::Died("the added container ended, and was not removed".into());
                let _ = self.context.notices.send(Notice { at, node, kind, exit: None });
            }
            if state.running || state.restarting {
                all.extend(self.classify(scaling, state).await);
            }
        }
        if has_lost_nodes || all.iter().any(|one| !one.is_node) || self.book.backends().is_some() {
            self.route(scaling, &all);
        }
        let size = |group: &String| {
            let own = all.iter().filter(|one| group == ALL_NODES || one.groups.contains(group));
            let mut size = GroupSize::default();
            size.created = own.clone().count() as u32;
            size.scheduled = size.created;
            size.ready = own.filter(|one| one.is_ready).count() as u32;
            size
        };
        Ok(groups.iter().map(size).collect())
    }

    /// Finds the groups of a container, and whether it serves clients. `None`: no node is like this container.
    async fn classify<'a>(
        &'a self,
        scaling: &'a Scaling,
        state: ContainerState,
    ) -> Option<Counted<'a>> {
        let node = self.members.values().find(|member| member.container() == state.container);
        let is_up =
            state.running && !state.restarting && !state.paused && state.healthy != Some(false);
        if let Some(member) = node {
            let groups =
                scaling.members.keys().filter(|group| scaling.is_in_group(member, group)).collect();
            return Some(Counted {
                state,
                member,
                is_node: true,
                groups,
                is_routed: is_up,
                is_ready: is_up,
            });
        }

        // The container was added during the drill.
        let alike: Vec<&Member> =
            self.members.values().filter(|node| scaling.is_alike(node, &state)).collect();
        let member = *alike.first()?;
        let groups = scaling
            .members
            .keys()
            .filter(|group| scaling.joins_group(&state, &alike, group))
            .collect();
        let is_routed = is_up && self.accepts(member, &state).await;
        if is_routed {
            self.added.lock().insert(&state);
        }
        let is_ready = is_routed && !self.refuses(member, &state).await;
        Some(Counted { state, member, is_node: false, groups, is_routed, is_ready })
    }

    /// Whether the ready port of an added container is closed now.
    async fn refuses(&self, like: &Member, state: &ContainerState) -> bool {
        let Some(port) = like.ready_port(&self.context) else { return false };
        let Some(address) = state.endpoint(port) else { return false };
        match timeout(REFUSAL_LIMIT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                mysql::close_check(stream, port).await;
                false
            }
            Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
            Err(_) => false,
        }
    }

    /// Whether the ready port of an added container has accepted a connection from the agent of a node.
    async fn accepts(&self, like: &Member, state: &ContainerState) -> bool {
        let is_known = self.added.lock().contains(state);
        if is_known {
            return true;
        }
        let Some(port) = like.ready_port(&self.context) else { return true };
        let agents = self.members.values().filter(|member| member.service == like.service);
        let agent = agents
            .filter_map(|member| member.state.try_lock().ok()?.agents.network.alive().cloned())
            .next();
        let Some(agent) = agent else { return false };
        matches!(accepted(Some(&agent), state, port).await, PortState::Open(_))
    }

    /// Sends the clients to the usable containers that have the workload's group and port.
    fn route(&self, scaling: &Scaling, all: &[Counted]) {
        let (group, port) = &scaling.workload;
        let is_known_port = self.members.values().any(|member| member.ports.contains_key(port));
        let mut backends = vec![];
        for container in all {
            let is_in_group = group.as_ref().is_none_or(|group| container.groups.contains(group));
            // If no node has a port of that name, any port counts.
            let ports = &container.member.ports;
            let has_port = if is_known_port { ports.contains_key(port) } else { !ports.is_empty() };
            if container.is_routed && is_in_group && has_port {
                backends.push(container.backend());
            }
        }
        self.book.route(backends);
    }

    /// Whether a container that has just ended is being removed, as by `docker compose up --scale`.
    pub(crate) async fn is_scaled_down(&self, member: &Member) -> bool {
        let is_possible = self.context.options.scaling.is_some() && !member.is_auto_removed;
        if !is_possible {
            return false;
        }
        let (checks, pause) = REMOVAL_CHECKS;
        for _ in 0..checks {
            match discover::inspect(&self.context.api, &member.container()).await {
                Ok(None) => return true,
                Ok(Some(state)) if !state.running && !state.restarting => sleep(pause).await,
                _ => break,
            }
        }
        false
    }
}
