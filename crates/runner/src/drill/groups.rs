//! The replicated systems of a drill: that of the workload, and each group with its own client or leader query.
//!
//! A *group* is a named set of nodes. The target finds its members, and a planned fault keeps those that it names. A
//! group's client is an ordinary driver whose address book shows only that group. It writes nothing, unless
//! `convergence` checks the group. Its observations go to `run.jsonl`.
//!
//! The leader is part of the system's own protocol. A target knows processes, and a driver knows the protocol.

mod leader;
pub(super) mod markers;
mod placeholders;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::MakeDriver;
use super::context::Context;
use super::members::Roster;
use crate::error::{Abort, GroupError};
use firedrill_core::address_book::AddressBook;
use firedrill_core::event::EventKind;
use firedrill_core::wait::ReadyWait;
use firedrill_core::{runtime, wait};
use firedrill_platform::Target;
use firedrill_record::abilities::TargetKind;
use firedrill_record::history::geography::GeographyFact;
use firedrill_record::history::run::GroupRecord;
use firedrill_record::history::{MemberStatus, NodeEvent, NodeEventKind};
use firedrill_record::inventory::{EntryPoint, Region};
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_scenario::fault::Leader;
use firedrill_workload::client::Driver;
pub use leader::LeaderQuery;
use placeholders::Placeholders;
pub(crate) use placeholders::fill_addresses;

/// How long a group may take to answer after its nodes have started, unless `ready.timeout` is longer.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How often to query the leader.
pub(super) const LEADER_PERIOD: Duration = Duration::from_millis(500);
/// How long a server may need to create its users after its start.
const LOGIN_GRACE: Duration = Duration::from_secs(5);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// The groups of a drill.
#[derive(Debug, Default)]
pub struct Options {
    /// The groups that the scenario uses.
    pub all: Vec<Arc<Group>>,
    /// The group to which the workload connects. `None`: all nodes with the port `client`.
    pub of_workload: Option<String>,
    /// The regions of its users. An entry has all nodes of its zone.
    pub regions: Vec<Region>,
    /// How long the members of the workload's system may take to recover after a heal, if a check requires it.
    pub redundancy: Option<Duration>,
    /// The placeholders of the host's folders, each with the path of its copy.
    pub folders: Vec<(String, String)>,
}

/// A group that the scenario uses.
#[derive(Debug)]
pub struct Group {
    /// Its name.
    pub name: String,
    /// Its members.
    pub nodes: Vec<NodeId>,
    /// The name of the members' port.
    pub port: String,
    /// Its own client. `None`: it uses that of the workload.
    pub client: Option<GroupClient>,
    /// How to find its leader without a client.
    pub leader: Option<LeaderQuery>,
    /// Whether a planned fault depends on its leader.
    pub needs_leader: bool,
    /// How long its members may take to recover after a heal, if a check requires it.
    pub redundancy: Option<Duration>,
    /// Whether a check compares its replicas.
    pub convergence: bool,
}

impl Group {
    /// Describes it for the record.
    pub(super) fn record(&self) -> GroupRecord {
        let client = self.client.as_ref().map(|client| client.name.into());
        GroupRecord::new(self.name.clone(), self.nodes.clone(), client)
    }
}

/// The client of a group.
pub struct GroupClient {
    /// Its name in the catalogue.
    pub name: &'static str,
    /// Creates its driver.
    pub driver: MakeDriver,
    /// Whether [`Driver::prepare`] creates tables, which only `convergence` needs.
    pub prepare_writes: bool,
    /// Whether it logs in to an SQL server with a password.
    pub has_password: bool,
    /// The key of the set that `convergence` writes to.
    pub key: u32,
}

impl fmt::Debug for GroupClient {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Nodes that a client can ask for their leader and their states.
#[derive(Clone)]
pub(super) struct System {
    /// `None`: this is the system of the workload.
    pub group: Option<Arc<Group>>,
    /// The addresses that its client sees.
    pub book: AddressBook,
    pub driver: Arc<dyn Driver>,
    pub roster: Arc<Roster>,
    finder: Option<Arc<leader::Finder>>,
    /// The leader that was found last.
    pub last_leader: Arc<parking_lot::Mutex<Option<NodeId>>>,
    /// All leaders that were recorded.
    leaders: Arc<parking_lot::Mutex<BTreeSet<NodeId>>>,
}

impl System {
    /// The name of its group.
    pub fn name(&self) -> Option<&str> {
        self.group.as_ref().map(|group| group.name.as_str())
    }

    /// The name of its group, if that has a client of its own.
    pub fn client_group(&self) -> Option<&str> {
        let group = self.group.as_ref().filter(|group| group.client.is_some())?;
        Some(group.name.as_str())
    }

