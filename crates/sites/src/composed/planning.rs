//! Inspects all sites, and gives the platform of each its share of the plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::abilities::qualify_placements;
use super::error::Unsupported;
use super::layout::{Layout, cuts_clients};
use super::site::RunningSite;
use super::target::Sites;
use crate::external::hosts_of_urls;
use firedrill_core::condition::{Condition, Peer};
use firedrill_platform::provider::{
    Inspection, Platform, Prepared, Provider, Request, RunPaths, Selection,
};
use firedrill_platform::state_store::{Fenced, Scope, StateStore};
use firedrill_platform::{Refused, Target, TargetError, ZoneLoss};
use firedrill_record::history::spared::Spared;
use firedrill_record::inventory::{Groups, Inventory, Node, NodeId};
use firedrill_scenario::fault::{Effect, Place};
use firedrill_scenario::plan::neighbours::Placements;
use firedrill_scenario::plan::{self, Binding, Plan, PlannedFault};
use firedrill_scenario::{Diagnostic, Scenario, TargetKind, ZoneLink};

/// Provides the target `sites`, with the providers of the other targets.
#[derive(Debug, Clone)]
pub struct SitesProvider(pub Vec<Arc<dyn Provider>>);

impl SitesProvider {
    /// Asks the provider of each site.
    fn ask<T>(
        &self,
        request: &Request,
        ask: impl Fn(&dyn Provider, &Request) -> Result<T, Refused>,
    ) -> Result<Vec<T>, Refused> {
        let one = |(name, target): (&str, _)| {
            let scenario = &request.scenario.of_site(name, target);
            let kind = scenario.target.kind();
            let provider =
                self.0.iter().find(|one| one.kind() == kind).ok_or(TargetError::NotBuilt(kind))?;
            ask(provider.as_ref(), &Request { scenario, ..*request })
                .map_err(|error| in_site(name, error))
        };
        request.scenario.target.sites().into_iter().map(one).collect()
    }
}

fn in_site(site: &str, Refused { why, help }: Refused) -> Refused {
    Refused { why: format!("site {site}: {why}"), help }
}

/// Inspects one site, and opens the stores of its scopes.
fn inspect_site(provider: &dyn Provider, request: &Request) -> Result<Part, Refused> {
    let inspection = provider.inspect(request)?;
    let stores = inspection
        .platform
        .scopes()
        .into_iter()
        .filter_map(|scope| Some((scope.clone(), provider.state_store(&scope)?)))
        .collect();
    Ok(Part { inspection, stores })
}

/// Adds the aliases of a site's nodes. Both the alias and the node get the name of the site.
fn add_aliases(all: &mut BTreeMap<String, NodeId>, site: &str, inventory: &Inventory) {
    for name in inventory.names() {
        if let Some(node) = inventory.get(name)
            && name != node.id.as_str()
        {
            all.insert(NodeId::new(name).qualified(site).to_string(), node.id.qualified(site));
        }
    }
}

/// Adds each group of a site twice: to the group of that name across all sites, and under its qualified name.
fn add_groups(all: &mut Groups, site: &str, groups: &Groups) {
    for (name, members) in groups {
        let qualified_name = NodeId::new(name).qualified(site).to_string();
        for name in [name.clone(), qualified_name] {
            all.entry(name).or_default().extend(members.iter().map(|node| node.qualified(site)));
        }
    }
}

impl Provider for SitesProvider {
    fn kind(&self) -> TargetKind {
        TargetKind::Sites
    }

    fn inspect(&self, request: &Request) -> Result<Inspection, Refused> {
        let parts = self.ask(request, inspect_site)?;
        let ids = parts.iter().map(|part| part.inspection.inventory.ids().cloned().collect());
        let layout = Arc::new(Layout::new(&request.scenario.target, ids));

        let mut nodes = vec![];
        let mut aliases = BTreeMap::new();
        let mut groups = Groups::new();
        let mut notes = vec![];
        for (site, Part { inspection, .. }) in layout.sites.iter().zip(&parts) {
            for id in &site.nodes {
                nodes.push(Node { id: id.clone(), zone: site.zone.clone(), endpoints: [].into() });
            }
            add_aliases(&mut aliases, &site.name, &inspection.inventory);
            add_groups(&mut groups, &site.name, &inspection.groups);
            notes.extend(inspection.notes.iter().map(|note| format!("site {}: {note}", site.name)));
        }
        for members in groups.values_mut() {
            members.sort();
        }

        let inventory = Inventory::new(nodes)
            .with_aliases(aliases)
            .with_sites(request.scenario.target.layout());
        let platform = Arc::new(SitesPlatform { layout, parts });
        Ok(Inspection { inventory, groups, platform, notes, keeps_data: true })
    }

