//! The optional abilities of the target `sites`. Each passes its calls to the sites that have it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use futures::future::{BoxFuture, join_all};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::site::RunningSite;
use super::target::Sites;
use firedrill_agent::calls::Report;
use firedrill_agent::disks::protocol::TracedCalls;
use firedrill_agent::folders::Examined;
use firedrill_agent::plaintext::{Marks, Scan};
use firedrill_core::event::{Event, EventKind};
use firedrill_core::runtime;
use firedrill_host::command::Output;
use firedrill_platform::versions::{RolloutError, RunningVersion};
use firedrill_platform::{
    ClientNotice, Containers, Network, NodeCommand, Orchestrator, Storage, Target, TargetError,
    Versions, ZoneLoss,
};
use firedrill_record::history::FaultSpan;
use firedrill_record::history::calls::CallFact;
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::history::image::Image;
use firedrill_record::history::scaling::GroupSize;
use firedrill_record::history::spared::Spared;
use firedrill_record::history::traffic::Reading;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Variable;
use firedrill_scenario::plan::neighbours::Placements;

impl Sites {
    /// An ability of a node's site, with the site and the node's name there.
    fn ability<'a, T: ?Sized>(
        &'a self,
        node: &NodeId,
        of: fn(&'a dyn Target) -> Option<&'a T>,
    ) -> Result<(&'a T, &'a RunningSite, NodeId), TargetError> {
        let (site, name) = self.find(node)?;
        let ability = of(site.target.as_ref())
            .ok_or_else(|| TargetError::of_node(node, "its site does not support this"))?;
        Ok((ability, site, name))
    }

    fn clusters(&self) -> impl Iterator<Item = (&str, &dyn Orchestrator)> {
        self.sites()
            .iter()
            .filter_map(|site| Some((site.name.as_str(), site.target.orchestrator()?)))
    }
}

impl RunningSite {
    async fn ask<T>(
        &self,
        request: impl Future<Output = Result<T, TargetError>>,
    ) -> Result<T, TargetError> {
        self.unless_gone(request).await?.map_err(|error| self.error(error))
    }
}

impl Network for Sites {
    fn set_silent<'a>(
        &'a self,
        node: &'a NodeId,
        is_silent: bool,
    ) -> BoxFuture<'a, Result<bool, TargetError>> {
        Box::pin(async move {
            let (network, site, name) = self.ability(node, Target::network)?;
            let is_silent = site.ask(network.set_silent(&name, is_silent)).await?;
            self.silence_gateways(node, is_silent).await?;
            Ok(is_silent)
        })
    }

    fn reveals_silent_end(&self, node: &NodeId) -> bool {
        let is_container =
            self.find(node).is_ok_and(|(site, _)| site.target.orchestrator().is_none());
        is_container && self.between.has_unshielded_ports(node)
    }

    fn traffic(&self) -> BoxFuture<'_, Option<Reading>> {
        Box::pin(async { Some(self.between.traffic().await) })
    }

    fn calls(&self, is_last: bool) -> BoxFuture<'_, Vec<Report>> {
        Box::pin(async move {
            let of_site = async |site: &RunningSite| {
                let mut all = site.unless_gone(site.target.network()?.calls(is_last)).await.ok()?;
                all.iter_mut().for_each(|report| report.node = report.node.qualified(&site.name));
                Some(all)
            };
            let mut all: Vec<_> = join_all(self.sites().iter().map(of_site))
                .await
                .into_iter()
                .flatten()
                .flatten()
                .collect();
            let known = self.call_faults.lock();
            for fact in all.iter_mut().flat_map(|report| &mut report.facts) {
                let CallFact::Call(call) = fact else { continue };
                for id in call.rules.iter_mut().chain(&mut call.skipped_rules) {
                    *id = known.get(id).copied().unwrap_or(*id);
                }
            }
            all
        })
    }
}

impl Containers for Sites {
    fn image<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<Image>> {
        Box::pin(async {
            let (containers, site, name) = self.ability(node, Target::containers).ok()?;
            site.unless_gone(containers.image(&name)).await.ok()?
        })
    }

    fn traced_calls<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, TracedCalls> {
        Box::pin(async move {
            match self.ability(node, Target::containers) {
                Ok((containers, _, name)) => containers.traced_calls(&name).await,
                Err(_) => TracedCalls::default(),
            }
        })
    }

