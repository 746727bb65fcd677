//! Identifies the machine, boot and PID namespace of a run. The PID in a journal is valid only there, and commands
//! from a run's files run without confirmation only on the same machine.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The machine, its boot and the PID namespace of a process. Journals of older releases have no origin; they get the
/// default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// A hash of the machine ID. If there is none, as in many containers, a hash of the boot ID.
    machine: Option<String>,
    /// The boot ID. After a reboot, all processes of the run are gone.
    boot: Option<String>,
    /// The inode number of the PID namespace.
    pid_namespace: Option<u64>,
}

impl Origin {
    /// The origin of this process.
    pub fn here() -> Origin {
        let read = |path: &str| {
            let text = fs::read_to_string(path).unwrap_or_default();
            Some(text.trim().to_string()).filter(|text| !text.is_empty())
        };
        let boot = read("/proc/sys/kernel/random/boot_id");
        let id = read("/etc/machine-id").or_else(|| boot.clone());
        let pid_namespace = fs::metadata("/proc/self/ns/pid").ok().map(|found| found.ino());
        Origin { machine: id.map(|id| digest(&id)), boot, pid_namespace }
    }

    /// Whether this process is on the same machine. `None`: unknown, because an older release wrote the journal.
    pub fn is_this_machine(&self) -> Option<bool> {
        let machine = self.machine.as_ref()?;
        Some(Some(machine) == Origin::here().machine.as_ref())
    }

    /// Whether this process is on the same machine, without a reboot in between. `None`: unknown.
    pub fn is_this_boot(&self) -> Option<bool> {
        let boot = self.boot.as_ref()?;
        Some(Some(boot) == Origin::here().boot.as_ref())
    }

    /// Whether a PID of the run refers to the same process here. `None`: unknown.
    pub fn shares_processes(&self) -> Option<bool> {
        let here = Origin::here();
        Some(self.is_this_boot()? && self.pid_namespace? == here.pid_namespace?)
    }
}

/// Hashes an ID, because the machine ID is confidential (machine-id(5)).
fn digest(id: &str) -> String {
    let digest = Sha256::digest(format!("firedrill {id}").as_bytes());
    digest.iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

/// Whether this process's effective user owns a file or folder.
pub fn is_owned_by_user(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.uid() == rustix::process::geteuid().as_raw())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_origin_round_trips() {
        let here: Origin =
            serde_json::from_str(&serde_json::to_string(&Origin::here()).unwrap()).unwrap();
        assert_eq!(here.is_this_machine(), Some(true));
        assert_eq!(here.shares_processes(), Some(true));
    }

    #[test]
    fn different_origins_are_recognised() {
        let other = Origin { machine: Some("aa".into()), ..Origin::here() };
        assert_eq!(other.is_this_machine(), Some(false));
        let rebooted = Origin { boot: Some("aa".into()), ..Origin::here() };
        assert_eq!(
            (rebooted.is_this_machine(), rebooted.shares_processes()),
            (Some(true), Some(false))
        );
        let container = Origin { pid_namespace: Some(1), ..Origin::here() };
        assert_eq!(
            (container.is_this_boot(), container.shares_processes()),
            (Some(true), Some(false))
        );
        assert_eq!(Origin::default().is_this_machine(), None);
    }
}