    fn resources(&self, request: &Request) -> Result<BTreeSet<String>, Refused> {
        Ok(self
            .ask(request, |provider, request| provider.resources(request))?
            .into_iter()
            .flatten()
            .collect())
    }

    fn selection(&self, request: &Request) -> Result<Option<Selection>, Refused> {
        let all = self.ask(request, |provider, request| provider.selection(request))?;
        Ok(all.into_iter().flatten().reduce(|mut all, next| {
            all.scopes.extend(next.scopes);
            all.names.extend(next.names);
            all
        }))
    }
}

/// An inspected site.
#[derive(Debug)]
struct Part {
    inspection: Inspection,
    stores: Vec<(Scope, Arc<dyn StateStore>)>,
}

#[derive(Debug)]
struct SitesPlatform {
    layout: Arc<Layout>,
    parts: Vec<Part>,
}

impl SitesPlatform {
    /// The platform of each site, with its position and its name.
    fn platforms(&self) -> impl Iterator<Item = (usize, &str, &dyn Platform)> {
        let all = self.layout.sites.iter().zip(&self.parts).enumerate();
        all.map(|(at, (site, part))| (at, site.name.as_str(), part.inspection.platform.as_ref()))
    }

    fn platform(&self, site: usize) -> &dyn Platform {
        self.parts[site].inspection.platform.as_ref()
    }

    /// What a site has to know of a node's condition before the drill. `None`: the node is in another site.
    fn share(
        &self,
        site: usize,
        node: &NodeId,
        condition: &Condition,
    ) -> Option<(NodeId, Condition)> {
        let (_, name) = self.layout.find(node).filter(|(own, _)| *own == site)?;
        let mut condition = self.layout.split(site, node, condition).ok()?.unresolved();
        if self.platform(site).is_forwarded() && cuts_clients(&condition.links) {
            // The drill holds the forwarded connections.
            condition.links.from.remove(&Peer::Clients);
            condition.links.to.remove(&Peer::Clients);
        }
        Some((name, condition))
    }

    fn shares(
        &self,
        site: usize,
        all: &BTreeMap<NodeId, Condition>,
    ) -> BTreeMap<NodeId, Condition> {
        all.iter().filter_map(|(node, condition)| self.share(site, node, condition)).collect()
    }

    /// The plan of a site. A fault that depends on the leader is there once for each possible effect.
    fn plan(&self, site: usize, plan: &Plan) -> Plan {
        let name = &self.layout.sites[site].name;
        let faults = plan.faults.iter().flat_map(|fault| {
            fault.possible_effects(&plan.inventory).into_iter().map(move |effect| {
                let victims = effect.victims.iter().filter_map(|node| node.within(name)).collect();
                let effect =
                    Effect { victims, conditions: self.shares(site, &effect.conditions), ..effect };
                PlannedFault { effect: Binding::Known(effect), written: None, ..fault.clone() }
            })
        });
        let mut watched = self.shares(site, &ZoneLink::conditions(&plan.links, &plan.inventory));
        for (node, condition) in self.shares(site, &plan.watched) {
            let distances = watched.remove(&node).unwrap_or_default();
            watched.insert(node, condition.join(distances));
        }
        let inventory = self.parts[site].inspection.inventory.clone();
        Plan { inventory, faults: faults.collect(), links: vec![], watched, ..plan.clone() }
    }

