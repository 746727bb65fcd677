//! Collects anomalies of single reads, with a few examples of each.

use super::anomaly::{Anomalies, Anomaly};
use super::proof::{Evidence, Fact, Proof};

/// The maximum number of examples for each anomaly.
const EXAMPLES_MAX: usize = 8;

/// The anomalies found so far.
#[derive(Debug, Default)]
pub struct Facts {
    /// A few examples of each anomaly.
    pub examples: Vec<Evidence>,
    /// All anomalies found.
    pub anomalies: Anomalies,
}

impl Facts {
    /// Adds an anomaly of a key. Calls `fact` only if the example is kept.
    pub fn add(&mut self, anomaly: Anomaly, txns: &[u32], key: u32, fact: impl FnOnce() -> Fact) {
        if self.anomalies.has(anomaly)
            && self.examples.iter().filter(|f| f.anomaly == anomaly).count() >= EXAMPLES_MAX
        {
            return;
        }
        self.anomalies.add(anomaly);
        let proof = Proof::Fact { key, fact: fact() };
        self.examples.push(Evidence { anomaly, txns: txns.to_vec(), proof });
    }
}
