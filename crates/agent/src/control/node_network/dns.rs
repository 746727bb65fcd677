//! DNS faults of a node: sent to its agent, and proven with lookups like those of the node's own processes.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;

use super::NodeNetwork;
use super::prove::NetworkNode;
use crate::control::judge::{Measurement, confirmed, ms, refuted};
use crate::error::ControlError;
use crate::network::protocol::{Done, LookUp, Order};
use firedrill_core::condition::{Dns, NamePattern, Replaced, Resolution, Revision};

/// Timeout for an answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Host name to look up for a pattern that matches all names below a domain.
const PROBE_LABEL: &str = "firedrill-probe";
/// DNS response code for a server failure (RFC 1035, section 4.1.1).
const SERVFAIL: u8 = 2;
/// The same for a name that does not exist.
const NXDOMAIN: u8 = 3;

/// DNS faults of a node.
#[derive(Debug, Default, Clone)]
pub(super) struct DnsState {
    /// The faults that the agent holds.
    pub applied: Dns,
    /// Earlier faults that are not yet proven to be gone.
    pub replaced: Replaced<Dns>,
}

impl NodeNetwork {
    /// Looks up the names with a requested fault and those with a replaced one. Also returns the revision
    /// of the replaced faults, unless the node cannot look up names now.
    pub(super) async fn prove_dns(
        &self,
        node: &NetworkNode,
    ) -> (Vec<Measurement>, Option<Revision>) {
        let requested = &self.dns;
        let replaced = &self.names.replaced;
        let patterns: BTreeSet<&NamePattern> =
            replaced.iter().chain([requested]).flat_map(|dns| dns.names.keys()).collect();
        if !node.place.running || node.place.paused {
            return (vec![], None);
        }
        let Some(agent) = &node.agent else { return (vec![], None) };
        let lookups = patterns.into_iter().map(|pattern| async move {
            let name = name_to_look_up(pattern, &node.place.name);
            let plain = name.trim_end_matches('.');
            let fault = requested.resolution(plain);
            let order = Order::LookUp { name: name.clone(), wait: LOOKUP_TIMEOUT };
            let (how, took, is_faulted) = match agent.request(order).await {
                Ok(Done::LookedUp { how, took, is_faulted }) => (how, took, is_faulted),
                other => {
                    let cause = other.map_or_else(|cause| cause, ControlError::unexpected);
                    return refuted(format!("cannot look up `{plain}`: {cause}"));
                }
            };
            let text =
                format!("{} after {}", describe(plain, &how), ms(Duration::from_nanos(took)));
            judge(text, fault, &how, is_faulted)
        });
        (join_all(lookups).await, Some(replaced.revision()))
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
        LookUp::Refused(NXDOMAIN) => format!("`{name}` was not found (NXDOMAIN)"),
        LookUp::Refused(code) => format!("lookup of `{name}` failed with code {code}"),
        LookUp::Silent => format!("lookup of `{name}` timed out"),
        LookUp::Unreachable(cause) => format!("cannot reach a resolver for `{name}` ({cause})"),
    }
}

/// Compares the result of a lookup with the requested fault. `is_faulted`: the agent caused the result, and not the
/// resolver.
fn judge(text: String, fault: Option<Resolution>, how: &LookUp, is_faulted: bool) -> Measurement {
    match fault {
        Some(fault) if !is_faulted && !shows_fault(fault, how) => refuted(format!(
            "{text}, past the fault's rule; with Cilium, set `socketLB.hostNamespaceOnly`"
        )),
        Some(fault) if !shows_fault(fault, how) => refuted(text),
        Some(_) if !is_faulted => refuted(format!("{text}, but not because of the fault")),
        None if is_faulted => refuted(format!("{text}, still because of a fault")),
        Some(_) | None => confirmed(text),
    }
}

fn shows_fault(resolution: Resolution, how: &LookUp) -> bool {
    match resolution {
        Resolution::Wrong(address) => *how == LookUp::Found(BTreeSet::from([address])),
        Resolution::Error => *how == LookUp::Refused(SERVFAIL),
        Resolution::NotFound => *how == LookUp::Refused(NXDOMAIN),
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
        let is_confirmed =
            |fault, how, is_faulted| judge(String::new(), fault, how, is_faulted).is_confirmed;
        let all = [forged_address, Resolution::Error, Resolution::Silence];
        for (i, fault) in all.into_iter().enumerate() {
            for (j, how) in [&forged, &failed, &LookUp::Silent, &real].into_iter().enumerate() {
                assert_eq!(is_confirmed(Some(fault), how, true), i == j, "{fault:?}");
                assert!(!is_confirmed(Some(fault), how, false), "the name fails anyway");
                assert!(is_confirmed(None, how, false) && !is_confirmed(None, how, true));
            }
        }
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