    /// What the whole drill may do to the nodes of a site, by their names there.
    fn site_share(
        &self,
        site: usize,
        name: &str,
        site_plan: &Plan,
        whole: &Prepared,
    ) -> plan::SiteShare {
        let scenario = &whole.scenario;
        let inventory = &whole.plan.inventory;
        let within_site = |nodes: &BTreeSet<NodeId>| -> BTreeSet<NodeId> {
            nodes.iter().filter_map(|node| node.within(name)).collect()
        };
        let share = |node: NodeId, condition: Condition| {
            self.share(site, &node, &condition).map(|(_, condition)| condition)
        };

        let mut possible_faults = plan::possible_faults_in(scenario, inventory, &share);
        for fault in &mut possible_faults {
            fault.nodes = fault.nodes.as_ref().map(within_site);
        }
        let standbys = within_site(&scenario.standbys(inventory));
        let mut fences = plan::possible_fences(scenario, inventory);
        for fence in &mut fences {
            fence.nodes = within_site(&fence.nodes);
        }
        plan::SiteShare {
            name: name.into(),
            plan: Some(site_plan.clone()),
            possible_faults,
            standbys,
            fences,
        }
    }

    /// Whether the workload may connect to a node of this site.
    fn serves_workload(&self, site: usize, scenario: &Scenario) -> bool {
        let has_ports = |target: &firedrill_scenario::Target| match target {
            firedrill_scenario::Target::Docker(docker) => !docker.ports.is_empty(),
            firedrill_scenario::Target::Kubernetes(pods) => !pods.ports.is_empty(),
            _ => false,
        };
        let own = &self.layout.sites[site];
        let all = scenario.target.platforms();
        match scenario
            .workload
            .as_ref()
            .and_then(|load| scenario.members.get(load.group.as_deref()?))
        {
            Some(members) => members.iter().any(|node| own.nodes.contains(node)),
            // Without any port, each site reports the missing port.
            None if own.is_external => self.layout.sites.iter().all(|other| other.is_external),
            None => has_ports(&all[site]) || !all.iter().any(has_ports),
        }
    }

    /// Whether the workload may connect to this node of a site by the node's own address.
    fn is_called_by_workload(&self, site: usize, node: &NodeId, scenario: &Scenario) -> bool {
        let Some(load) = &scenario.workload else { return false };
        let uses_nodes = load.http().is_none_or(|http| http.node_access().is_some());
        let group = load.group.as_deref().and_then(|name| scenario.members.get(name));
        uses_nodes
            && self.serves_workload(site, scenario)
            && group.is_none_or(|members| members.contains(node))
    }

    /// Fails if the clients cannot feel a fault that is meant for them.
    fn check_clients(
        &self,
        scenario: &Scenario,
        all: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), Refused> {
        let links = |node: &NodeId| all.get(node).map(|condition| &condition.links);
        for (at, site) in self.layout.sites.iter().enumerate() {
            let affected: Vec<&NodeId> = site
                .nodes
                .iter()
                .filter(|node| links(node).is_some_and(|own| own.involves(&Peer::Clients)))
                .collect();
            if affected.is_empty() {
                continue;
            }
            if site.is_external {
                // An external node has no agent that could apply the fault.
                for node in affected {
                    if self.is_called_by_workload(at, node, scenario) {
                        let error = Unsupported::ClientsOfExternal(node.clone());
                        return Err(Refused::because(error.to_string()));
                    }
                }
                continue;
            }
            // Forwarded clients can only be cut off, and only from the whole site.
            let is_site_cut = site.nodes.iter().all(|node| links(node).is_some_and(cuts_clients));
            if self.platform(at).is_forwarded() && !is_site_cut {
                let error = Unsupported::ForwardedClients(site.name.clone());
                return Err(Refused::because(error.to_string()));
            }
        }
        Ok(())
    }

    /// Lets the platform of each site check its share, and keeps the new remarks.
    fn check_each(
        &self,
        prepared: &mut Prepared,
        check: impl Fn(&dyn Platform, &mut Prepared) -> Result<(), Vec<Diagnostic>>,
    ) -> Result<(), Vec<Diagnostic>> {
        let mut shaping = vec![];
        for (name, mut own) in self.sites(prepared) {
            check(own.platform.clone().as_ref(), &mut own)?;
            prepared.notes.extend(own.notes.iter().map(|note| format!("site {name}: {note}")));
            shaping.extend(own.shaping.map(|how| (name, how)));
        }
        prepared.shaping = describe_shaping(shaping);
        Ok(())
    }

