//! Explains why a history is wrong: as data, as a sentence, and as SVG and HTML. This module does no I/O.

pub mod cycle;
pub mod html;
mod partial;
pub mod svg;
pub mod timeline;
mod units;

#[cfg(test)]
mod oracle;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
pub(super) use units::{instant, span};

use super::objects::Object;

/// An explanation of why a history is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Explanation {
    /// Operations that have no valid order.
    Timeline(timeline::Timeline),
    /// A cycle of transactions, each of which must come before the next.
    Cycle(cycle::Cycle),
}

impl Explanation {
    /// Returns a one-sentence summary.
    pub fn sentence(&self) -> &str {
        match self {
            Explanation::Timeline(data) => &data.sentence,
            Explanation::Cycle(data) => &data.sentence,
        }
    }

    /// Renders a standalone SVG image.
    pub fn svg(&self) -> String {
        match self {
            Explanation::Timeline(data) => svg::timeline(data),
            Explanation::Cycle(data) => svg::cycle(data),
        }
    }
}

/// The maximum number of operations in a drawing; more would be unreadable.
const DRAWN_MAX: usize = 120;

/// Explains operations that have no valid order. Returns `None` if there are too many to draw.
pub(super) fn drawn<O: Object>(
    object: &O,
    calls: &[O::Call],
    operations: Vec<timeline::Operation>,
    faults: Vec<timeline::Fault>,
) -> Option<Explanation> {
    (operations.len() <= DRAWN_MAX).then(|| {
        let limits = Limits { steps: 500_000, bytes: 64 << 20 };
        Explanation::Timeline(timeline::timeline(object, calls, operations, faults, limits))
    })
}

/// Limits of a search.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum number of steps; each step applies a call to a state.
    pub steps: u64,
    /// The approximate memory limit for visited configurations, in bytes.
    pub bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { steps: 2_000_000, bytes: 256 << 20 }
    }
}
