//! Injects network faults through the packet filter: nf_tables rules in two tables of the agent's own, configured
//! over netlink.
//!
//! Invariants: the kernel deletes the tables when the agent's socket closes, however the agent ends. Each change is
//! one transaction that keeps the chains and replaces their rules, so that every packet sees either the old rules or
//! the new ones. Rules of other programs stay untouched.
//!
//! A sender must not learn that its packet was dropped. The agent tries the kernel's `features`, and takes the first
//! of these means that works:
//!
//! | an outgoing packet is | needs |
//! |---|---|
//! | forwarded to no device | the hook for outgoing frames, which traffic shaping needs too |
//! | readdressed to the loopback device, and dropped on arrival | rules that rewrite packets |
//! | marked, routed to the loopback device (`drop_route`), and dropped on arrival | policy routing |
//!
//! Each address has its own rule with a counter. There are few peers, so sets are not needed.
//!
//! Cuts apply at ingress and at egress, and so do `refusals`. The refusal packets themselves pass, or one end would
//! drop the other's answer.
//!
//! On Docker, rules also match hardware addresses (`selector`), which covers link-local, floating and multicast
//! traffic. ARP crosses a cut only for assigned addresses. Without it, senders would get errors instead of silence.

mod batch;
mod confine;
mod drop_route;
mod expression;
mod features;
mod intercept;
mod redirect;
mod refusals;
mod rules;
mod selector;
pub(super) mod traffic;
mod watch;

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::io::Errno;

use self::batch::{Batch, GET_ELEMENTS, GET_RULE, Table};
use self::drop_route::DropRoute;
use super::netlink::{Attributes, DUMP, Family, Netlink, REQUEST};
use super::protocol::{Features, LinkFault, Transport, Watched};
use crate::calls::Route;
use crate::{AgentError, KernelOperation};
pub(super) use confine::ProbeRules;
pub(super) use intercept::PROXY_HOP_LIMIT;
pub(super) use redirect::{AGENT_QUERY_MARK, Redirection};
pub(super) use refusals::PROMPT_MARK;
pub(super) use rules::{Attachment, Device, Lane, filter_applies_loss};

/// The agent's rules. Dropping this removes them.
#[derive(Debug)]
pub(super) struct Netfilter {
    socket: Netlink,
    features: Features,
    _drop_route: Option<DropRoute>,
    /// The number of counters for watched packets.
    watched: usize,
}

impl Netfilter {
    /// Claims the namespace by creating the tables. Fails if another agent runs in it. It uses only the `allowed`
    /// features, even if the kernel has others.
    pub(super) fn claim(allowed: Features) -> Result<Netfilter, AgentError> {
        let mut socket = Netlink::open(Family::Netfilter).map_err(nf_tables_error)?;
        let mut batch = Batch::begin(socket.messages());
        batch.table(Table::Internet);
        batch.empty_chain(Table::Internet, intercept::REFUSED_CHAIN, None);
        socket.execute(batch.end()).map_err(|cause| {
            if is_claimed(&cause) {
                KernelOperation::ClaimPacketFilter.error(cause)
            } else {
                nf_tables_error(cause)
            }
        })?;
        let features = features::find(&mut socket, allowed).map_err(nf_tables_error)?;
        let drop_route = (!features.egress && !features.rewriting).then(DropRoute::add);
        let _drop_route = drop_route.transpose().map_err(|e| KernelOperation::AddRoute.error(e))?;
        Ok(Netfilter { socket, features, _drop_route, watched: 0 })
    }

    pub(super) fn features(&self) -> Features {
        self.features
    }

