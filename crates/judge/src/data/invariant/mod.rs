//! A rule of the team, which its own command tests. The drill runs the command, and this check reads the result.

mod text;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::claims::claim::Claim;
use crate::claims::requirement::Drill;
use crate::{Code, Measurement};
use firedrill_record::history::invariant::InvariantOutcome;
use firedrill_text::quantity::Span;

/// The parameters of `invariant`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct InvariantCheck {
    /// Its name in the report. Default: that of the program.
    pub name: Option<String>,
    /// The program with its arguments, and with the placeholders of `initialize`. It exits with 0 if the rule holds.
    pub run: Vec<String>,
    /// Run it in the container of each of these nodes, such as `db/leader`. Default, and for local nodes: on this
    /// machine.
    #[serde(rename = "in")]
    nodes: Option<serde_json::Value>,
    /// How long it is repeated until it succeeds. Default: 90s.
    #[serde(default = "within_default")]
    pub within: Span,
    /// The time limit of one attempt. Default: 5m.
    #[serde(default = "timeout_default")]
    pub timeout: Span,
}

/// As long as `lost-writes` waits for a queue.
fn within_default() -> Span {
    Span::secs(90)
}

fn timeout_default() -> Span {
    Span::secs(300)
}

impl InvariantCheck {
    /// Its `name`, or the default. That has no arguments, which may be secret.
    pub fn label(&self) -> &str {
        let program = || self.run.first()?.rsplit('/').next();
        self.name.as_deref().or_else(program).unwrap_or_default()
    }

    pub(crate) fn measure(&self, Drill { run, .. }: Drill) -> Measurement {
        let Some(result) = run.invariants.iter().find(|result| result.name == self.label()) else {
            return Measurement::new(Code::NotReadAtEnd, text::NOT_RUN);
        };
        let judge = |violations| Claim::violations(violations).judge(Code::InvariantViolated);
        let measured = match &result.outcome {
            InvariantOutcome::Violated { code, output } => {
                Measurement::new(judge(1), text::violated(result, *code))
                    .with_evidence(text::output(output))
            }
            InvariantOutcome::NotRun(why) => {
                Measurement::new(Code::CheckProgramFailed, text::cannot_run(why))
            }
            _ => Measurement::new(judge(0), text::holds(result)),
        };
        measured.with_figure("attempts", result.attempts.into())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::Finding;
    use firedrill_record::history::invariant::InvariantResult;
    use firedrill_testkit::records::ms;

    pub(crate) fn all() -> Vec<Finding> {
        let check: InvariantCheck = serde_json::from_str(r#"{"run": ["./compare"]}"#).unwrap();
        let violated = InvariantOutcome::Violated { code: 1, output: "2 charges".into() };
        let outcomes =
            [InvariantOutcome::Holds, violated, InvariantOutcome::NotRun("no such program".into())];
        let judge = |outcome| {
            let mut run = firedrill_testkit::records::record("requests");
            run.invariants.push(InvariantResult::new(
                "compare".into(),
                [ms(0.0), ms(2e3)],
                3,
                outcome,
            ));
            check.measure(Drill::of(&run, &crate::Analysis::new(&run))).into_finding()
        };
        outcomes.map(judge).into()
    }

    #[test]
    fn only_an_exit_code_is_a_violation() {
        let codes: Vec<_> = all().iter().map(|finding| finding.code).collect();
        assert_eq!(codes, [Code::Ok, Code::InvariantViolated, Code::CheckProgramFailed]);
        assert_eq!(all()[1].evidence, ["| 2 charges"]);
    }
}
