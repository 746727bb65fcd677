//! Lists what a drill that passed could not have seen by its nature, such as errors that are rarer than its operations.
//!
//! Invariant: an entry never replaces a verdict. If the record would look the same for a system that misses a
//! requirement, the check is inconclusive instead. Where only the user knows whether that matters, the entry has an
//! [`NotTested::objection`], which the scenario can `accept`.

pub(crate) mod caches;
mod entries;
mod failover;
mod idle_faults;
mod messages;
mod mild_faults;
mod pass;
#[cfg(test)]
mod tests;
mod text;
mod traffic;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::times::analysis::Analysis;
use crate::{Code, Judgement, RunCheck, Verdict, normal};
use firedrill_record::history::Record;
use pass::Pass;
pub(super) use pass::needs_durability;

pub use traffic::was_felt;

/// Defines [`NotTestedCode`]. Each row has the meaning for the manual, the variant, its name, and the function that
/// returns its entry for a pass.
macro_rules! codes {
    ($(#[doc = $meaning:literal] $variant:ident $name:literal => $find:path,)*) => {
        /// Something that a drill can leave untested.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
        #[non_exhaustive]
        pub enum NotTestedCode {
            $(#[doc = $meaning] #[serde(rename = $name)] $variant,)*
        }

        impl NotTestedCode {
            /// All codes, in the order of their entries.
            pub const ALL: &[NotTestedCode] = &[$(NotTestedCode::$variant),*];

            /// Returns the name in reports and scenarios: `unsynced-writes`.
            pub fn name(self) -> &'static str {
                match self {
                    $(NotTestedCode::$variant => $name,)*
                }
            }

            /// Returns what it means for users, in one sentence.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(NotTestedCode::$variant => $meaning.trim(),)*
                }
            }

            /// Returns its sentence, if it applies to a pass.
            fn find(self, pass: &Pass) -> Option<String> {
                match self {
                    $(NotTestedCode::$variant => $find(pass),)*
                }
            }
        }
    };
}

