//! The commented scenarios that `firedrill new` writes. Each runs without changes.

use super::TargetKind;

/// The place of the system's file name in a starter.
const SYSTEM: &str = "SYSTEM_FILE";

/// A scenario to start from.
#[derive(Debug, Clone, Copy)]
pub struct Starter {
    scenario: &'static str,
    /// The file that describes the system that the scenario drills.
    pub system: Option<System>,
}

/// The system of a starter: a Compose file or Kubernetes manifests.
#[derive(Debug, Clone, Copy)]
pub struct System {
    /// The end of its file name, after the name of the scenario.
    pub suffix: &'static str,
    /// Its text.
    pub text: &'static str,
}

impl Starter {
    /// The text of the scenario. `system` is the name of the system's file.
    pub fn scenario(&self, system: &str) -> String {
        self.scenario.replace(SYSTEM, system)
    }
}

/// Returns the starter for a target.
pub fn starter(target: TargetKind) -> Starter {
    let system = |suffix, text| Some(System { suffix, text });
    match target {
        TargetKind::Local => Starter { scenario: template(), system: None },
        TargetKind::Docker => Starter {
            scenario: include_str!("starter-docker.yaml"),
            system: system("-compose.yaml", include_str!("starter-compose.yaml")),
        },
        TargetKind::Kubernetes => Starter {
            scenario: include_str!("starter-kubernetes.yaml"),
            system: system(
                "-pods.yaml",
                include_str!("../../../scenarios/kubernetes/manifests/web.yaml"),
            ),
        },
    }
}

/// A scenario that runs without changes, using the embedded store.
pub fn template() -> &'static str {
    include_str!("starter.yaml")
}
