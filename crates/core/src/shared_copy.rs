//! A copy of a system that the drills of a suite use one after another.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The copy on which a drill runs. Its suite removes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedCopy {
    /// Its name, which has the form of a run's.
    pub name: String,
    /// A folder that exists as long as the copy, in which a drill leaves facts for the next ones.
    pub folder: PathBuf,
    /// The drills that have passed on it, in order.
    pub earlier: Vec<EarlierDrill>,
}

impl SharedCopy {
    /// Whether it runs already. Otherwise the drill starts it.
    pub fn is_started(&self) -> bool {
        !self.earlier.is_empty()
    }
}

/// A drill that has used a copy before another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierDrill {
    /// The name of its scenario.
    pub scenario: String,
    /// The scenario's file, as given on the command line.
    pub file: String,
    /// The seed of its plan.
    pub seed: u64,
}
