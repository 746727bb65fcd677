//! Judges a record: whether the drill itself is valid, whether each fault is proven, and the result of each check.

mod words;

use std::collections::BTreeMap;
use std::time::Instant;

use super::credibility::overload;
use super::load::Load;
use super::saturation::Saturation;
use super::spec::{self, Spec};
use super::{
    Budget, Case, CaseKind, Check, Code, Finding, Judgement, Verdict, credibility, guards,
    injection,
};
use crate::history::Record;

/// Judges a record with these checks. Each comes with the line of the scenario that requests it. Case names depend
/// only on the plan and the checks: a second `recovery` is named `recovery 2`.
pub fn judge(record: &Record, checks: &[(Spec, Option<u32>)]) -> Judgement {
    judge_within(record, checks, Budget::default())
}

/// Like [`judge`], with limits for checks that need a search.
pub fn judge_within(record: &Record, checks: &[(Spec, Option<u32>)], budget: Budget) -> Judgement {
    judge_allowed(record, checks, budget, &|_| None)
}

/// Like [`judge_within`], but skips the checks for which `refuse` returns a reason, such as programs of unknown
/// origin. Skipped checks are inconclusive.
pub fn judge_allowed(
    record: &Record,
    checks: &[(Spec, Option<u32>)],
    budget: Budget,
    refuse: &dyn Fn(&Spec) -> Option<String>,
) -> Judgement {
    let deaths_judged = checks.iter().any(|(spec, _)| matches!(spec, Spec::NodeDeaths(_)));
    let mut cases = vec![
        drill("steady state", credibility::steady(record)),
        drill("drill ran to its end", credibility::ended(record)),
        drill("nodes", credibility::nodes(record, deaths_judged)),
    ];
    if record.header.workload.has_clients() {
        cases.push(drill("enough work", credibility::work(record)));
    }
    cases.extend(guards::coverage(record).map(|finding| drill("guards", finding)));
    if record.faults.is_empty() {
        cases.push(drill("faults", Finding::new(Code::NotApplicable, words::BASELINE)));
    }
    cases.extend(record.faults.iter().flat_map(injection::cases));
    // A drill without faults passes if its other checks do.
    let skips_fault_checks =
        record.faults.is_empty() && checks.iter().any(|(spec, _)| !spec.needs_fault());
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for (spec, line) in checks {
        let name = match spec {
            Spec::Exec(spec::Exec { name: Some(name), .. }) => format!("exec {name}"),
            _ => spec.name().to_string(),
        };
        let times = seen.entry(name.clone()).or_default();
        *times += 1;
        let name = if *times > 1 { format!("{name} {times}") } else { name };
        if skips_fault_checks && spec.needs_fault() {
            let finding = Finding::new(Code::NotApplicable, words::NO_FAULT);
            cases.push(Case { name, kind: CaseKind::Check, line: *line, finding, seconds: 0.0 });
            continue;
        }
        cases.push(match refuse(spec) {
            Some(why) => {
                let finding = Finding::new(Code::CheckRefused, why);
                Case { name, kind: CaseKind::Check, line: *line, finding, seconds: 0.0 }
            }
            None => {
                let case = run(spec.build_within(budget).as_ref(), name, *line, record, spec);
                if spec.judges_service() { unless_misleading(case, record, spec) } else { case }
            }
        });
    }
    Judgement::of(cases)
}

/// Bad service says nothing about how the system handles faults if none was injected, if the machine was overloaded,
/// or if the check might not have failed with a faster runner.
fn unless_misleading(mut case: Case, record: &Record, spec: &Spec) -> Case {
    if case.finding.verdict != Verdict::Fail {
        return case;
    }
    let none = !record.faults.is_empty() && record.faults.iter().all(|f| f.injected.is_none());
    let is_overloaded = || Load::of(record).is_some_and(|load| overload(&load).is_some());
    let is_saturated = || {
        let best = Saturation::of(record).best_case(record);
        best.is_some_and(|best| spec.build().check(&best).verdict != Verdict::Fail)
    };
    let (code, why) = match none {
        true => (Code::FaultNotInjected, words::NONE_INJECTED),
        false if is_overloaded() => (Code::RunnerBusy, words::OVERLOADED),
        false if is_saturated() => (Code::RunnerBusy, words::SATURATED),
        false => return case,
    };
    case.finding.verdict = Verdict::Inconclusive;
    case.finding.code = code;
    case.finding.summary += why;
    case
}

fn drill(name: &str, finding: Finding) -> Case {
    Case { name: name.into(), kind: CaseKind::Drill, line: None, finding, seconds: 0.0 }
}

fn run(check: &dyn Check, name: String, line: Option<u32>, record: &Record, spec: &Spec) -> Case {
    let began = Instant::now();
    let finding = match spec.judges(&record.header.workload) {
        Ok(()) => check.check(record),
        Err(why) => Finding::new(Code::ModelUnsupported, why),
    };
    Case { name, kind: CaseKind::Check, line, finding, seconds: began.elapsed().as_secs_f64() }
}
