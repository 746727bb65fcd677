//! The processor time and the memory that firedrill's own pods request, and their limits. A namespace with a
//! ResourceQuota rejects pods that name none. Pure.

use std::collections::BTreeMap;

/// What a drill's pod gets: at least for the load of a usual drill, at most for the checks of a long one.
const REQUESTS: [(&str, &str); 2] = [("cpu", "250m"), ("memory", "128Mi")];
const LIMITS: [(&str, &str); 2] = [("cpu", "2"), ("memory", "1Gi")];
/// The same for a container that only calls the API, or only tests the kernel.
const SMALL_REQUESTS: [(&str, &str); 2] = [("cpu", "10m"), ("memory", "32Mi")];
const SMALL_LIMITS: [(&str, &str); 2] = [("cpu", "500m"), ("memory", "128Mi")];

/// The resources of a container: quantities by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodResources {
    requests: BTreeMap<String, String>,
    limits: BTreeMap<String, String>,
}

fn map(quantities: &[(&str, &str)]) -> BTreeMap<String, String> {
    quantities.iter().map(|(name, quantity)| (name.to_string(), quantity.to_string())).collect()
}

impl PodResources {
    /// The resources of a drill: the defaults, replaced by these quantities. A resource with a given limit and no given
    /// request requests the whole limit, as the cluster does it.
    pub fn for_drill(requests: &[(String, String)], limits: &[(String, String)]) -> PodResources {
        let mut all = PodResources { requests: map(&REQUESTS), limits: map(&LIMITS) };
        all.requests.retain(|name, _| limits.iter().all(|(limited, _)| limited != name));
        all.requests.extend(requests.iter().cloned());
        all.limits.extend(limits.iter().cloned());
        all
    }

    /// The resources of a container that needs little. Has all names of `self`, because a quota can require each.
    pub(crate) fn small(&self) -> PodResources {
        let mut all = self.clone();
        all.requests.extend(map(&SMALL_REQUESTS));
        all.limits.extend(map(&SMALL_LIMITS));
        all
    }

    /// The container's field `resources`.
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::json!({"requests": self.requests, "limits": self.limits})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn given_quantities_replace_the_defaults() {
        let pair = |name: &str, quantity: &str| (name.to_string(), quantity.to_string());
        let drill = PodResources::for_drill(&[], &[]);
        assert_eq!(drill.json()["requests"], serde_json::json!({"cpu": "250m", "memory": "128Mi"}));
        let overrides = [pair("cpu", "100m"), pair("ephemeral-storage", "1Gi")];
        let drill = PodResources::for_drill(&[pair("memory", "1Gi")], &overrides);
        let limits =
            serde_json::json!({"cpu": "100m", "memory": "1Gi", "ephemeral-storage": "1Gi"});
        let requests = serde_json::json!({"memory": "1Gi"});
        assert_eq!(drill.json(), serde_json::json!({"requests": requests, "limits": limits}));
        assert_eq!(drill.small().json()["limits"]["ephemeral-storage"], "1Gi");
        assert_eq!(drill.small().json()["limits"]["cpu"], "500m");
    }
}
