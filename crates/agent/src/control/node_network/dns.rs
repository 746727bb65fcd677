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
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Host name to look up for a pattern that matches all names below a domain.
const PROBE_LABEL: &str = "firedrill-probe";
/// DNS response code for a server failure (RFC 1035, section 4.1.1).
const SERVFAIL: u8 = 2;

/// DNS faults of a node, and the known correct answers.
#[derive(Debug, Default, Clone)]
pub(super) struct DnsState {
    /// The faults that the agent holds.
    pub applied: Dns,
    /// Earlier faults that are not yet proven to be gone.
    pub replaced: Replaced<Dns>,
    /// Results of the lookups before any fault.
    baseline: BTreeMap<String, LookUp>,
}

impl NodeNetwork {
    /// Looks up the names before they are affected, and stores the results.
    pub async fn record_dns_baseline(&mut self, place: &NetworkLocation, dns: &Dns) {
        // During another fault of DNS, lookups do not show the normal state.
        let Some(agent) = self.alive().filter(|_| self.dns.is_healthy()).cloned() else { return };
        for pattern in dns.names.keys() {
            let name = name_to_look_up(pattern, &place.name);
            if let Ok((how, _)) = look_up(&agent, &name).await {
                self.names.baseline.insert(name, how);
            }
        }
    }

    /// Looks up the names with a requested fault and those with a replaced one. Also returns the revision
    /// of the replaced faults, unless the node cannot look up names now.
    pub(super) async fn prove_dns(&self, node: &NetworkNode) -> (Vec<Finding>, Option<Revision>) {
        let (requested, replaced) = (&self.dns, &self.names.replaced);
        let patterns: BTreeSet<&NamePattern> =
            replaced.iter().chain([requested]).flat_map(|dns| dns.names.keys()).collect();
        let Some(agent) = node.agent.as_ref().filter(|_| node.place.running && !node.place.paused)
        else {
            return (vec![], None);
        };
        let lookups = patterns.into_iter().map(|pattern| async move {
            let name = name_to_look_up(pattern, &node.place.name);
            let plain = name.trim_end_matches('.');
            let fault = requested.resolution(plain);
            let baseline = self.names.baseline.get(&name);
            match look_up(agent, &name).await {
                Ok((how, took)) => {
                    let mut earlier =
                        replaced.iter().map(|old| old.resolution(plain)).chain([None]);
                    let is_confirmed =
                        earlier.all(|old_fault| is_expected(fault, old_fault, baseline, &how));
                    let text = format!("{} after {}", describe(plain, &how), ms(took));
                    if is_confirmed { confirmed(text) } else { refuted(text) }
                }
                Err(cause) => refuted(format!("cannot look up `{plain}`: {cause}")),
            }
        });
        (join_all(lookups).await, Some(replaced.revision()))
    }
}

async fn look_up(agent: &Agent, name: &str) -> Result<(LookUp, Duration), ControlError> {
    match agent.request(Order::LookUp { name: name.to_string(), wait: LOOKUP_TIMEOUT }).await? {
        Done::LookedUp { how, took } => Ok((how, Duration::from_nanos(took))),
        other => Err(ControlError::unexpected(other)),
    }
}

/// Returns a fully qualified name that matches the pattern. For `*`, it is the node's own name, which the engine's
/// resolver knows.
fn name_to_look_up(pattern: &NamePattern, node: &str) -> String {
    match pattern.as_str().strip_prefix('*') {
        None => pattern.as_str().into(), // the name as a process of the node looks it up
        Some("") => format!("{node}."),
        Some(below) => format!("{PROBE_LABEL}{below}."),
    }
}

fn describe(name: &str, how: &LookUp) -> String {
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
        LookUp::Unreachable(cause) => format!("cannot reach a resolver for `{name}` ({cause})"),
    }
}

/// Compares the result of a lookup with the requested fault. After a heal, the result must match the one before the
/// fault, or at least differ from the fault's.
fn is_expected(
    fault: Option<Resolution>,
    healed_fault: Option<Resolution>,
    baseline: Option<&LookUp>,
    how: &LookUp,
) -> bool {
    match fault {
        Some(resolution) => shows_fault(resolution, how),
        None => {
            let same = baseline.is_some_and(|baseline| match (baseline, how) {
                (LookUp::Found(_), LookUp::Found(_)) => true,
                (baseline, how) => baseline == how,
            });
            let healed = healed_fault.is_none_or(|healed_fault| !shows_fault(healed_fault, how));
            healed || same && !matches!(healed_fault, Some(Resolution::Wrong(_)))
        }
    }
}

fn shows_fault(resolution: Resolution, how: &LookUp) -> bool {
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
    fn each_answer_proves_only_the_matching_fault() {
        let forged_address = Resolution::Wrong("192.0.2.1".parse().unwrap());
        let forged = LookUp::Found(["192.0.2.1".parse().unwrap()].into());
        let real = LookUp::Found(["10.0.0.7".parse().unwrap()].into());
        let failed = LookUp::Refused(SERVFAIL);
        let all = [forged_address, Resolution::Error, Resolution::Silence];
        for (i, resolution) in all.into_iter().enumerate() {
            for (j, how) in [&forged, &failed, &LookUp::Silent].into_iter().enumerate() {
                assert_eq!(
                    is_expected(Some(resolution), None, None, how),
                    i == j,
                    "{resolution:?}"
                );
                // After a heal the fault's answer must be gone, unless it is also the correct one.
                assert_eq!(is_expected(None, Some(resolution), Some(&real), how), i != j);
            }
            assert!(!is_expected(Some(resolution), None, None, &real));
            assert!(is_expected(None, Some(resolution), Some(&real), &real));
        }
        assert!(
            is_expected(None, Some(Resolution::Error), Some(&failed), &failed),
            "it fails in truth"
        );
        assert!(
            !is_expected(None, Some(forged_address), Some(&real), &forged),
            "a forged answer is not the baseline"
        );
    }

    #[test]
    fn lookup_uses_a_name_that_matches_the_pattern() {
        for pattern in ["*", "*.example.com", "db.example.com"] {
            let pattern: NamePattern = pattern.parse().unwrap();
            let name = name_to_look_up(&pattern, "n1");
            assert!(pattern.matches(name.trim_end_matches('.')), "{pattern:?} {name}");
        }
    }
}
