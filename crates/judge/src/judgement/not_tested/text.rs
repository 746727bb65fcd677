//! The sentences about what a run has not tested.

use std::collections::{BTreeMap, BTreeSet};

use crate::describe::{self, count as count_of};
use crate::traffic::text::{self, names};
use firedrill_record::history::FaultKind;
use firedrill_record::history::FaultSpan;
use firedrill_record::history::protection::TlsLimit;
use firedrill_record::inventory::EntryPoint;
use firedrill_record::inventory::NodeId;

pub const BACKUP_SCHEDULE: &str = "the schedule of backups: the drill made a single backup, so the \
                                   data loss holds only for the age of that backup";

pub const NO_LIST: &str = "duplicates: only a list shows them, and the writes were read by id";
pub const NO_OFFLINE_SUBSCRIBERS: &str = "the drill had no such subscribers";
pub const OFFLINE_SUBSCRIBERS_REFUSED: &str = "the further subscribers received nothing; let the \
                                               system accept their numbers in `{subscriber}`";
pub const NO_CURSOR: &str = "the subscribers have no cursor or session to resume with; set \
                             `receive.cursor`, or `offline: {}` if the server remembers them";

/// A limit that was judged from too few operations.
pub struct Shortfall<'a> {
    /// The name of the check.
    pub check: &'a str,
    /// `p999` or `99.99%`.
    pub limit: String,
    pub operations: u64,
    /// The number of operations of which the limit allows one to miss it.
    pub required: u64,
}

pub fn default_check(name: &str, reason: &str) -> String {
    format!("the default check `{name}`: {reason}")
}

pub fn no_backlog(all: &[&FaultSpan]) -> String {
    format!("no message waited for one at the start of {}", faults(all))
}

pub fn event_source(count: usize, all: usize, status: u16) -> String {
    format!(
        "browsers: {count} of {} tried again after an answer such as status {status}, at which \
         `EventSource` gives up for good",
        count_of(all, "subscriber")
    )
}

pub fn too_few_operations(all: &[Shortfall]) -> String {
    let all = all.iter().map(|Shortfall { check, limit, operations, required }| {
        format!("{check} needs {required} operations for {limit}, and had {operations}")
    });
    format!("rare errors and delays: {}", all.collect::<Vec<_>>().join("; "))
}

pub fn unsynced_writes(fault: &FaultSpan) -> String {
    format!(
        "a loss of power: `{}` leaves the page cache intact, so writes survive even if they were \
         never synced to disk; `power-loss` tests that",
        fault.fault
    )
}

/// `bytes`: the size of the files that the latest backup changed, if it is known.
pub fn restore_size(bytes: Option<u64>) -> String {
    let size = bytes.map(|size| format!(", whose latest backup wrote {}", text::bytes(size)));
    format!(
        "a restore of more data: the recovery time holds only for the data of this drill{}",
        size.unwrap_or_default()
    )
}

pub fn unknown_additions(count: usize) -> String {
    let additions = count_of(count, "addition");
    format!("small losses: {additions} of unknown outcome can make up for lost ones in a total")
}

pub fn cached_reads(group: &str, fault: &FaultSpan, others: &[&str]) -> String {
    format!(
        "the data in {group}: during {}, writes failed but reads went on, so a cache may have \
         answered the final reads, too; to empty it, add a `restart` of {} after that fault",
        describe::fault(fault),
        others.join(" and ")
    )
}

pub fn service_path(reason: &str) -> String {
    format!(
        "the path through the Service, with kube-proxy's delays, traffic policies, session \
         affinity and a mesh: firedrill chose the pods itself, because {reason}"
    )
}

pub fn spared(things: String) -> String {
    format!(
        "the loss of a whole zone, because the fault ends only nodes, and they use more: \
         {things}"
    )
}

pub fn repeated_backups(repeated: usize, all: usize) -> String {
    format!(
        "the schedule of backups: only the latest one was restored, and {repeated} of {all} had \
         the size of the one before, so they may have had no newer data"
    )
}

/// Names the first fault, and counts the others.
fn faults(all: &[&FaultSpan]) -> String {
    let first = all.first().map(|fault| describe::fault(fault)).unwrap_or_default();
    match all.len().saturating_sub(1) {
        0 => first,
        more => format!("{first} (and {})", count_of(more, "more fault")),
    }
}

pub fn silent_loss(all: &[&FaultSpan]) -> String {
    format!(
        "a datacenter that goes silent: callers saw their connections close in {}; `how: dark` \
         tests that",
        faults(all)
    )
}

pub fn unmoved_leader(fault: &FaultSpan, group: Option<&str>, leader: &NodeId) -> String {
    let has_zone =
        matches!(fault.kind(), FaultKind::DatacenterLoss | FaultKind::DatacenterPartition);
    let field = if has_zone { "zone: " } else { "" };
    let selection = group.map_or("leader".into(), |name| format!("{name}/leader"));
    format!(
        "a promotion: fault {} spared the leader {leader}, and its failover moved none; \
         `{field}{selection}` hits the current one",
        fault.number()
    )
}

pub fn reset_for_clients(all: &[&FaultSpan]) -> String {
    format!(
        "silence for the drill's clients: the Docker host closed their connections to a published \
         port in {}; name that port in the target's `ports`, use neither `url` nor generators, and \
         with `serve`, list the fault under `on_demand`",
        faults(all)
    )
}

