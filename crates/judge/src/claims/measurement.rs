//! What a check returns. It has no verdict: only `doubts` makes a finding of it.

use std::collections::BTreeMap;

use crate::claims::claim::Evaluation;
use crate::{Check, Code, Finding, Names, describe};
use firedrill_consistency::explanation::Explanation;
use firedrill_record::history::{FaultSpan, Operation, Record};

/// The evaluation of a requirement, with the other fields of a [`Finding`].
#[derive(Debug, Clone, PartialEq)]
#[must_use]
pub struct Measurement {
    pub evaluation: Evaluation,
    pub object: Option<String>,
    pub operations: Vec<u64>,
    pub fault: Option<u32>,
    pub summary: String,
    pub evidence: Vec<String>,
    pub figures: BTreeMap<String, f64>,
    pub explanations: Vec<Explanation>,
}

impl Measurement {
    /// `evaluation`: the result of a claim, or the code of a violation or of a doubt.
    pub fn new(evaluation: impl Into<Evaluation>, summary: impl Into<String>) -> Measurement {
        Measurement::from_parts(evaluation.into(), Finding::new(Code::Other, summary))
    }

    /// Runs a check of data or a user's program, which decide by their own rules.
    pub fn by(check: &dyn Check, record: &Record, names: &Names) -> Measurement {
        let (evaluation, finding) = Evaluation::by(check, record, names);
        Measurement::from_parts(evaluation, finding)
    }

    fn from_parts(evaluation: Evaluation, finding: Finding) -> Measurement {
        let Finding { object, operations, fault, summary, evidence, figures, explanations, .. } =
            finding;
        Measurement {
            evaluation,
            object,
            operations,
            fault,
            summary,
            evidence,
            figures,
            explanations,
        }
    }

    /// Gives it the verdict of its evaluation. Apply the shared doubts first.
    pub fn into_finding(self) -> Finding {
        let Measurement {
            evaluation,
            object,
            operations,
            fault,
            summary,
            evidence,
            figures,
            explanations,
        } = self;
        let verdict = evaluation.rank();
        let code = evaluation.code();
        Finding {
            verdict,
            code,
            object,
            operations,
            fault,
            summary,
            evidence,
            figures,
            explanations,
        }
    }

    pub fn about(self, object: impl Into<String>) -> Measurement {
        Measurement { object: Some(object.into()), ..self }
    }

    pub fn during(self, fault: Option<&FaultSpan>) -> Measurement {
        Measurement { fault: fault.map(|fault| fault.id), ..self }
    }

    /// Names the fault that no operation has met, if the missing witness decides the result.
    pub fn without_witness(mut self, fault: Option<&FaultSpan>) -> Measurement {
        if self.evaluation != Code::NoWitness {
            return self;
        }
        let Some(fault) = fault else { return self };
        self.summary += &describe::without_witness(fault);
        self.during(Some(fault))
    }

    /// Appends operations, and their descriptions to the evidence.
    pub fn with_operations<'a>(
        mut self,
        record: &'a Record,
        operations: impl IntoIterator<Item = &'a Operation>,
    ) -> Measurement {
        let operations: Vec<_> = operations.into_iter().collect();
        self.operations.extend(operations.iter().map(|operation| operation.id));
        self.operations.sort_unstable();
        self.operations.dedup();
        self.with_evidence(describe::operations(record, operations))
    }

    pub fn with_evidence(mut self, lines: impl IntoIterator<Item = String>) -> Measurement {
        self.evidence.extend(lines);
        self
    }

    pub fn with_figure(mut self, name: impl Into<String>, value: f64) -> Measurement {
        self.figures.insert(name.into(), value);
        self
    }
}
