//! Judges a record: whether the drill itself is valid, whether each fault is proven, and the result of each check.

mod text;

use std::collections::BTreeMap;
use std::time::Instant;

use super::client_delay::ClientDelays;
use super::key_figures::KeyFigures;
use super::load::Load;
use super::protection::restores;
use super::run_check::RunCheck;
use super::saturation::Saturation;
use super::scaling::Demand;
use super::scope::{Scope, ScopedCheck};
use super::spec::Spec;
use super::validity::overload;
use super::{
    Budget, Case, CaseKind, Check, Code, Finding, Judgement, Verdict, actions, guards, injection,
    validity,
};
use firedrill_record::history::run::Run;
use firedrill_record::history::{RateCurve, Record};

/// Like [`judge_all`], for a record without its run.
pub fn judge_record(
    record: &Record,
    checks: &[(Spec, Option<u32>)],
    budget: Budget,
    refuse: &dyn Fn(&Spec) -> Option<String>,
) -> Judgement {
    let unscoped = |(spec, line): &(Spec, _)| ScopedCheck::new(spec.clone(), Scope::All, *line);
    let checks: Vec<_> = checks.iter().map(unscoped).map(RunCheck::Record).collect();
    judge_parts(record, None, &checks, budget, refuse)
}

/// Judges a run. Case names depend only on the plan and the checks: a second `recovery` is named `recovery 2`. A check
/// for which `refuse` returns a reason, such as a program of unknown origin, does not run and is inconclusive.
pub fn judge_all(
    run: &Run,
    checks: &[RunCheck],
    budget: Budget,
    refuse: &dyn Fn(&Spec) -> Option<String>,
) -> Judgement {
    judge_parts(&run.record, Some(run), checks, budget, refuse)
}

/// `run` is the run of the record. Without it, all checks must be checks of the whole record.
fn judge_parts(
    record: &Record,
    run: Option<&Run>,
    checks: &[RunCheck],
    budget: Budget,
    refuse: &dyn Fn(&Spec) -> Option<String>,
) -> Judgement {
    let mut specs = checks.iter().filter_map(RunCheck::as_record).map(|check| &check.spec);
    let has_deaths_check = specs.any(|spec| matches!(spec, Spec::NodeDeaths(_)));
    let mut cases = vec![
        drill_case("steady state", validity::steady(record)),
        drill_case("drill ran to its end", validity::completion(record)),
        drill_case("nodes", validity::nodes(record, has_deaths_check)),
    ];
    if record.header.workload.has_clients() {
        cases.push(drill_case("enough work", validity::work(record)));
    }
    cases.extend(guards::coverage(record).map(|finding| drill_case("guards", finding)));
    if record.faults.is_empty() {
        cases.push(drill_case("faults", Finding::new(Code::NotApplicable, text::BASELINE)));
    }
    cases.extend(record.faults.iter().flat_map(injection::cases));
    cases.extend(run.into_iter().flat_map(restores::cases));
    let reduced = run.and_then(|run| restores::without_expected_losses(run, checks));
    // A drill without faults passes if its other checks do.
    let skips_fault_checks = record.faults.is_empty() && checks.iter().any(|c| !c.needs_fault());
    let has_peak =
        Demand::find(RateCurve::from_samples(&record.samples).as_ref(), [].iter()).is_some();
    let mut name_counts: BTreeMap<String, usize> = BTreeMap::new();
    for check in checks {
        let (name, line) = check.name_and_line();
        let count = name_counts.entry(name.clone()).or_default();
        *count += 1;
        let name = if *count > 1 { format!("{name} {count}") } else { name };
        let started_at = Instant::now();
        let finding = match check {
            _ if skips_fault_checks && check.needs_fault() && has_peak => {
                Finding::new(Code::NoFault, text::ONLY_STAGES)
            }
            _ if skips_fault_checks && check.needs_fault() => {
                Finding::new(Code::NotApplicable, text::NO_FAULT)
            }
            RunCheck::Record(check) => match refuse(&check.spec) {
                Some(reason) => Finding::new(Code::CheckRefused, reason),
                None => match (&reduced, run) {
                    (Some((run, remark)), _) if restores::misreads_losses(&check.spec) => {
                        check_record(&run.record, Some(run), check, budget)
                            .with_evidence([remark.clone()])
                    }
                    (_, Some(whole)) => restores::with_restores(
                        whole,
                        &check.spec,
                        check_record(record, run, check, budget),
                    ),
                    (_, None) => check_record(record, run, check, budget),
                },
            },
            RunCheck::Messages(check, _) => match run {
                Some(run) => check.check(run),
                None => continue,
            },
            RunCheck::Protection(check, _) => match run {
                Some(run) => check.check(run),
                None => continue,
            },
            RunCheck::Scaling(check, _) => match run {
                Some(run) => check.check(run),
                None => continue,
            },
            RunCheck::Regression(..) => Finding::new(Code::Undecided, String::new()),
        };
        let finding = match run.zip(check.as_record()) {
            Some((run, check)) => actions::review(run, &check.spec, finding, |run| {
                check_record(&run.record, Some(run), check, budget)
            }),
            None => finding,
        };
        let seconds = started_at.elapsed().as_secs_f64();
        cases.push(Case { name, kind: CaseKind::Check, line, finding, seconds });
    }
    run.iter().for_each(|run| actions::apply(run, &mut cases));
    judge_regressions(record, checks, &mut cases);
    Judgement::of(cases)
}

