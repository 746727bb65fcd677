//! Redis Cluster: where to send a command.
//!
//! All clients share one view of the cluster. A redirection (`MOVED`) corrects a single slot. After a failure, the view
//! is read again in the background, while operations continue with the old one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::redis::{cmd, from_redis_value};
use tokio::time::{Instant, timeout, timeout_at};

use super::super::attempts::all_answers;
use super::super::failure::Failure;
use super::connect::{Link, SERVER_LOGIN};
use super::objects::{Answer, Objects};
use super::primary::{Directory, SERVER};
use super::slots::{Member, Redirection, View, slot};
use firedrill_check::history::{Call, Outcome};
use firedrill_check::inventory::NodeId;
use firedrill_core::runtime;

/// The maximum number of redirections of a command.
const REDIRECTIONS: usize = 5;

/// The timeout for nodes to report their view.
const VIEW: Duration = Duration::from_secs(1);

impl Directory {
    /// Asks all servers for their view of the cluster. Returns an empty view if none is in a cluster.
    pub(super) async fn survey_cluster(&self, patience: Duration) -> View {
        let servers = self.at(SERVER);
        let asked = servers.iter().map(async |(node, address)| {
            let asked = async {
                let mut question = cmd("CLUSTER");
                question.arg("NODES");
                let mut link = self.dial(address).await?;
                let answer = link.connection.ask(&question, SERVER_LOGIN).await?;
                let answer = from_redis_value::<String>(answer).map_err(|e| e.to_string())?;
                let server = self.server_of(node, &mut link).await?;
                Ok::<_, Failure>((server.ok_or("its server is not a node")?, answer))
            };
            timeout(patience, asked).await.ok()?.ok()
        });
        let answers = all_answers(asked, Option::is_some).await;
        let mut view = View::default();
        // A server may have answered through its proxies too.
        for (node, answer) in answers.into_iter().flatten().flatten().collect::<BTreeMap<_, _>>() {
            view.add(&node, &answer);
        }
        // Members that did not answer keep their IDs.
        let known = self.cluster.view();
        for (id, member) in view.members.iter_mut().filter(|(_, member)| member.node.is_none()) {
            let before = known.members.get(id).and_then(|member| member.node.clone());
            let by_address = || member.names.iter().find_map(|name| self.server_at(name));
            member.node = before.or_else(by_address);
        }
        view
    }

    /// Reads the view again. Returns the number of slots that no node serves.
    pub(super) async fn update_cluster(&self) -> usize {
        let view = self.survey_cluster(VIEW).await;
        if view.members.is_empty() {
            return 0;
        }
        let unserved = view.unserved();
        self.cluster.change(|known| *known = view);
        unserved
    }

    /// Reads the view again in the background, unless this is already happening.
    fn doubt_cluster(self: &Arc<Self>) {
        let directory = Arc::clone(self);
        runtime::spawn(async move {
            if let Ok(_reading) = directory.cluster.reading.try_lock() {
                directory.update_cluster().await;
            }
        });
    }

    /// Connects to the node that serves a slot.
    pub(super) async fn primary_of_slot(&self, slot: u16) -> Result<Link, Failure> {
        let owner = self.cluster.view().owner(slot).cloned().ok_or("no node serves the key")?;
        self.dial(&self.reach(&owner).await?).await
    }

    /// Fails if clients cannot use a member that serves slots.
    pub(super) async fn check_primaries(&self) -> Result<(), Failure> {
        let view = self.cluster.view();
        for (_, member) in view.members.iter().filter(|(id, _)| view.serves(id)) {
            self.reach(member).await?;
        }
        Ok(())
    }

    /// Returns the address at which clients reach a member. Fails if the member is not a node.
    async fn reach(&self, member: &Member) -> Result<String, Failure> {
        let mut address = Err("its address is unknown".into());
        if let Some(own) = member.node.as_ref().and_then(|node| self.book.endpoint(node, SERVER)) {
            return Ok(own);
        }
        for (host, port) in member.names.iter().filter_map(|name| name.rsplit_once(':')) {
            if let (Err(_), Ok(port)) = (&address, port.parse()) {
                address = self.named(host, port).await.reach();
            }
        }
        address
    }
}

/// The connections of one process to the nodes of a cluster, by address.
#[derive(Default)]
pub(super) struct Links(BTreeMap<String, Link>);

impl Links {
    /// Sends a call to the node that serves its key, and follows redirections.
    pub(super) async fn ask(
        &mut self,
        directory: &Arc<Directory>,
        objects: &Objects,
        call: &Call,
        deadline: Instant,
    ) -> Outcome {
        let key = slot(Objects::key(call));
        let mut member = directory.cluster.view().owner(key).cloned();
        let mut once = false;
        for _ in 0..=REDIRECTIONS {
            let Some(to) = &member else {
                directory.doubt_cluster();
                return Outcome::Fail(format!("no node serves the hash slot {key}").into());
            };
            let link = timeout_at(deadline, self.link(directory, to, once)).await;
            let mut link = match link.unwrap_or_else(|_| Err("no connection in time".into())) {
                Ok(link) => link,
                Err(failure) => {
                    directory.doubt_cluster();
                    let node = to.node.as_ref().map(NodeId::as_str);
                    let name = node.or(to.names.first().map(String::as_str)).unwrap_or("unknown");
                    return Outcome::Fail(failure.at(name).why.into()); // nothing was sent
                }
            };
            let Ok(answer) = timeout_at(deadline, objects.ask(&mut link, call)).await else {
                directory.doubt_cluster();
                let why = format!("{}: time-out", link.name()).into();
                return if call.is_read() { Outcome::Fail(why) } else { Outcome::Unknown(why) };
            };
            let Answer { outcome, link_is_good, redirection } = answer;
            let from = link.address.clone();
            if link_is_good || redirection.is_some() {
                self.0.insert(from.clone(), link);
            }
            let Some(redirection) = redirection else {
                if !link_is_good {
                    directory.doubt_cluster();
                }
                return outcome;
            };
            member = Some(directory.follow(&redirection, &from));
            once = redirection.once;
        }
        Outcome::Fail(format!("more than {REDIRECTIONS} redirections").into())
    }

    /// Returns a connection that is ready for a command.
    async fn link(
        &mut self,
        directory: &Directory,
        to: &Member,
        once: bool,
    ) -> Result<Link, Failure> {
        let address = directory.reach(to).await?;
        let mut link = match self.0.remove(&address).filter(Link::is_open) {
            Some(link) => link,
            None => directory.dial(&address).await?,
        };
        if once {
            link.connection.ask(&cmd("ASKING"), SERVER_LOGIN).await?;
        }
        Ok(link)
    }
}

impl Directory {
    /// Returns the member to which a server at the address `from` redirects a command.
    fn follow(&self, redirection: &Redirection, from: &str) -> Member {
        let Redirection { address, slot, once } = redirection;
        let address = match address.strip_prefix(':') {
            Some(port) => {
                format!("{}:{port}", from.rsplit_once(':').map_or(from, |(host, _)| host))
            }
            None => address.clone(),
        };
        if !once {
            self.cluster.change(|view| view.moved(*slot, &address));
        }
        let unknown = || Member { names: vec![address.clone()], ..Member::default() };
        self.cluster.view().called(&address).cloned().unwrap_or_else(unknown)
    }
}
