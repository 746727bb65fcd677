//! Limits the number of nodes that died of another cause than firedrill. Without this check, any such death makes the
//! drill inconclusive (`validity`).

use crate::claims::claim::Claim;
use crate::drill::validity::{deaths, text};
use crate::{Code, Measurement, spec};
use firedrill_record::history::Record;

/// Compares the number of node deaths with the limit.
#[derive(Debug)]
pub struct NodeDeaths(pub spec::NodeDeaths);

impl NodeDeaths {
    /// Measures a record.
    pub fn measure(&self, record: &Record) -> Measurement {
        let deaths = deaths(record);
        let n = deaths.len();
        let max = self.0.max;
        let evaluation = Claim::exact(n as u64, max).judge(Code::TooManyNodeDeaths);
        let lines = deaths.iter().map(|(event, cause)| text::death(record, event, cause));
        let node = deaths.first().map(|(event, _)| event.node.to_string());
        let measured = Measurement {
            object: node,
            ..Measurement::new(evaluation, text::deaths_allowed(n, max))
        };
        measured.with_evidence(lines).with_figure("node_deaths", n as f64)
    }
}