    /// Replaces the rules so that exactly these links are active on these interfaces. Links that netem shapes use
    /// these lanes.
    pub(super) fn set_links(
        &mut self,
        links: &[LinkFault],
        attachments: &[Attachment],
        lanes: &[Lane],
    ) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        rules::write(&mut batch, links, attachments, lanes, self.features);
        self.socket.execute(batch.end())
    }

    /// Replaces the links on which the node's segments leave as resets; see [`super::reset`].
    pub(super) fn reset_peers(&mut self, links: &[LinkFault]) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        refusals::write_peer_resets(&mut batch, links);
        self.socket.execute(batch.end())
    }

    /// Replaces the only addresses whose traffic passes, in addition to these probes; `None` stands for all. The link
    /// rules stay unchanged.
    pub(super) fn confine(
        &mut self,
        allowed: Option<&BTreeSet<IpAddr>>,
        probes: &ProbeRules,
    ) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        confine::write(&mut batch, allowed, probes, self.features);
        self.socket.execute(batch.end())
    }

    /// Fails if the kernel cannot redirect probes.
    pub(super) fn prepare_probes(&mut self) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        confine::write_test_redirection(&mut batch);
        self.socket.execute(batch.end())
    }

    /// Replaces the set of redirected resolvers. The link rules stay unchanged.
    pub(super) fn redirect(&mut self, redirections: &[Redirection]) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        redirect::write(&mut batch, redirections);
        self.socket.execute(batch.end())
    }

    /// Replaces the dependencies whose connections go to these listeners. The link rules stay unchanged.
    pub(super) fn intercept(
        &mut self,
        routes: &[Route],
        listeners: &[SocketAddr],
    ) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        intercept::write(&mut batch, routes, listeners);
        self.socket.execute(batch.end())
    }

    /// Replaces the callers whose connections to the node go to these listeners, unless they come from a proxy.
    pub(super) fn receive(
        &mut self,
        routes: &[Route],
        callers: &BTreeSet<IpAddr>,
        listeners: &[SocketAddr],
    ) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        intercept::write_reception(&mut batch, routes, callers, listeners);
        self.socket.execute(batch.end())
    }

    /// Replaces the connections that are reset at their next packet; see [`intercept::write_resets`].
    pub(super) fn reset(&mut self, connections: &BTreeSet<(u16, SocketAddr)>) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        intercept::write_resets(&mut batch, connections);
        self.socket.execute(batch.end())
    }

    /// Returns the number of packets that the rules of each link matched so far.
    pub(super) fn count(&mut self, links: usize) -> io::Result<Vec<u64>> {
        self.counters(selector::COMMENT_PREFIX, links)
    }

    /// Returns how many connections to each route a link fault has refused since [`Netfilter::intercept`].
    pub(super) fn refused_calls(&mut self, routes: usize) -> io::Result<Vec<u64>> {
        self.counters(intercept::REFUSED_PREFIX, routes)
    }

    /// Starts to count these packets. Returns the counts for the previous call.
    pub(super) fn watch(&mut self, watched: &[Watched]) -> io::Result<Vec<u64>> {
        let packets = self.counters(watch::COMMENT_PREFIX, self.watched)?;
        let mut batch = Batch::begin(self.socket.messages());
        let counters = watch::write(&mut batch, watched);
        self.socket.execute(batch.end())?;
        self.watched = counters;
        Ok(packets)
    }

    /// Starts to count the node's traffic; see [`traffic::write`].
    pub(super) fn start_counting(
        &mut self,
        listeners: &BTreeSet<u16>,
        probes: [(Transport, u16); 2],
    ) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        traffic::write(&mut batch, listeners, probes);
        self.socket.execute(batch.end())
    }

    /// Returns the counters of the node's traffic, each with its packets and its bytes.
    pub(super) fn traffic(&mut self) -> io::Result<Vec<(traffic::Key, [u64; 2])>> {
        let mut request = self.socket.messages();
        let mut all = vec![];
        let header = batch::header(Some(Table::Internet));
        request.message(batch::kind(GET_ELEMENTS), REQUEST | DUMP, &header);
        request.text(1, Table::NAME);
        request.text(2, traffic::COUNTERS);
        self.socket.dump(request, |reply| all.extend(traffic::counters(reply)))?;
        Ok(all)
    }

    /// Removes these counters.
    pub(super) fn reset_traffic(&mut self) -> io::Result<()> {
        let mut batch = Batch::begin(self.socket.messages());
        batch.empty_set(Table::Internet, traffic::COUNTERS);
        self.socket.execute(batch.end())
    }

    /// Sums the counters of the rules whose comment is `prefix` and an index below `length`.
    fn counters(&mut self, prefix: &str, length: usize) -> io::Result<Vec<u64>> {
        let mut packets = vec![0; length];
        let mut tables = vec![Table::Internet];
        if self.features.ingress {
            tables.push(Table::Device);
        }
        for table in tables {
            let mut request = self.socket.messages();
            let header = batch::header(Some(table));
            request.message(batch::kind(GET_RULE), REQUEST | DUMP, &header);
            request.text(1, Table::NAME);
            self.socket.dump(request, |reply| {
                let rule = reply.attributes(4);
                if let Some(index) = index_in_comment(rule, prefix)
                    && let Some(sum) = packets.get_mut(index)
                    && let Some(count) = counter_value(rule)
                {
                    *sum += count;
                }
            })?;
        }
        Ok(packets)
    }
}

/// Returns true if a claim failed because another agent holds the namespace, or because the permission is missing.
pub(super) fn is_claimed(cause: &io::Error) -> bool {
    matches!(Errno::from_io_error(cause), Some(Errno::PERM | Errno::EXIST))
}

fn nf_tables_error(cause: io::Error) -> AgentError {
    KernelOperation::UseNfTables.error(cause)
}

/// Returns the number that follows `prefix` in a rule's comment.
fn index_in_comment(rule: Attributes, prefix: &str) -> Option<usize> {
    /// `NFTA_RULE_USERDATA` in the kernel's `nf_tables.h`.
    const USER_DATA: u16 = 7;
    let comment = batch::decode_comment(rule.get(USER_DATA)?)?;
    comment.strip_prefix(prefix)?.parse().ok()
}

/// Returns the value of a rule's counter.
fn counter_value(rule: Attributes) -> Option<u64> {
    let expressions = rule.nested(4)?;
    let counter = expressions.into_iter().find_map(|(_, expression)| {
        let expression = Attributes(expression);
        (expression.text(1) == Some("counter")).then(|| expression.nested(2))?
    })?;
    Some(u64::from_be_bytes(counter.get(2)?.try_into().ok()?))
}