    /// Whether it has a client of its own. Other groups share that of the workload.
    pub fn has_client(&self) -> bool {
        self.group.as_ref().is_none_or(|group| group.client.is_some())
    }

    /// The key of the set into which `convergence` inserts its [`markers`]. `None`: it writes none.
    pub fn marker_key(&self) -> Option<u32> {
        let group = self.group.as_ref().filter(|group| group.convergence)?;
        Some(group.client.as_ref()?.key)
    }

    /// Whether the drill writes data with its client. A program may do so in `prepare`.
    pub fn is_written(&self) -> bool {
        let Some(group) = &self.group else { return true };
        group.client.as_ref().is_some_and(|client| group.convergence || client.name == "exec")
    }

    /// The pause between two queries for its leader. `None`: another system's queries find it.
    fn leader_period(&self) -> Option<Duration> {
        let period = self.finder.as_ref().map(|finder| finder.period());
        period.or(self.has_client().then_some(LEADER_PERIOD))
    }

    /// Records every change of the leader, until the result is dropped.
    pub fn watch_leader(&self, context: &Context) -> Option<AbortOnDropHandle<()>> {
        let period = self.leader_period()?;
        let system = self.clone();
        let context = context.clone();
        Some(AbortOnDropHandle::new(runtime::spawn(async move {
            let mut known = None;
            loop {
                let leader = system.leader().await.ok();
                if leader != known
                    && let Some(node) = leader.clone()
                {
                    system.leaders.lock().insert(node.clone());
                    let event = NodeEvent { at: context.now(), node, kind: NodeEventKind::Leads };
                    context.bus.emit_at(event.at, EventKind::Node(event));
                    known = leader;
                }
                sleep(period).await;
            }
        })))
    }

    /// Returns the current leader, or why it is unknown.
    pub async fn leader(&self) -> Result<NodeId, GroupError> {
        let leader = match &self.finder {
            Some(finder) => finder.find().await?,
            None => self.driver.leader().await.ok_or_else(|| {
                let refusal = self.driver.leadership().and_then(|client| client.refusal());
                refusal.map_or(GroupError::NoLeader, GroupError::RoleRefused)
            })?,
        };
        if self.group.as_ref().is_none_or(|group| group.nodes.contains(&leader)) {
            Ok(self.last_leader.lock().insert(leader).clone())
        } else {
            Err(GroupError::LeaderOutside(leader))
        }
    }

    /// Returns the members that act as a primary. `None`: nothing can tell, or another system's client does.
    pub async fn primaries(&self) -> Option<BTreeSet<NodeId>> {
        if self.has_client()
            && let Some(client) = self.driver.leadership()
            && let Some(primaries) = client.primaries().await
        {
            return Some(primaries.into_iter().collect());
        }
        let primaries = self.finder.as_ref()?.primaries().await?;
        Some(primaries.into_iter().collect())
    }

    /// The members that have left the latest question for their role unanswered.
    pub fn silent_nodes(&self) -> BTreeSet<NodeId> {
        let client = self.driver.leadership();
        let mut all = client.map(|client| client.silent_nodes()).unwrap_or_default();
        all.extend(self.finder.iter().flat_map(|finder| finder.silent_nodes()));
        all.retain(|node| self.group.as_ref().is_none_or(|group| group.nodes.contains(node)));
        all
    }

    /// The leader that the drill has seen last. `None`: it has seen none, or watches it as part of another system.
    pub fn watched_leader(&self) -> Option<NodeId> {
        self.leader_period()?;
        self.last_leader.lock().clone()
    }

    /// Like [`System::leader`], but asks the members why there is none.
    pub async fn leader_or_cause(&self) -> Result<NodeId, GroupError> {
        match self.leader().await {
            Err(GroupError::NoLeader) if self.finder.is_none() => {
                Err(self.unreachable_members().await.unwrap_or(GroupError::NoLeader))
            }
            result => result,
        }
    }

    /// Asks for the leader until there is one, at most for `limit`. The error is that of the last complete attempt.
    pub async fn await_leader(&self, limit: Duration) -> Result<NodeId, GroupError> {
        let deadline = tokio::time::Instant::now() + limit;
        loop {
            match self.leader().await {
                Err(refusal @ GroupError::RoleRefused(_)) => return Err(refusal),
                Err(error) if tokio::time::Instant::now() < deadline => {
                    wait::report(error);
                    sleep(PAUSE / 2).await;
                }
                result => return result,
            }
        }
    }