pub fn reset_by_host(all: &[&FaultSpan]) -> String {
    format!(
        "silence for callers in other sites: the Docker host may have reset their connections to \
         published ports in {}; give its site `gateways`, and the callers agents",
        faults(all)
    )
}

pub fn old_agent(all: &[&FaultSpan]) -> String {
    format!(
        "a network that fails like a real one: an agent of 0.1.2 or earlier applied {}, and its \
         cuts end connections early; build the agent's image again",
        faults(all)
    )
}

pub fn stalled_writes(nodes: BTreeSet<&NodeId>) -> String {
    format!(
        "writes that wait for a stalled disk: the fault held back only the syncs of {}; in a \
         project that firedrill starts, writes wait too",
        names(nodes)
    )
}

pub fn same_address(nodes: BTreeSet<&NodeId>) -> String {
    format!(
        "a return at another address: firedrill could only restart {}; use a target with \
         `compose`, and services without a fixed address",
        names(nodes)
    )
}

pub fn gentle_kill(nodes: BTreeSet<&NodeId>) -> String {
    format!(
        "an end without warning: {} got SIGTERM before SIGKILL; set `agent_image`",
        names(nodes)
    )
}

pub fn buffered_writes(nodes: BTreeSet<&NodeId>) -> String {
    format!(
        "slow writes: with cgroup v1, the limit of {} spared all writes through the page cache; \
         `disk-stall` with `latency` tests that",
        names(nodes)
    )
}

pub fn stress_outside_limits(nodes: BTreeSet<&NodeId>) -> String {
    format!(
        "a shortage within the limits of {}: the stress ran in a container of its own; \
         `cpu-limit` and `oom: true` test that",
        names(nodes)
    )
}

/// `may_serve_logins`: whether the load used one of them only at its start.
pub fn idle_during_fault(nodes: BTreeSet<&NodeId>, may_serve_logins: bool) -> String {
    let advice =
        if may_serve_logins { "; if users log in there, set `new_logins: true`" } else { "" };
    format!(
        "a fault of a node in use: {} got little or none of the load during the fault{advice}",
        names(nodes)
    )
}

pub fn idle_links(all: &[&FaultSpan]) -> String {
    let faults = faults(all);
    format!(
        "a fault of a link in use: the load caused little or no traffic on the links of {faults}"
    )
}

pub fn no_dns_queries(all: &[&FaultSpan]) -> String {
    format!("a failing lookup: no query of the system met {}", faults(all))
}

pub fn unmeasured(question: &str, nodes: BTreeSet<&NodeId>) -> String {
    format!(
        "whether {question}: the traffic of {} was not measured; that needs a current agent \
         there, and callers that use no Unix socket",
        names(nodes)
    )
}

pub fn unused_nodes(before: BTreeSet<&str>, after: BTreeSet<&str>) -> String {
    let parts = [
        (before, "the loss of a node in use", "got little or none of the load before the fault"),
        (after, "a node after the fault", "got little or none of the load after the heal"),
    ];
    let parts = parts.into_iter().filter(|(nodes, ..)| !nodes.is_empty());
    let parts = parts.map(|(nodes, what, why)| format!("{what}: {} {why}", names(nodes)));
    parts.collect::<Vec<_>>().join("; ")
}

pub fn part_of_tls(limit: &TlsLimit, nodes: BTreeSet<&NodeId>) -> String {
    let nodes = names(nodes);
    match limit {
        TlsLimit::User(user) => format!(
            "TLS for other users than `{user}`: only that one was tried at {nodes}, because the \
             login cannot read the server's rules, or the server has not loaded them"
        ),
        _ => {
            format!(
                "other paths without TLS, and the server to which they lead: the port of {nodes} \
                 answers such requests, with a redirect to HTTPS"
            )
        }
    }
}

pub fn unread_entries<'a>(
    silent: impl Iterator<Item = &'a EntryPoint>,
    separate: &[String],
) -> Option<String> {
    let silent = silent.map(|entry| format!("{} did not serve the final reads", entry.name));
    let names = Some(separate.join(", ")).filter(|names| !names.is_empty());
    let separate = names
        .map(|names| format!("{names} did not show the others' writes before the first fault"));
    Some(
        silent.chain(separate).reduce(|a, b| format!("{a}, and {b}"))?
            + ", so writes may be missing there",
    )
}

pub fn avoided(nodes: &[NodeId]) -> Option<String> {
    let names = nodes.iter().map(NodeId::to_string).reduce(|a, b| format!("{a}, {b}"))?;
    Some(format!(
        "{names} answered with errors, and firedrill's balancer led the clients elsewhere; if \
         users stay with their datacenter, set `workload.regions`"
    ))
}

pub fn moved_names(names: &[String]) -> Option<String> {
    let names = names.first().map(|_| names.join(", "))?;
    Some(format!(
        "the address of {names} changed, and the clients followed at once; real users would have \
         followed later, by up to the time for which their resolvers keep it (`dns_cache`)"
    ))
}

/// `excused`: the groups, each with a fault whose outage lasted until its heal.
pub fn failover(excused: &BTreeMap<&str, &FaultSpan>) -> Option<String> {
    let first = excused.values().min_by_key(|fault| fault.id)?;
    let groups: Vec<&str> = excused.keys().copied().collect();
    Some(format!(
        "the failover of {}: the outage lasted until the heal of {}, although the group had a \
         spare; give that fault `for: 70s`, and add `recovery: {{within: 60s, fault: {}}}` with \
         your limit",
        groups.join(", "),
        describe::fault(first),
        first.number()
    ))
}