    fn execute<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> BoxFuture<'a, Result<Output, TargetError>> {
        Box::pin(async move {
            let (containers, site, name) = self.ability(node, Target::containers)?;
            site.ask(containers.execute(&name, command)).await
        })
    }

    fn group_sizes<'a>(
        &'a self,
        groups: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>> {
        Box::pin(async move {
            let of_site = async |site: &RunningSite| {
                let is_here = |group: &String| {
                    NodeId::new(group).within(&site.name).map(|name| name.to_string())
                };
                let names = groups.iter().map(|group| is_here(group).unwrap_or(group.clone()));
                let (positions, names): (Vec<_>, Vec<_>) =
                    names.enumerate().filter(|(_, name)| site.groups.contains(name)).unzip();
                let Some(containers) = site.target.containers() else { return Ok(vec![]) };
                let sizes =
                    site.unless_gone(containers.group_sizes(&names)).await.unwrap_or(Ok(vec![]));
                Ok::<_, TargetError>(
                    positions.into_iter().zip(sizes.map_err(|error| site.error(error))?).collect(),
                )
            };
            let mut all = vec![GroupSize::default(); groups.len()];
            for sizes in join_all(self.sites().iter().map(of_site)).await {
                sizes?.into_iter().for_each(|(at, size)| add(&mut all[at], size));
            }
            Ok(all)
        })
    }

    fn spared<'a>(&'a self, loss: ZoneLoss<'a>) -> BoxFuture<'a, Vec<Spared>> {
        let lost = self
            .sites()
            .iter()
            .zip(&self.between.layout.sites)
            .filter(move |(_, site)| site.zone == loss.zone);
        Box::pin(async move {
            let of_site = async |site: &RunningSite| {
                let inventory = site.target.inventory();
                let conditions = &self.shares(site, loss.conditions);
                let own = ZoneLoss { zone: inventory.zones().pop_first()?, conditions, ..loss };
                site.unless_gone(site.target.containers()?.spared(own)).await.ok()
            };
            let all =
                join_all(lost.map(|(site, _)| of_site(site))).await.into_iter().flatten().flatten();
            all.map(|one| Spared::new(loss.zone, one.name, one.is_certain, one.remedy)).collect()
        })
    }
}

fn add(sum: &mut GroupSize, size: GroupSize) {
    let is_first = *sum == GroupSize::default();
    sum.desired =
        if is_first { size.desired } else { sum.desired.zip(size.desired).map(|(a, b)| a + b) };
    sum.created += size.created;
    sum.scheduled += size.scheduled;
    sum.ready += size.ready;
    sum.terminating += size.terminating;
    sum.obstacles.extend(size.obstacles);
}

impl Versions for Sites {
    fn version<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<RunningVersion>> {
        Box::pin(async {
            let (versions, site, name) = self.ability(node, Target::versions).ok()?;
            site.unless_gone(versions.version(&name)).await.ok()?
        })
    }
}

impl Storage for Sites {
    fn placeholder<'a>(
        &'a self,
        node: &'a NodeId,
        variable: &'a Variable,
        is_inside: bool,
    ) -> BoxFuture<'a, Result<Option<String>, TargetError>> {
        Box::pin(async move {
            let Ok((storage, site, name)) = self.ability(node, Target::storage) else {
                return Ok(None);
            };
            site.ask(storage.placeholder(&name, variable, is_inside)).await
        })
    }

    fn examine<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
        destroys: Option<&'a [String]>,
    ) -> BoxFuture<'a, Result<Examined, TargetError>> {
        Box::pin(async move {
            let (storage, site, name) = self.ability(node, Target::storage)?;
            site.ask(storage.examine(&name, marks, destroys)).await
        })
    }

    fn search_log_files<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
    ) -> BoxFuture<'a, Result<Scan, TargetError>> {
        Box::pin(async move {
            let Ok((storage, site, name)) = self.ability(node, Target::storage) else {
                return Ok(Scan::default());
            };
            site.ask(storage.search_log_files(&name, marks)).await
        })
    }

    fn search_links<'a>(&'a self, _: &'a Marks) -> BoxFuture<'a, Scan> {
        Box::pin(async { Scan::failed("firedrill cannot search the traffic between sites") })
    }

    fn execute_stopped<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> Option<BoxFuture<'a, Result<Output, TargetError>>> {
        let (storage, site, name) = self.ability(node, Target::storage).ok()?;
        Some(Box::pin(async move {
            let refused = || TargetError::of_node(node, "it does not run");
            site.ask(storage.execute_stopped(&name, command).ok_or_else(refused)?).await
        }))
    }
}

/// Gives the nodes and the Kubernetes nodes of a site their names among all sites.
pub(super) fn qualify_placements(site: &str, own: Placements) -> Placements {
    let all = own.into_iter().map(|(node, mut placement)| {
        placement.machine = format!("{site}/{}", placement.machine);
        (node.qualified(site), placement)
    });
    all.collect()
}

impl Orchestrator for Sites {
    fn await_rollout<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<(), RolloutError>> {
        Box::pin(async {
            let (cluster, site, name) =
                self.ability(node, Target::orchestrator).map_err(RolloutError::Other)?;
            match site
                .unless_gone(cluster.await_rollout(&name))
                .await
                .map_err(RolloutError::Other)?
            {
                Err(RolloutError::NotReady(node, why)) => {
                    Err(RolloutError::NotReady(node.qualified(&site.name), why))
                }
                other => other,
            }
        })
    }