/// Replaces the findings of `regression`, which needs those of the other checks.
fn judge_regressions(record: &Record, checks: &[RunCheck], cases: &mut [Case]) {
    if !checks.iter().any(|check| matches!(check, RunCheck::Regression(..))) {
        return;
    }
    let figures = KeyFigures::measure(record, checks, cases);
    let of_checks = cases.iter_mut().filter(|case| case.kind == CaseKind::Check);
    for (check, case) in checks.iter().zip(of_checks) {
        if let RunCheck::Regression(check, _) = check {
            case.finding = check.check(&figures);
        }
    }
}

fn check_record(
    record: &Record,
    run: Option<&Run>,
    check: &ScopedCheck,
    budget: Budget,
) -> Finding {
    let ScopedCheck { spec, scope, .. } = check;
    let part = match run.map_or(Ok(None), |run| scope.select(run)) {
        Ok(part) => part,
        Err(group) => return Finding::inconclusive(text::unknown_group(group)),
    };
    let (part, check) = (part.as_ref().unwrap_or(record), check.build(record, budget));
    match spec.judges(&part.header.workload) {
        Err(reason) => Finding::new(Code::ModelUnsupported, reason),
        Ok(()) if spec.judges_service() => {
            downgrade_if_misleading(check.check(part), record, part, check.as_ref())
        }
        Ok(()) => check.check(part),
    }
}

/// Bad service says nothing about how the system handles faults if none was injected, if the machine was overloaded,
/// or if the check might not have failed with a faster runner. `part`: what the check has judged.
fn downgrade_if_misleading(
    mut finding: Finding,
    record: &Record,
    part: &Record,
    check: &dyn Check,
) -> Finding {
    if finding.verdict != Verdict::Fail {
        return finding;
    }
    let none_injected =
        !record.faults.is_empty() && record.faults.iter().all(|f| f.injected.is_none());
    let is_overloaded = || Load::from_record(record).is_some_and(|load| overload(&load).is_some());
    let is_saturated = || {
        let best = Saturation::from_record(record).best_case(part);
        best.is_some_and(|best| check.check(&best).verdict != Verdict::Fail)
    };
    let is_client_slow = || {
        let best = ClientDelays::from_record(record).best_case(part);
        let best =
            best.map(|best| Saturation::from_record(record).best_case(&best).unwrap_or(best));
        best.is_some_and(|best| check.check(&best).verdict != Verdict::Fail)
    };
    let (code, reason) = match none_injected {
        true => (Code::FaultNotInjected, text::NONE_INJECTED),
        false if is_overloaded() => (Code::RunnerBusy, text::OVERLOADED),
        false if is_saturated() => (Code::RunnerBusy, text::SATURATED),
        false if is_client_slow() => (Code::RunnerBusy, text::CLIENT_SLOW),
        false => return finding,
    };
    finding.verdict = Verdict::Inconclusive;
    finding.code = code;
    finding.summary += reason;
    finding
}

fn drill_case(name: &str, finding: Finding) -> Case {
    Case { name: name.into(), kind: CaseKind::Drill, line: None, finding, seconds: 0.0 }
}
