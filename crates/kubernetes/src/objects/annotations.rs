//! The annotations by which a controller may remember something about a pod. Pure.
//!
//! Invariant: only names leave this module, because values may be secret.

use std::collections::BTreeSet;

use crate::objects::Pod;

/// The prefix of firedrill's own annotations.
const OWN_PREFIX: &str = "firedrill.";

/// The domains, with their subdomains, of the annotations that network plugins set whenever a pod gets its network.
const NETWORK_DOMAINS: &[&str] = &[
    "ambient.istio.io",
    "antrea.io",
    "cilium.io",
    "cni.cncf.io",
    "cni.projectcalico.org",
    "k8s.ovn.org",
    "networking.gke.io",
    "ovn.kubernetes.io",
    "vpc.amazonaws.com",
];

/// The domain of those that the cluster itself sets. Its subdomains also belong to other programs.
const CLUSTER_DOMAIN: &str = "kubernetes.io";

/// The names of a pod's annotations, except those of firedrill, the cluster and network plugins.
pub(crate) fn foreign_names(pod: &Pod) -> BTreeSet<String> {
    let names = pod.metadata.annotations.iter().flat_map(|all| all.keys());
    names.filter(|name| !is_routine(name)).cloned().collect()
}

fn is_routine(name: &str) -> bool {
    let Some((domain, _)) = name.split_once('/') else { return name.starts_with(OWN_PREFIX) };
    let is_within = |parent: &&str| {
        domain.strip_suffix(parent).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    domain == CLUSTER_DOMAIN || NETWORK_DOMAINS.iter().any(is_within)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_of_operators_are_not_routine() {
        for name in [
            "firedrill.held",
            "kubernetes.io/config.seen",
            "cni.projectcalico.org/podIP",
            "k8s.v1.cni.cncf.io/network-status",
        ] {
            assert!(is_routine(name), "{name}");
        }
        for name in [
            "zalando-postgres-operator-rolling-update-required",
            "cnpg.io/podSpec",
            "kubectl.kubernetes.io/restartedAt",
        ] {
            assert!(!is_routine(name), "{name}");
        }
    }
}
