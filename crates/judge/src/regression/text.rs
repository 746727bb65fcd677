//! The sentences of `regression`.

use super::{Comparison, Noise, Outcome};
use crate::Code;
use crate::claims::figures::KeyFigures;
use crate::describe::count;
use firedrill_record::shell::shell_quote;

pub(super) const NOT_COMPARABLE: &str =
    "the drill is inconclusive, so its figures are not compared";

pub(super) const EARLIER_RULE: &str = "the baseline is of release 0.1.3 or earlier, so the \
     comparison uses the longest outage, and not the sum; write the baseline again";

pub(super) fn not_read(file: &str) -> String {
    format!("the run has no copy of the baseline {file}; name a scenario that has it: --scenario")
}

pub(super) fn mismatch(file: &str, [name, here, there]: [&str; 3]) -> String {
    format!(
        "this run has {name} `{here}`, but the baseline has `{there}`; write a new one with \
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
        let Outcome::Measured { figure, median, .. } = outcome else { return None };
        let value = metric.format(figure.value);
        let median = metric.format(*median);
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
    let Outcome::Measured { figure, median, runs, limit, evaluation, noise } = outcome else {
        return match outcome {
            Outcome::NotInBaseline => format!("the baseline has no figure for {label}"),
            _ => format!("this run has no figure for {label}"),
        };
    };
    let value = metric.format(figure.value);
    let value = if figure.at_least { format!("not complete after {value}") } else { value };
    let limit = match limit {
        Some(limit) => {
            format!("limit {} with {tolerance}, noise and resolution", metric.format(*limit))
        }
        None => format!("tolerance {tolerance}"),
    };
    let code = evaluation.code();
    let remedy = match code {
        Code::TooUncertain if *runs < 5 => {
            "; it may be worse, but noise hides that: use five or more runs for the baseline"
        }
        Code::TooUncertain => {
            "; it may be worse, but noise and resolution hide that: repeat the drill, with a \
             higher rate or on a machine with less other load"
        }
        Code::BaselineUnusable => {
            "; this load was longer, which dilutes an outage: write a new baseline"
        }
        Code::EndedByHeal => {
            "; but this outage lasted until firedrill healed the fault, so it may be far worse: \
             let the fault last longer, and write a new baseline"
        }
        Code::TooShort => "; the drill ended too early to tell: raise `recover`",
        _ => "",
    };
    let remedy = match (code, noise) {
        (Code::TooUncertain, Noise::Outlier(value)) => format!(
            "; it is worse than all runs but an outlier of {}: write the baseline without that run",
            metric.format(*value)
        ),
        (Code::TooUncertain, Noise::Excessive(deviation)) => format!(
            "; half of these runs are {} or more from their median, which would hide a regression: \
             write a new baseline on a machine with less other load",
            metric.format(*deviation)
        ),
        (Code::TooUncertain, Noise::Unanswered(percent)) => format!(
            "; but {percent:.1}% of the operations timed out or found no worker, far more than in \
             the baseline: raise the workload's `timeout` to measure them"
        ),
        _ => remedy.into(),
    };
    let median = metric.format(*median);
    let runs = count(*runs, "run");
    format!("{label} {value}, {limit}; baseline {median} ({runs}){remedy}")
}
