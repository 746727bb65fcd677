//! The limits of a container's CPUs and memory. Pure.

use crate::objects::Pod;
use firedrill_text::quantity::Bytes;

/// The suffixes of quantities, with their factors.
const SUFFIXES: [(&str, f64); 9] = [
    ("Ki", 1024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
];

/// CPUs are in thousandths.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ContainerLimits {
    pub memory_limit: Option<Bytes>,
    pub cpu_limit: Option<u32>,
    pub cpu_request: Option<u32>,
    /// The CPU limit and request that the kubelet has put into effect.
    pub applied_cpu_limit: Option<u32>,
    pub applied_cpu_request: Option<u32>,
    /// Whether a change of its CPUs restarts the container.
    pub restarts_on_resize: bool,
    /// Whether the pod has the QoS class in which each request equals its limit.
    pub is_guaranteed: bool,
    /// Why the kubelet does not apply a change.
    pub pending_reason: Option<String>,
}

impl ContainerLimits {
    pub fn read(pod: &Pod, container: &str) -> ContainerLimits {
        let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let Some(spec) = containers.find(|one| one.name == container) else {
            return ContainerLimits::default();
        };
        let status = pod.status.clone().unwrap_or_default();
        let mut statuses = status.container_statuses.into_iter().flatten();
        let applied = statuses.find(|one| one.name == container).unwrap_or_default().resources;
        let mut conditions = status.conditions.into_iter().flatten();
        let pending = conditions.find(|condition| condition.type_ == "PodResizePending");

        let cpus = |text: Option<&String>| Some((quantity(text?)? * 1000.0).round() as u32);
        let memory = spec.resources.limits.get("memory").and_then(|text| quantity(text));
        ContainerLimits {
            memory_limit: memory.filter(|bytes| *bytes > 0.0).map(|bytes| Bytes::of(bytes as u64)),
            cpu_limit: cpus(spec.resources.limits.get("cpu")),
            cpu_request: cpus(spec.resources.requests.get("cpu")),
            applied_cpu_limit: cpus(applied.limits.get("cpu")),
            applied_cpu_request: cpus(applied.requests.get("cpu")),
            restarts_on_resize: spec.resize_policy.iter().any(|policy| {
                policy.resource_name == "cpu" && policy.restart_policy == "RestartContainer"
            }),
            is_guaranteed: status.qos_class == "Guaranteed",
            pending_reason: pending.and_then(|pending| pending.message.or(pending.reason)),
        }
    }

    /// The CPU request that goes with another limit. The pod must keep its QoS class, so in any class but Guaranteed,
    /// the request stays below the limit.
    pub fn request_under(&self, original: Option<u32>, limit: u32) -> Option<u32> {
        let highest = if self.is_guaranteed { limit } else { limit.saturating_sub(1) };
        Some(original?.min(highest))
    }
}

/// Reads a quantity such as `250m`, `1.5Gi` or `1e9`.
fn quantity(text: &str) -> Option<f64> {
    let mut suffixes = SUFFIXES.iter();
    let scaled = suffixes.find_map(|(suffix, factor)| Some((text.strip_suffix(suffix)?, *factor)));
    let (number, factor) = scaled.unwrap_or((text, 1.0));
    Some(number.parse::<f64>().ok()? * factor)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn limits_are_read_in_each_notation() {
        let resources =
            json!({"limits": {"cpu": "2", "memory": "1.5Gi"}, "requests": {"cpu": "250m"}});
        let pod = json!({"spec": {"containers": [{"name": "app", "resources": resources}]}});
        let limits = ContainerLimits::read(&serde_json::from_value(pod).unwrap(), "app");
        assert_eq!((limits.cpu_limit, limits.cpu_request), (Some(2000), Some(250)));
        assert_eq!(limits.memory_limit, Some(Bytes::mebibytes(1536)));
        assert_eq!(["1e9", "1G", "1000000k"].map(quantity), [Some(1e9); 3]);
    }

    #[test]
    fn lower_request_keeps_the_qos_class() {
        let burstable = ContainerLimits::default();
        let guaranteed = ContainerLimits { is_guaranteed: true, ..ContainerLimits::default() };
        assert_eq!(burstable.request_under(Some(50), 100), Some(50));
        assert_eq!(burstable.request_under(Some(100), 100), Some(99));
        assert_eq!(guaranteed.request_under(Some(500), 100), Some(100));
    }
}