codes! {
    /// The drill did not show errors or delays that are as rare as the limit allows.
    TooFewOperations "too-few-operations" => entries::too_few_operations,
    /// The drill did not show that writes survive a loss of power.
    UnsyncedWrites "unsynced-writes" => entries::unsynced_writes,
    /// The drill did not show that the system survives a stall of the I/O that it starts through io_uring or AIO.
    AsyncIo "async-io" => entries::async_io,
    /// The drill did not show what happens when writes wait for a stalled disk.
    StalledWrites "stalled-writes" => mild_faults::stalled_writes,
    /// The drill did not show how long a restore of more data takes.
    RestoreSize "restore-size" => entries::restore_size,
    /// The drill did not show how much data your schedule of backups can lose.
    BackupSchedule "backup-schedule" => entries::backup_schedule,
    /// The drill did not show that a counter loses no single addition.
    UnknownOutcomes "unknown-outcomes" => entries::unknown_outcomes,
    /// The drill did not show that all users and paths require encryption.
    PartOfTls "part-of-tls" => entries::part_of_tls,
    /// The drill did not show that each datacenter has all writes.
    UnreadEntry "unread-entry" => entries::unread_entry,
    /// The drill did not show what the users of a failing node or datacenter experience.
    AvoidedNode "avoided-node" => entries::avoided_node,
    /// The drill did not show how long users stay with an old address.
    DnsCache "dns-cache" => entries::dns_cache,
    /// The drill did not show whether the damaged node serves wrong data.
    UnreadDamage "unread-damage" => entries::unread_damage,
    /// The drill did not show that two different versions work together.
    SameVersion "same-version" => entries::same_version,
    /// The drill did not show that the system survives a node's return in a new container, at another address.
    SameAddress "same-address" => mild_faults::same_address,
    /// The drill did not show that callers notice a datacenter that goes silent.
    SilentLoss "silent-loss" => entries::silent_loss,
    /// The drill did not show that callers survive a real cut of the network.
    OldAgent "old-agent" => entries::old_agent,
    /// The drill did not show what happens when a pod ends without any warning.
    GentleKill "gentle-kill" => mild_faults::gentle_kill,
    /// A shortage of resources has spared a part of the node's work.
    UnfeltLimit "unfelt-limit" => mild_faults::unfelt_limit,
    /// The drill did not show what users see until the cluster notices a lost machine, and replaces its pods.
    MachineLoss "machine-loss" => entries::machine_loss,
    /// The drill did not show that the system survives the drain of a whole Kubernetes node.
    SparedNeighbour "spared-neighbour" => entries::spared_neighbour,
    /// The drill did not show that the runbook can promote a standby.
    UnmovedLeader "unmoved-leader" => entries::unmoved_leader,
    /// The drill did not show that this program succeeds under a fault.
    TestWithoutFault "test-without-fault" => entries::test_without_fault,
    /// The drill did not show whether a write is stored twice.
    NoList "no-list" => entries::no_list,
    /// A cache may have answered the reads of the checks, so the database may have lost data unnoticed.
    CachedReads "cached-reads" => entries::cached_reads,
    /// The drill did not show how the cluster itself routes users to the pods.
    ServicePath "service-path" => entries::service_path,
    /// The drill did not show that the system survives the loss of the whole zone.
    SparedDependency "spared-dependency" => entries::spared_dependency,
    /// The drill did not show what happens when a busy link fails.
    IdleLink "idle-link" => traffic::idle_link,
    /// The drill did not show what happens when a name lookup fails.
    NoDnsQueries "no-dns-queries" => traffic::no_dns_queries,
    /// The drill did not show a fault or the return of a node that users depend on.
    UnusedNode "unused-node" => traffic::unused_nodes,
    /// The drill did not show that the system's traffic met the fault.
    UnmeasuredTraffic "unmeasured-traffic" => traffic::unmeasured,
    /// The drill did not show that the nodes behind the clients' path work again.
    UnseenLink "unseen-link" => entries::unseen_link,
    /// The drill did not show that a spare member takes over from a lost one.
    Failover "failover" => failover::excused_outage,
    /// The drill did not count it as an error that users had to log in again.
    ForcedLogins "forced-logins" => entries::forced_logins,
    /// The drill did not show that messages for offline users survive the fault.
    OfflineUsers "offline-users" => messages::offline_users,
    /// A default check lacked the evidence for a pass.
    DefaultCheck "default-check" => entries::default_check,
    /// The drill did not show that browsers reconnect as its subscribers did.
    EventSource "event-source" => messages::event_source,
}

/// Something that a run has not tested.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotTested {
    /// Its kind.
    pub code: NotTestedCode,
    /// One sentence with the facts of this run.
    pub summary: String,
    /// The result that the drill gets instead of a pass, unless its scenario accepts the code. `None`: this is only a
    /// limit of the drill.
    pub objection: Option<Code>,
}

/// Lists what a run has not tested, with at most one entry for each code. `judgement` is the result of these `checks`.
/// The list is empty unless the run passed.
pub fn list(
    record: &Record,
    analysis: &Analysis,
    checks: &[RunCheck],
    judgement: &Judgement,
) -> Vec<NotTested> {
    if judgement.verdict != Verdict::Pass {
        return vec![];
    }
    let pass = Pass::new(record, analysis, checks, judgement);
    let mut all = vec![];
    for &code in NotTestedCode::ALL {
        if let Some(summary) = code.find(&pass) {
            all.push(NotTested { code, summary, objection: objection(code, &pass) });
        }
    }
    all
}

/// See [`NotTested::objection`].
fn objection(code: NotTestedCode, pass: &Pass) -> Option<Code> {
    use NotTestedCode::*;
    let is_decisive = match code {
        // Browsers would have stopped, so this is damage that the drill has seen.
        EventSource => return Some(Code::NotReconnected),
        IdleLink | NoDnsQueries | UnusedNode => idle_faults::are_all_idle(pass.run, pass.analysis),
        UnmovedLeader => true,
        CachedReads => {
            pass.checks_durability
                && caches::cached_reads(pass.run, pass.analysis, caches::SparedReads::All).is_some()
        }
        UnseenLink => !normal::has_no_links(pass.run),
        _ => false,
    };
    is_decisive.then_some(Code::NotTested)
}