    /// Adds the members to a leader. They no longer change afterwards.
    pub fn with_members(&self, node: NodeId) -> Leader {
        self.roster.freeze();
        // A group's leader query may know a system of which the workload's client knows nothing.
        let is_known = self.has_client() || self.finder.is_none();
        let members = if is_known { self.roster.replicas() } else { None };
        Leader { node, members }
    }

    /// Waits until a group can answer what the drill will ask, so that a wrong setting shows before the first fault.
    async fn prepare(&self, group: &Group, ready_wait: ReadyWait) -> Result<(), GroupError> {
        if group.client.as_ref().is_some_and(|client| group.convergence || !client.prepare_writes) {
            self.driver.prepare(ready_wait).await?;
        }
        // The base of a suite has no faults, but its drills ask the members of each cluster.
        let needs_login = |client: &GroupClient| client.has_password || group.nodes.len() > 1;
        if ready_wait.is_tryout && group.client.as_ref().is_some_and(needs_login) {
            self.test_login().await?;
        }
        let needs_client = group.client.is_some() && group.redundancy.is_some();
        let limit = ready_wait.limit(READY_TIMEOUT);
        let mut last = GroupError::NoLeader;
        let attempts = async {
            loop {
                let found = if group.needs_leader {
                    self.leader_or_cause().await.map(drop)
                } else {
                    Ok(())
                };
                last = match found {
                    Ok(()) if !needs_client => return Ok(()),
                    Ok(()) => match self.unreachable_members().await {
                        Some(error) => error,
                        None => return Ok(()),
                    },
                    Err(refusal @ GroupError::RoleRefused(_)) => return Err(refusal),
                    Err(error) => error,
                };
                if ready_wait.is_tryout {
                    self.test_login().await?;
                }
                wait::report(&last);
                sleep(PAUSE).await;
            }
        };
        let result = timeout(limit, attempts).await;
        result.map_err(|_| GroupError::NotReady { limit, last: last.into() })?
    }

    /// Fails if a server refuses the client's login, and still does so a little later.
    async fn test_login(&self) -> Result<(), GroupError> {
        if self.driver.refused_login().await.is_none() {
            return Ok(());
        }
        sleep(LOGIN_GRACE).await;
        match self.driver.refused_login().await {
            Some(error) => Err(error.into()),
            None => Ok(()),
        }
    }

    /// Returns what the client reports about the members, if none of them is healthy.
    async fn unreachable_members(&self) -> Option<GroupError> {
        let statuses = self.driver.member_statuses().await?;
        if statuses.iter().any(|(_, status)| *status == MemberStatus::Full) {
            return None;
        }
        let (node, status) = statuses.into_iter().next()?;
        Some(GroupError::NoMember { node, status })
    }
}

/// The addresses that the workload's clients see.
fn workload_view(options: &Options, inventory: &Inventory, book: &AddressBook) -> AddressBook {
    if let Some(name) = &options.of_workload
        && let Some(group) = options.all.iter().find(|group| group.name == *name)
    {
        return book.view(Some(&group.nodes), &group.port);
    }
    // Next to other sites, external nodes are what the system uses, and not where its clients connect.
    let inner: Vec<NodeId> = inventory
        .ids()
        .filter(|node| inventory.kind_of_site(node) != Some(TargetKind::External))
        .cloned()
        .collect();
    let is_mixed = !inner.is_empty() && inner.len() < inventory.nodes().len();
    if is_mixed { book.view(Some(&inner), "client") } else { book.view(None, "client") }
}

/// The regions with only URLs and the nodes that serve clients in their entries. `Err`: an entry has neither.
fn serving_regions(regions: &[Region], book: &AddressBook) -> Result<Vec<Region>, Abort> {
    let mut regions = regions.to_vec();
    let serving = book.serving("client");
    for entry in regions.iter_mut().flat_map(|region| &mut region.entries) {
        entry.servers.retain(|id| serving.contains(id) || EntryPoint::is_url(id.as_str()));
        if entry.servers.is_empty() {
            return Err(Abort::EmptyEntry(entry.name.clone()));
        }
    }
    Ok(regions)
}

/// Creates the system of a group. Without a client of its own, it shares the driver and the roster of the `workload`.
fn group_system(
    context: &Context,
    group: &Arc<Group>,
    workload: &System,
    placeholders: &Placeholders,
) -> Result<System, GroupError> {
    let book = placeholders.book.view(Some(&group.nodes), &group.port);
    let finder = match &group.leader {
        Some(query) => Some(Arc::new(leader::Finder::new(context, query, group, placeholders)?)),
        None => None,
    };
    let (driver, roster) = match &group.client {
        Some(client) => ((client.driver)(&book)?, Arc::new(Roster::listed())),
        None => (workload.driver.clone(), workload.roster.clone()),
    };
    Ok(System {
        group: Some(group.clone()),
        book,
        driver,
        roster,
        finder,
        last_leader: Arc::default(),
        leaders: Arc::default(),
    })
}

/// All systems of a drill.
pub(super) struct Systems {
    pub workload: System,
    pub groups: Vec<System>,
    /// The addresses of all nodes.
    pub book: AddressBook,
    /// Their names and addresses in commands.
    pub placeholders: Placeholders,
}

impl Systems {
    /// Creates the drivers, without connecting to the nodes.
    pub fn new(
        context: &Context,
        options: &Options,
        (target, inventory, book): (&Arc<dyn Target>, &Inventory, &AddressBook),
        make_driver: &MakeDriver,
    ) -> Result<Systems, Abort> {
        let workload_book = workload_view(options, inventory, book);
        let regions = serving_regions(&options.regions, &workload_book)?;
        if !regions.is_empty() {
            context.emit(EventKind::Geography(GeographyFact::Regions(regions.clone())));
        }
        let workload_book = workload_book.with_regions(regions);
        let workload = System {
            group: None,
            driver: make_driver(&workload_book).map_err(Abort::failed)?,
            book: workload_book,
            roster: Arc::default(),
            finder: None,
            last_leader: Arc::default(),
            leaders: Arc::default(),
        };
        // A standby is a member, although no load balancer sends clients to it.
        let book = book.direct();
        let placeholders = Placeholders {
            inventory: inventory.clone(),
            book: book.clone(),
            groups: options.all.clone(),
            folders: options.folders.clone(),
            target: target.clone(),
        };
        let mut groups = vec![];
        for group in &options.all {
            let system = group_system(context, group, &workload, &placeholders)
                .map_err(|error| Abort::Group { group: group.name.clone(), error })?;
            groups.push(system);
        }
        Ok(Systems { workload, groups, book, placeholders })
    }