    fn zones(&self) -> BTreeMap<NodeId, String> {
        BTreeMap::new() // no node leaves its site
    }

    fn placements<'a>(
        &'a self,
        called: Option<&'a BTreeSet<SocketAddr>>,
    ) -> BoxFuture<'a, Placements> {
        Box::pin(async move {
            let of_site = async |site: &RunningSite| {
                let own = site.unless_gone(site.target.orchestrator()?.placements(called)).await;
                Some(qualify_placements(&site.name, own.ok()?))
            };
            join_all(self.sites().iter().map(of_site))
                .await
                .into_iter()
                .flatten()
                .flatten()
                .collect()
        })
    }

    fn take_facts(&self, node: &NodeId) -> Vec<ClusterFact> {
        let Ok((cluster, site, name)) = self.ability(node, Target::orchestrator) else {
            return vec![];
        };
        let mut facts = cluster.take_facts(&name);
        for fact in &mut facts {
            if let ClusterFact::MachineLost(pod) = fact {
                pod.owner += &format!(" in site {}", site.name);
            }
        }
        facts
    }

    fn await_crash_loop<'a>(
        &'a self,
        node: &'a NodeId,
        healed_at: Instant,
    ) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let (cluster, site, name) = self.ability(node, Target::orchestrator).ok()?;
            site.unless_gone(cluster.await_crash_loop(&name, healed_at)).await.ok()?
        })
    }

    fn is_pod(&self, node: &NodeId) -> bool {
        self.ability(node, Target::orchestrator).is_ok()
    }

    fn kubectl_clusters(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut all = BTreeMap::<_, BTreeSet<_>>::new();
        for (running, site) in self.sites().iter().zip(&self.between.layout.sites) {
            let Some(cluster) = running.target.orchestrator() else { continue };
            for name in cluster.kubectl_clusters().into_keys() {
                all.entry(name).or_default().insert(site.zone.clone());
            }
        }
        all
    }

    fn pod_names(&self) -> BTreeMap<NodeId, String> {
        let all = self.clusters().flat_map(|(site, cluster)| {
            cluster.pod_names().into_iter().map(move |(node, pod)| (node.qualified(site), pod))
        });
        all.collect()
    }

    fn labelled(&self, nodes: &[NodeId], selector: &str) -> Result<Vec<NodeId>, TargetError> {
        let mut all = vec![];
        for site in self.sites().iter().filter(|site| site.gone.borrow().is_none()) {
            let own: Vec<_> = nodes.iter().filter_map(|node| node.within(&site.name)).collect();
            if own.is_empty() {
                continue;
            }
            let Some(cluster) = site.target.orchestrator() else { continue };
            all.extend(
                cluster.labelled(&own, selector)?.iter().map(|node| node.qualified(&site.name)),
            );
        }
        Ok(all)
    }

    fn lease_holder<'a>(
        &'a self,
        node: &'a NodeId,
        lease: &'a str,
    ) -> BoxFuture<'a, Result<String, TargetError>> {
        Box::pin(async move {
            let (cluster, site, name) = self.ability(node, Target::orchestrator)?;
            site.ask(cluster.lease_holder(&name, lease)).await
        })
    }

    fn absent_nodes(&self) -> Vec<NodeId> {
        self.clusters()
            .flat_map(|(site, cluster)| {
                cluster.absent_nodes().into_iter().map(move |node| node.qualified(site))
            })
            .collect()
    }

    fn client_notices(&self) -> Option<mpsc::UnboundedReceiver<ClientNotice>> {
        let (sender, receiver) = mpsc::unbounded_channel();
        for (mut own, sender) in
            self.clusters().filter_map(|(_, one)| Some((one.client_notices()?, sender.clone())))
        {
            runtime::spawn(async move {
                while let Some(notice) = own.recv().await {
                    let _ = sender.send(notice);
                }
            });
        }
        Some(receiver)
    }

    fn stop_request(&self) -> Option<String> {
        self.clusters().find_map(|(_, cluster)| cluster.stop_request())
    }

    fn observe(&self, event: &Event) {
        for site in self.sites() {
            let Some(cluster) = site.target.orchestrator() else { continue };
            let own = |fault: &FaultSpan| FaultSpan {
                nodes: fault.nodes.iter().filter_map(|node| node.within(&site.name)).collect(),
                ..fault.clone()
            };
            let kind = match &event.kind {
                EventKind::Injected { fault, conditions } => EventKind::Injected {
                    fault: own(fault).into(),
                    conditions: conditions.as_ref().map(|all| self.shares(site, all)),
                },
                EventKind::Healed(fault) => EventKind::Healed(own(fault).into()),
                _ => continue,
            };
            cluster.observe(&Event { kind, at: event.at });
        }
    }
}
