//! The results of checks, and how they combine into a verdict.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::explanation::Explanation;
use super::names::NamedRecord;
use super::{Code, Verdict, describe};
use firedrill_record::history::{FaultSpan, Operation};

/// Begins each line of evidence that a node, a test or a command has printed. Notifications leave these lines out.
pub const OUTPUT_MARK: &str = "| ";

/// Marks a line of such output.
pub fn quote_output(line: impl AsRef<str>) -> String {
    format!("{OUTPUT_MARK}{}", line.as_ref())
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// The verdict.
    pub verdict: Verdict,
    /// The kind of the finding.
    #[serde(default)]
    pub code: Code,
    /// The object that the finding is about: `k5`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The operations that the finding is about: [`Operation::id`], or the index in a history without a record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<u64>,
    /// The fault that the finding is about: [`FaultSpan::id`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<u32>,
    /// One line with the measured value first, then the limit: `outage 41.2 s, allowed 30 s`.
    pub summary: String,
    /// The evidence, one item per line: the key, the operations, the time and the fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<String>,
    /// Figures for programs. Each name ends with its unit (`recovery_ms`).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub figures: BTreeMap<String, f64>,
    /// Explanations that can be drawn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub explanations: Vec<Explanation>,
}

impl Finding {
    /// Creates a finding of this kind, with the verdict that the kind has.
    pub fn new(code: Code, summary: impl Into<String>) -> Finding {
        Finding {
            verdict: code.verdict(),
            code,
            object: None,
            operations: vec![],
            fault: None,
            summary: summary.into(),
            evidence: vec![],
            figures: BTreeMap::new(),
            explanations: vec![],
        }
    }
    /// Creates a finding for a requirement that was met.
    pub fn pass(summary: impl Into<String>) -> Finding {
        Finding::new(Code::Ok, summary)
    }
    /// Creates a finding for a violated requirement, with the code [`Code::Other`].
    pub fn fail(summary: impl Into<String>) -> Finding {
        Finding { verdict: Verdict::Fail, ..Finding::new(Code::Other, summary) }
    }
    /// Creates a finding without a verdict, with the code [`Code::Other`].
    pub fn inconclusive(summary: impl Into<String>) -> Finding {
        Finding::new(Code::Other, summary)
    }
    /// Sets the object.
    #[must_use]
    pub fn about(mut self, object: impl Into<String>) -> Finding {
        self.object = Some(object.into());
        self
    }
    /// Sets the fault, if there is one.
    #[must_use]
    #[doc(hidden)]
    pub fn during(mut self, fault: Option<&FaultSpan>) -> Finding {
        self.fault = fault.map(|fault| fault.id);
        self
    }
    /// Names the fault that no operation has met, if the code of the finding is `NoWitness`.
    #[must_use]
    #[doc(hidden)]
    pub fn without_witness(mut self, fault: Option<&FaultSpan>) -> Finding {
        if self.code != Code::NoWitness {
            return self;
        }
        let Some(fault) = fault else { return self };
        self.summary += &describe::without_witness(fault);
        self.during(Some(fault))
    }
    /// Appends operations, and their descriptions to the evidence.
    #[must_use]
    #[doc(hidden)]
    pub fn with_operations<'a>(
        mut self,
        record: impl Into<NamedRecord<'a>>,
        operations: impl IntoIterator<Item = &'a Operation>,
    ) -> Finding {
        let operations: Vec<_> = operations.into_iter().collect();
        self.add_operations(operations.iter().copied());
        self.with_evidence(describe::operations(record, operations))
    }
    /// Appends operations without a description. Each operation is listed once.
    #[doc(hidden)]
    pub fn add_operations<'a>(&mut self, operations: impl IntoIterator<Item = &'a Operation>) {
        self.operations.extend(operations.into_iter().map(|o| o.id));
        self.operations.sort_unstable();
        self.operations.dedup();
    }
    /// Appends lines of evidence.
    #[must_use]
    pub fn with_evidence(mut self, lines: impl IntoIterator<Item = String>) -> Finding {
        self.evidence.extend(lines);
        self
    }
    /// Appends lines that a node, a test or a command has printed.
    #[must_use]
    pub fn with_output(self, lines: impl IntoIterator<Item = impl AsRef<str>>) -> Finding {
        self.with_evidence(lines.into_iter().map(quote_output))
    }
    /// Appends explanations.
    #[must_use]
    pub fn with_explanations(mut self, all: impl IntoIterator<Item = Explanation>) -> Finding {
        self.explanations.extend(all);
        self
    }
    /// Adds a figure.
    #[must_use]
    pub fn with_figure(mut self, name: impl Into<String>, value: f64) -> Finding {
        self.figures.insert(name.into(), value);
        self
    }
}

/// The subject of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CaseKind {
    /// Whether the drill itself is valid: steady state, enough work, no unexpected node death.
    Drill,
    /// Whether a fault's injection was proven.
    Injection,
    /// Whether a fault's heal was proven.
    Heal,
    /// A check of the scenario.
    Check,
}

/// A finding and its subject.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Case {
    /// Unique in a judgement, and the same for all seeds and runs of a scenario: `recovery`, `fault 1 kill:
    /// injected`.
    pub name: String,
    /// The subject.
    pub kind: CaseKind,
    /// The line of the scenario that requests it, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// The result.
    pub finding: Finding,
    /// The duration in seconds: of the check, or of the fault's injection or heal.
    pub seconds: f64,
}

/// The result of a drill: all cases and the overall verdict.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Judgement {
    /// The worst verdict of all cases; inconclusive if there is none.
    pub verdict: Verdict,
    /// The cases in report order: drill, faults, checks.
    pub cases: Vec<Case>,
}

impl Judgement {
    /// Combines cases into a judgement.
    pub fn of(cases: Vec<Case>) -> Judgement {
        // Proven faults alone say nothing about the system, so without a check the verdict is at best inconclusive.
        let checked = cases.iter().any(|c| c.kind == CaseKind::Check);
        let worst = Verdict::worst(cases.iter().map(|c| c.finding.verdict));
        let verdict = if checked { worst } else { worst.max(Verdict::Inconclusive) };
        Judgement { verdict, cases }
    }
}