    fn collect(&self, plan: &Plan, ask: fn(&dyn Platform, &Plan) -> Vec<String>) -> Vec<String> {
        let texts = self.platforms().flat_map(|(at, name, platform)| {
            ask(platform, &self.plan(at, plan))
                .into_iter()
                .map(move |text| format!("site {name}: {text}"))
        });
        texts.collect()
    }
}

fn describe_shaping(all: Vec<(String, String)>) -> Option<String> {
    let (_, first) = all.first()?;
    Some(if all.iter().all(|(_, how)| how == first) {
        first.clone()
    } else {
        all.iter().map(|(site, how)| format!("in {site}, {how}")).collect::<Vec<_>>().join("; ")
    })
}

impl Platform for SitesPlatform {
    fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let (site, _) = self.layout.find(node)?;
        if let Err(error) = self.layout.split(site, node, condition) {
            return Some(error.to_string());
        }
        let (name, condition) = self.share(site, node, condition)?;
        let why = self.platform(site).cannot(&name, &condition)?;
        Some(format!("site {}: {why}", self.layout.sites[site].name))
    }

    fn describe(&self) -> String {
        self.platforms()
            .map(|(_, name, one)| format!("{name}: {}", one.describe()))
            .collect::<Vec<_>>()
            .join("; ")
    }

    fn sites(&self, prepared: &Prepared) -> Vec<(String, Prepared)> {
        let whole = &prepared.scenario;
        let targets = whole.target.sites().into_iter().zip(&self.parts);
        let mut sites = vec![];
        for (site, ((name, target), part)) in targets.enumerate() {
            let groups = part.inspection.groups.clone();
            let mut scenario = whole.of_site(name, target).with_members(groups);
            if scenario.workload.is_some() && !self.serves_workload(site, whole) {
                scenario.workload = None;
            }
            let plan = self.plan(site, &prepared.plan);
            scenario.site = Some(self.site_share(site, name, &plan, prepared).into());

            let platform = part.inspection.platform.clone();
            let shaping = platform.shaping();
            let of_site =
                Prepared { scenario, plan, platform, shaping, notes: vec![], ..prepared.clone() };
            sites.push((name.to_string(), of_site));
        }
        sites
    }

    fn create(
        &self,
        prepared: &Prepared,
        paths: &RunPaths,
    ) -> Result<Arc<dyn Target>, TargetError> {
        // The sites use their folders only for logs.
        let folder = prepared.log_folder(paths).unwrap_or_else(|| paths.data.clone());
        let paths = &RunPaths { folder, ..paths.clone() };
        let mut sites = vec![];
        for ((name, own), part) in self.sites(prepared).into_iter().zip(&self.parts) {
            // An engine finds a site's helpers by the run's name, and may have two sites.
            let is_engine = own.scenario.target.kind() == TargetKind::Docker;
            let run = if is_engine { format!("{}-{name}", paths.run) } else { paths.run.clone() };
            let folder = super::site::folder(&paths.folder, &name);
            let own_paths = RunPaths { run, data: folder.clone(), folder, ..paths.clone() };
            let target = own.platform.create(&own, &own_paths)?;
            let store = part.stores.first().map(|(_, store)| store.clone());
            sites.push(RunningSite::new(name, target, store, &own));
        }
        let urls = hosts_of_urls(&prepared.scenario).collect();
        Ok(Arc::new(Sites::new(
            self.layout.clone(),
            sites,
            prepared.plan.inventory.clone(),
            urls,
            paths,
        )))
    }

    fn scopes(&self) -> Vec<Scope> {
        let mut known = BTreeSet::new();
        let stores = self.parts.iter().flat_map(|part| &part.stores);
        stores
            .filter(|(_, store)| known.insert(store.pinned()))
            .map(|(scope, _)| scope.clone())
            .collect()
    }

    fn fenced_object(&self, node: &NodeId) -> Option<(Scope, Fenced)> {
        let (site, name) = self.layout.find(node)?;
        self.platform(site).fenced_object(&name)
    }

    fn lock_name(&self, scope: &Scope, node: &NodeId) -> Option<String> {
        let (site, name) = self.layout.find(node)?;
        let (_, store) =
            self.parts.iter().flat_map(|part| &part.stores).find(|(own, _)| own == scope)?;
        let (own, _) =
            self.parts[site].stores.iter().find(|(_, own)| own.pinned() == store.pinned())?;
        self.platform(site).lock_name(own, &name)
    }

    fn machine_locks(&self) -> BTreeSet<String> {
        self.platforms().flat_map(|(.., platform)| platform.machine_locks()).collect()
    }

    fn spared(&self, loss: ZoneLoss) -> Vec<Spared> {
        let lost = self.platforms().filter(|(at, ..)| self.layout.sites[*at].zone == loss.zone);
        let all = lost.flat_map(|(at, _, platform)| {
            let zone = self.parts[at].inspection.inventory.zones().pop_first().unwrap_or_default();
            platform.spared(ZoneLoss {
                zone,
                conditions: &self.shares(at, loss.conditions),
                ..loss
            })
        });
        all.map(|one| Spared::new(loss.zone, one.name, one.is_certain, one.remedy)).collect()
    }

    fn placements(&self) -> Placements {
        let all = self.platforms();
        all.flat_map(|(_, site, platform)| qualify_placements(site, platform.placements()))
            .collect()
    }

    fn warnings(&self, prepared: &Prepared) -> Vec<String> {
        let of_site = |(name, own): (String, Prepared)| {
            let warnings = own.platform.warnings(&own).into_iter();
            warnings.map(move |warning| format!("site {name}: {warning}"))
        };
        self.sites(prepared).into_iter().flat_map(of_site).collect()
    }

    fn notes(&self, plan: &Plan) -> Vec<String> {
        let mut notes = self.collect(plan, |platform, plan| platform.notes(plan));
        let is_external =
            |node: &NodeId| plan.inventory.kind_of_site(node) == Some(TargetKind::External);
        for (node, condition) in plan.upcoming().into_iter().filter(|(node, _)| is_external(node)) {
            let peers = condition.links.to.into_keys().filter_map(|peer| match peer {
                Peer::Node(other) if node < other && is_external(&other) => Some(other),
                _ => None,
            });
            notes.extend(peers.map(|other| {
                format!("no fault acts between {node} and {other}, because both are external")
            }));
        }
        notes
    }

    fn exited(&self) -> Vec<NodeId> {
        let all = self.platforms().flat_map(|(_, name, one)| {
            one.exited().into_iter().map(move |node| node.qualified(name))
        });
        all.collect()
    }

    fn discarded_storage(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let (site, name) = self.layout.find(node)?;
        self.platform(site).discarded_storage(&name, condition)
    }

    fn shaping(&self) -> Option<String> {
        describe_shaping(
            self.platforms()
                .filter_map(|(_, name, one)| Some((name.into(), one.shaping()?)))
                .collect(),
        )
    }

    fn is_forwarded(&self) -> bool {
        self.platforms().any(|(.., platform)| platform.is_forwarded())
    }

    fn accept(&self, prepared: &mut Prepared, is_first: bool) -> Result<(), Vec<Diagnostic>> {
        let Prepared { scenario, plan, .. } = &*prepared;
        for fault in &plan.faults {
            for effect in fault.possible_effects(&plan.inventory) {
                let place = Place { line: fault.line, column: 1, width: 1, ..Place::default() };
                self.check_clients(scenario, &effect.conditions).map_err(|refused| {
                    vec![scenario.sources.diagnose(place, refused.why, refused.help)]
                })?;
            }
        }
        self.check_each(prepared, |platform, own| platform.accept(own, is_first))
    }

    fn accept_unplanned(
        &self,
        prepared: &Prepared,
        conditions: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), Refused> {
        self.check_clients(&prepared.scenario, conditions)?;
        self.sites(prepared).iter().enumerate().try_for_each(|(at, (name, own))| {
            own.platform
                .accept_unplanned(own, &self.shares(at, conditions))
                .map_err(|error| in_site(name, error))
        })
    }

    fn dry_run(&self, prepared: &mut Prepared) -> Result<(), Vec<Diagnostic>> {
        self.check_each(prepared, |platform, own| platform.dry_run(own))
    }

    fn check_reachable(&self, prepared: &Prepared) -> Result<(), Vec<Diagnostic>> {
        self.sites(prepared).iter().try_for_each(|(_, own)| own.platform.check_reachable(own))
    }
}
