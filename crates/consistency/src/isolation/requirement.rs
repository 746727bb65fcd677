//! What a check requires of a history of transactions.

use super::levels::Level;
use super::{Options, Workload};
use crate::Budget;

/// The requirement for a history.
#[derive(Debug, Clone)]
pub enum IsolationRequirement {
    /// These models hold, and these anomalies are absent, for lists or registers.
    Models(Workload, Options),
    /// This isolation level holds for registers, within the budget.
    Level(Level, Budget),
    /// Of two readers of the same keys, one sees everything that the other sees.
    NoLongFork,
}
