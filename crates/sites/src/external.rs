//! A system that firedrill does not run. It knows only the addresses, so the user's commands make all faults.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::mpsc;

use firedrill_core::condition::Condition;
use firedrill_platform::provider::{Inspection, Platform, Prepared, Provider, Request, RunPaths};
use firedrill_platform::{Notice, Proof, Refused, Target, TargetError};
use firedrill_record::inventory::{Endpoints, Inventory, Node, NodeId};
use firedrill_scenario::{self as scenario, Address, Scenario, TargetKind, split_url};

/// Provides the target `external`.
#[derive(Debug, Clone, Copy)]
pub struct ExternalProvider;

impl Provider for ExternalProvider {
    fn kind(&self) -> TargetKind {
        TargetKind::External
    }

    fn inspect(&self, Request { scenario, .. }: &Request) -> Result<Inspection, Refused> {
        let scenario::Target::External(spec) = &scenario.target.value else {
            return Err(TargetError::NotBuilt(scenario.target.kind()).into());
        };
        let inventory = spec.inventory();
        let groups = spec.members();
        let with_endpoints = |node: &Node| {
            let Some(address) = spec.nodes.get(node.id.as_str()) else { return node.clone() };
            let mut endpoints = Endpoints::from([("client".into(), address.to_string())]);
            for port in scenario.numbered_ports() {
                if groups.get(&port.group).is_some_and(|members| members.contains(&node.id)) {
                    let address = Address { port: Some(port.number), host: address.host.clone() };
                    endpoints.insert(port.name, address.to_string());
                }
            }
            Node { endpoints, ..node.clone() }
        };
        let mut addresses: BTreeSet<_> = spec.nodes.values().map(|at| at.to_string()).collect();
        if scenario.site.is_none() {
            addresses.extend(hosts_of_urls(scenario));
        }
        let nodes = Inventory::new(inventory.nodes().iter().map(with_endpoints).collect());
        let platform = Arc::new(External { nodes, addresses });
        Ok(Inspection { inventory, groups, platform, notes: vec![], keeps_data: true })
    }

    fn resources(&self, request: &Request) -> Result<BTreeSet<String>, Refused> {
        Ok(self.inspect(request)?.platform.machine_locks())
    }
}

/// The `HOST:PORT` of each URL of the workload that does not stand for the nodes.
pub(crate) fn hosts_of_urls(scenario: &Scenario) -> impl Iterator<Item = String> {
    let common = scenario.client().and_then(|client| client.http());
    let common = common
        .filter(|http| http.node_access().is_none())
        .and_then(|http| http.url.as_ref()?.reveal());
    let entries = scenario.workload.iter().flat_map(|load| load.entry_urls());
    entries.map(|url| url.as_str()).chain(common).filter_map(|url| {
        let (scheme, host, _) = split_url(url)?;
        let mut address: Address = host.rsplit('@').next()?.parse().ok()?;
        address.port.get_or_insert(if matches!(scheme, "https" | "wss") { 443 } else { 80 });
        Some(address.to_string())
    })
}

/// Both the platform and the target, because nothing has to be started.
#[derive(Debug, Clone)]
struct External {
    nodes: Inventory,
    /// Where the clients connect.
    addresses: BTreeSet<String>,
}

impl Platform for External {
    fn cannot(&self, _: &NodeId, condition: &Condition) -> Option<String> {
        let rest = Condition { commands: BTreeSet::new(), ..condition.clone() };
        (rest != Condition::default()).then(|| {
            "firedrill has no access to external nodes; use `switchover` or `command`, with your \
             own commands"
                .into()
        })
    }

    fn describe(&self) -> String {
        let addresses: String =
            self.addresses.iter().map(|address| format!(", {address}")).collect();
        format!("an external system{}", addresses.replacen(',', " at", 1))
    }

    fn machine_locks(&self) -> BTreeSet<String> {
        self.addresses.clone()
    }

    fn create(&self, _: &Prepared, _: &RunPaths) -> Result<Arc<dyn Target>, TargetError> {
        Ok(Arc::new(self.clone()))
    }
}

impl Target for External {
    fn inventory(&self) -> Inventory {
        self.nodes.clone()
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        async { Ok(self.nodes.clone()) }.boxed()
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        mpsc::unbounded_channel().1
    }

    fn apply<'a>(
        &'a self,
        _: &'a NodeId,
        _: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        async { Ok(()) }.boxed()
    }

    fn prove<'a>(&'a self, _: &'a NodeId) -> BoxFuture<'a, Proof> {
        async { Proof::of(vec![], vec![]) }.boxed()
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        async { vec![] }.boxed()
    }
}
