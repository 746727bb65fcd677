//! Which checks need the operations of clients. A drill on real traffic has none.

use crate::Spec;
use firedrill_record::history::WorkloadFacts;

impl Spec {
    /// Whether the check judges clients' operations, or what only clients can find out about the system.
    pub fn needs_clients(&self) -> bool {
        !matches!(self, Spec::Probe(_) | Spec::Alert(_) | Spec::Exec(_) | Spec::NodeDeaths(_))
    }

    /// Whether the check can judge a drill with this workload. The error says why not.
    pub fn judges(&self, workload: &WorkloadFacts) -> Result<(), String> {
        if self.needs_clients() && !workload.has_clients() {
            Err(self.without_clients())
        } else {
            self.fits(&workload.model)
        }
    }

    /// Explains why the check cannot judge a drill without a workload.
    pub fn without_clients(&self) -> String {
        let subject = match self {
            Spec::Redundancy(_) => "the state of members, which a client reports",
            _ => "the operations of clients",
        };
        format!("check `{}` judges {subject}, but the drill has no `workload`", self.name())
    }
}