    /// The systems that have a client of their own.
    pub fn with_clients(&self) -> impl Iterator<Item = &System> {
        self.all().filter(|system| system.has_client())
    }

    /// The system of a group, or with `None`, that of the workload.
    pub fn get(&self, group: Option<&str>) -> Option<&System> {
        self.all().find(|system| system.name() == group)
    }

    pub fn all(&self) -> impl Iterator<Item = &System> {
        std::iter::once(&self.workload).chain(&self.groups)
    }

    /// The nodes that have been the leader of any system.
    pub fn leaders(&self) -> BTreeSet<NodeId> {
        self.all().flat_map(|system| system.leaders.lock().clone()).collect()
    }

    /// Prepares the groups, and then the workload, whose system may depend on them.
    pub async fn prepare(&self, ready_wait: ReadyWait) -> Result<(), Abort> {
        let with_client = |has_client: bool| {
            let systems = self.groups.iter().filter(move |s| s.has_client() == has_client);
            try_join_all(systems.filter_map(|system| {
                let group = system.group.as_ref()?;
                let failed = |error| Abort::Group { group: group.name.clone(), error };
                let ready = wait::announce(
                    format!("group {}", group.name),
                    system.prepare(group, ready_wait),
                );
                Some(async move { ready.await.map_err(failed) })
            }))
        };
        with_client(true).await?;
        wait::announce(
            "the workload's first answers".into(),
            self.workload.driver.prepare(ready_wait),
        )
        .await
        .map_err(Abort::failed)?;
        with_client(false).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::fixture::Fixture;

    /// The group `db` has the node `b`, and this command finds its leader.
    fn systems(fixture: &Fixture, command: &str) -> Systems {
        let group = Group {
            name: "db".into(),
            nodes: vec!["b".into()],
            port: "client".into(),
            client: None,
            leader: Some(LeaderQuery::Command(command.split(' ').map(String::from).collect())),
            needs_leader: true,
            redundancy: None,
            convergence: false,
        };
        let of_workload = Some("db".into());
        fixture.systems(&Options { all: vec![group.into()], of_workload, ..Options::default() })
    }

    #[tokio::test]
    async fn group_sees_only_its_members_and_shares_the_client() {
        let systems = systems(&Fixture::new(), "echo b");
        assert_eq!(systems.workload.book.nodes(), ["b".into()]);
        assert_eq!(systems.book.nodes().len(), 3);
        assert_eq!((systems.all().count(), systems.with_clients().count()), (2, 1));
    }

    #[tokio::test]
    async fn leader_must_be_a_member() {
        let fixture = Fixture::new();
        let leader = async |command| systems(&fixture, command).groups[0].leader().await;
        assert_eq!(leader("echo b").await.unwrap(), "b".into());
        assert!(leader("echo a").await.is_err());
    }
}
