//! The sentences of `regression`.

use super::{Comparison, ENOUGH_RUNS, Outcome};
use crate::Code;
use crate::claims::figures::KeyFigures;
use crate::describe::count;
use firedrill_text::shell::shell_quote;

pub(super) const NOT_COMPARABLE: &str =
    "the drill is inconclusive, so its figures are not compared";

pub(super) const EARLIER_RULE: &str = "the baseline is of release 0.1.3 or earlier, so the \
     comparison uses the longest outage, and not the sum; write the baseline again";

pub(super) fn not_read(file: &str) -> String {
    format!("the run has no copy of the baseline {file}; name a scenario that has it: --scenario")
}

pub(super) fn mismatch(file: &str, [name, here, there]: [&str; 3]) -> String {
    let difference = match name {
        "scenario" => format!("the baseline has no run of scenario `{here}`"),
        _ => format!("this run has {name} `{here}`, but the baseline has `{there}`"),
    };
    format!(
        "{difference}; write a new one with \
         `firedrill baseline RUN... -o {}`",
        shell_quote(file)
    )
}

/// `all` is sorted, the worst first.
pub(super) fn summary(all: &[Comparison], run: &KeyFigures) -> String {
    let Some(first) = all.first() else {
        return "the baseline has neither a recovery time nor a latency".into();
    };
    if !first.evaluation().is_met() {
        return describe(first, run);
    }
    let figures = all.iter().filter_map(|Comparison { metric, outcome, .. }| {
        let Outcome::Measured { figure, limit, .. } = outcome else { return None };
        let value = metric.format(figure.value);
        let median = metric.format(metric.cost(limit.median));
        Some(format!("{} {value} (baseline {median})", run.label(*metric)))
    });
    format!("none beyond tolerance and noise: {}", figures.collect::<Vec<_>>().join(", "))
}

pub(super) fn describe(
    Comparison { metric, fault, tolerance, outcome }: &Comparison,
    run: &KeyFigures,
) -> String {
    let name = run.label(*metric);
    let label = fault.map_or(name.into(), |number| format!("fault {number}: {name}"));
    let Outcome::Measured { figure, limit, evaluation, unanswered } = outcome else {
        return match outcome {
            Outcome::NotInBaseline => format!("the baseline has no figure for {label}"),
            _ => format!("this run has no figure for {label}"),
        };
    };
    let value = metric.format(figure.value);
    let value = if figure.at_least { format!("not complete after {value}") } else { value };
    let format = |cost| metric.format(metric.cost(cost));
    let remedy = match evaluation.code() {
        Code::MayBeWorse if metric.cost(figure.value) <= limit.passes => {
            "; but this run measured it far more coarsely, so it may be worse: repeat the drill, \
             for example with `--retries 2`"
                .into()
        }
        Code::MayBeWorse if limit.runs < ENOUGH_RUNS => format!(
            "; it may be worse, but so few runs hide the noise: use {ENOUGH_RUNS} or more for \
             the baseline"
        ),
        Code::MayBeWorse if limit.worst > limit.passes => format!(
            "; it may be worse, but the baseline has an outlier of {}: repeat the drill, or \
             write the baseline without that run",
            format(limit.worst)
        ),
        Code::MayBeWorse => {
            "; it may be worse, or noise: repeat the drill, for example with `--retries 2`".into()
        }
        Code::TooUncertain => format!(
            "; but {:.1}% of the operations timed out or found no worker, far more than in the \
             baseline: raise the workload's `timeout` to measure them",
            unanswered.unwrap_or_default()
        ),
        Code::BaselineUnusable => {
            "; this load was longer, which dilutes an outage: write a new baseline".into()
        }
        Code::EndedByHeal => {
            "; but this outage lasted until firedrill healed the fault, so it may be far worse: \
             let the fault last longer, and write a new baseline"
                .into()
        }
        Code::TooShort => "; the drill ended too early to tell: raise `recover`".into(),
        _ => String::new(),
    };
    format!(
        "{label} {value}, limit {} with {tolerance} and noise; baseline {} ({}){remedy}",
        format(limit.passes),
        format(limit.median),
        count(limit.runs, "run")
    )
}
