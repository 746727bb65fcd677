//! DNS faults of a node: sent to its agent, and proven with lookups like those of the node's own processes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;

use super::prove::NetworkNode;
use super::{NetworkLocation, NodeNetwork};
use crate::control::judge::{Finding, confirmed, ms, refuted};
use crate::control::network::Agent;
use crate::error::ControlError;
use crate::network::protocol::{Done, LookUp, Order};
use firedrill_core::condition::{Dns, NamePattern, Replaced, Resolution, Revision};

/// Timeout for an answer.
const WAIT: Duration = Duration::from_secs(1);
/// Host name to look up for a pattern that matches all names below a domain.
const BELOW: &str = "firedrill-probe";
/// DNS response code for a server failure (RFC 1035, section 4.1.1).
const SERVFAIL: u8 = 2;

/// DNS faults of a node, and the known correct answers.
#[derive(Debug, Default, Clone)]
pub(super) struct Names {
    /// The faults that the agent holds.
    pub told: Dns,
    /// Earlier faults that are not yet proven to be gone.
    pub replaced: Replaced<Dns>,
    /// Results of the lookups before any fault.
    truth: BTreeMap<String, LookUp>,
}

impl NodeNetwork {
    /// Looks up the names before they are affected, and stores the results.
    pub async fn record_dns_baseline(&mut self, place: &NetworkLocation, dns: &Dns) {
        let Some(agent) = self.alive().cloned() else { return };
        for pattern in dns.names.keys() {
            let name = name_of(pattern, &place.name);
            if let Ok((how, _)) = look_up(&agent, &name).await {
                self.names.truth.insert(name, how);
            }
        }
    }

    /// Looks up the names with a requested fault and those with a replaced one. Also returns the revision
    /// of the replaced faults, unless the node cannot look up names now.
    pub(super) async fn prove_names(&self, own: &NetworkNode) -> (Vec<Finding>, Option<Revision>) {
        let (asked, replaced) = (&self.dns, &self.names.replaced);
        let patterns: BTreeSet<&NamePattern> =
            replaced.iter().chain([asked]).flat_map(|dns| dns.names.keys()).collect();
        let Some(agent) = own.agent.as_ref().filter(|_| own.place.running && !own.place.paused)
        else {
            return (vec![], None);
        };
        let looked_up = patterns.into_iter().map(|pattern| async move {
            let name = name_of(pattern, &own.place.name);
            let plain = name.trim_end_matches('.');
            let suffers = asked.resolution(plain);
            let truth = self.names.truth.get(&name);
            match look_up(agent, &name).await {
                Ok((how, took)) => {
                    let mut earlier =
                        replaced.iter().map(|old| old.resolution(plain)).chain([None]);
                    let finding = earlier.all(|was| judged(suffers, was, truth, &how));
                    let text = format!("{} after {}", told(plain, &how), ms(took));
                    if finding { confirmed(text) } else { refuted(text) }
                }
                Err(why) => refuted(format!("cannot look up `{plain}`: {why}")),
            }
        });
        (join_all(looked_up).await, Some(replaced.revision()))
    }
}

async fn look_up(agent: &Agent, name: &str) -> Result<(LookUp, Duration), ControlError> {
    match agent.request(Order::LookUp { name: name.to_string(), wait: WAIT }).await? {
        Done::LookedUp { how, took } => Ok((how, Duration::from_nanos(took))),
        other => Err(ControlError::unexpected(other)),
    }
}

/// Returns a fully qualified name that matches the pattern. For `*`, it is the node's own name, which the engine's
/// resolver knows.
fn name_of(pattern: &NamePattern, node: &str) -> String {
    match pattern.as_str().strip_prefix('*') {
        None => pattern.as_str().into(), // the name as a process of the node looks it up
        Some("") => format!("{node}."),
        Some(below) => format!("{BELOW}{below}."),
    }
}

fn told(name: &str, how: &LookUp) -> String {
    match how {
        LookUp::Found(addresses) if addresses.is_empty() => {
            format!("lookup of `{name}` returned no address")
        }
        LookUp::Found(addresses) => {
            let all: Vec<String> = addresses.iter().map(ToString::to_string).collect();
            format!("`{name}` resolved to {}", all.join(", "))
        }
        LookUp::Refused(SERVFAIL) => format!("lookup of `{name}` failed (SERVFAIL)"),
        LookUp::Refused(code) => format!("lookup of `{name}` failed with code {code}"),
        LookUp::Silent => format!("lookup of `{name}` timed out"),
        LookUp::Unreachable(why) => format!("cannot reach a resolver for `{name}` ({why})"),
    }
}

/// Compares the result of a lookup with the requested fault. After a heal, the result must match the one before the
/// fault, or at least differ from the fault's.
fn judged(
    suffers: Option<Resolution>,
    suffered: Option<Resolution>,
    truth: Option<&LookUp>,
    how: &LookUp,
) -> bool {
    match suffers {
        Some(resolution) => is_so(resolution, how),
        None => {
            let same = truth.is_some_and(|truth| match (truth, how) {
                (LookUp::Found(_), LookUp::Found(_)) => true,
                (truth, how) => truth == how,
            });
            let healed = suffered.is_none_or(|suffered| !is_so(suffered, how));
            healed || same && !matches!(suffered, Some(Resolution::Wrong(_)))
        }
    }
}

fn is_so(resolution: Resolution, how: &LookUp) -> bool {
    match resolution {
        Resolution::Wrong(address) => *how == LookUp::Found(BTreeSet::from([address])),
        Resolution::Error => *how == LookUp::Refused(SERVFAIL),
        Resolution::Silence => *how == LookUp::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_answer_proves_only_its_own_fault() {
        let wrong = Resolution::Wrong("192.0.2.1".parse().unwrap());
        let forged = LookUp::Found(["192.0.2.1".parse().unwrap()].into());
        let real = LookUp::Found(["10.0.0.7".parse().unwrap()].into());
        let failed = LookUp::Refused(SERVFAIL);
        let all = [wrong, Resolution::Error, Resolution::Silence];
        for (i, resolution) in all.into_iter().enumerate() {
            for (j, how) in [&forged, &failed, &LookUp::Silent].into_iter().enumerate() {
                assert_eq!(judged(Some(resolution), None, None, how), i == j, "{resolution:?}");
                // After a heal the fault's answer must be gone, unless it is also the correct one.
                assert_eq!(judged(None, Some(resolution), Some(&real), how), i != j);
            }
            assert!(!judged(Some(resolution), None, None, &real));
            assert!(judged(None, Some(resolution), Some(&real), &real));
        }
        assert!(judged(None, Some(Resolution::Error), Some(&failed), &failed), "it fails in truth");
        assert!(!judged(None, Some(wrong), Some(&real), &forged), "a forged answer is no truth");
    }

    #[test]
    fn lookup_uses_a_name_that_matches_the_pattern() {
        for pattern in ["*", "*.example.com", "db.example.com"] {
            let pattern: NamePattern = pattern.parse().unwrap();
            let name = name_of(&pattern, "n1");
            assert!(pattern.matches(name.trim_end_matches('.')), "{pattern:?} {name}");
        }
    }
}
