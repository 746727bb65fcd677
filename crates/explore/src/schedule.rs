//! The faults of a trial, and the matrix of single faults that they refer to.

use serde::{Deserialize, Serialize};

use firedrill_text::quantity::Span;

/// The single faults of a search.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Matrix {
    /// The kinds of faults.
    pub rows: Vec<String>,
    /// The selections of nodes.
    pub columns: Vec<String>,
    /// The faults to try.
    pub cells: Vec<Cell>,
    /// The others: row, column and reason.
    pub exclusions: Vec<(usize, usize, String)>,
}

/// One kind of fault on one selection of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    pub row: usize,
    pub column: usize,
    /// Cells of a lower rank are tried first.
    pub rank: u8,
    /// The fault as a scenario has it.
    pub inject: serde_json::Value,
    pub description: String,
}

/// The faults of a trial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub(crate) steps: Vec<Step>,
    /// The seed of its runs.
    pub seed: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Step {
    /// An index of [`Matrix::cells`].
    pub cell: usize,
    pub length: Span,
    /// Whether it starts during the step before it, and ends after that one. Otherwise it waits for the steady state.
    pub overlaps: bool,
}

impl Schedule {
    /// The runs of steps that overlap.
    pub(crate) fn phases(&self) -> impl Iterator<Item = &[Step]> {
        self.steps.chunk_by(|_, next| next.overlaps)
    }
}

impl Matrix {
    /// For example: `kill the leader for 10s, then pause n2 for 1s`.
    pub fn describe(&self, schedule: &Schedule) -> String {
        let step =
            |step: &Step| format!("{} for {}", self.cells[step.cell].description, step.length);
        let phase =
            |steps: &[Step]| steps.iter().map(step).collect::<Vec<_>>().join(", meanwhile ");
        let phases = schedule.phases().map(phase);
        phases.reduce(|a, b| format!("{a}, then {b}")).unwrap_or("no fault".into())
    }
}
