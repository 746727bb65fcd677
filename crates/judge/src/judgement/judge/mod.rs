//! Judges a record: whether the drill itself is valid, whether each fault is proven, and the result of each check.

mod text;

use std::collections::BTreeMap;
use std::time::Instant;

use super::{defaults, gentle_kills, regions, starved};
use crate::claims::requirement::{Drill, Requirement, Subject};
use crate::data::protection::restores;
use crate::drill::actions;
use crate::drill::doubts::decide;
use crate::drill::{crashes, test_programs, validity};
use crate::faults::deploys;
use crate::faults::disks;
use crate::faults::pods;
use crate::faults::runbooks;
use crate::faults::scaling::Demand;
use crate::judgement::injection;
use crate::judgement::key_figures::{KeyFigures, recovery_rule};
use crate::judgement::recoveries::analyzed_recoveries;
use crate::monitoring::guards;
use crate::service_levels::timeouts::explain_timeouts;
use crate::{
    Analysis, Budget, Case, CaseKind, Code, Finding, Judgement, RunCheck, Spec, Verdict, traffic,
};
use firedrill_record::history::Record;

/// Judges a drill. Case names depend only on the plan and the checks: a second `recovery` is named `recovery 2`.
/// `budget` limits the checks that need a search.
pub fn judge(record: &Record, checks: &[RunCheck], budget: Budget) -> Judgement {
    regions::analyze(record, |analysis| judge_analyzed(analysis, checks, budget, &[]))
}

/// Like [`judge`], with the result of [`analyze`](crate::analyze). `earlier` has the cases of the same checks for
/// the same operations, if the run was judged before its end. Checks that judge only operations keep their results.
pub fn judge_analyzed(
    analysis: &Analysis,
    checks: &[RunCheck],
    budget: Budget,
    earlier: &[Case],
) -> Judgement {
    let record = analysis.record;
    let has_data_loss_check = checks.iter().any(|check| matches!(check.spec, Spec::DataLoss(_)));
    let drill = Drill { has_data_loss_check, budget, ..Drill::of(record, analysis) };
    match runbooks::through_failbacks(record) {
        Some(longer) => regions::analyze(&longer, |of_longer| {
            judge_cases(record, analysis, drill.with_run(&longer, of_longer), checks, earlier)
        }),
        None => judge_cases(record, analysis, drill, checks, earlier),
    }
}

/// Whether the result of a check is final once the last operation has returned.
fn judges_only_operations(check: &RunCheck) -> bool {
    match check.spec {
        Spec::Delivery(_) | Spec::Reconnect(_) => true,
        Spec::Scaling(_) => false,
        _ => matches!(check.subject(), Subject::Data(_) | Subject::Service),
    }
}

/// `drill`: the run as its checks see it.
fn judge_cases(
    record: &Record,
    analysis: &Analysis,
    drill: Drill,
    checks: &[RunCheck],
    earlier: &[Case],
) -> Judgement {
    let hypotheses = actions::hypothesis_cases(record);
    let own = RunCheck::written(checks);
    let has_checks = !own.is_empty() || !hypotheses.is_empty() || !record.tests.is_empty();
    let mut cases = cases_of_drill(record, analysis, own, has_checks);
    let first_check = cases.len();
    // A drill without faults passes if its other checks do.
    let skips_fault_checks = record.faults.is_empty()
        && (!record.tests.is_empty() || own.iter().any(|check| !check.spec.needs_fault()));
    let has_peak = Demand::find(record.planned_rate().as_ref(), [].iter()).is_some();
    let mut name_counts: BTreeMap<String, usize> = BTreeMap::new();
    for check in checks {
        let name = check.spec.case_name();
        let count = name_counts.entry(name.clone()).or_default();
        *count += 1;
        let name = if *count > 1 { format!("{name} {count}") } else { name };
        let known = earlier.iter().find(|case| case.kind == CaseKind::Check && case.name == name);
        if let Some(known) = known
            && judges_only_operations(check)
        {
            cases.push(known.clone());
            continue;
        }
        let started_at = Instant::now();
        let finding = if check.is_default {
            defaults::decide(check, drill)
        } else if skips_fault_checks && check.spec.needs_fault() {
            if has_peak {
                Finding::new(Code::NoFault, text::ONLY_STAGES)
            } else {
                Finding::new(Code::NotApplicable, text::NO_FAULT)
            }
        } else if let Some(reason) = check.spec.why_not_applicable(record)
            && own.len() > 1
        {
            Finding::new(Code::NotApplicable, reason)
        } else if let Some(reason) = &check.refusal {
            Finding::new(Code::CheckRefused, reason)
        } else if check.subject() == Subject::Results {
            Finding::new(Code::Undecided, String::new())
        } else {
            let mut finding = regions::decide(check, drill);
            if check.subject() == Subject::Service && finding.verdict == Verdict::Fail {
                pods::explain_delay(record, analysis, &mut finding);
                explain_timeouts(analysis, &mut finding);
            }
            finding
        };
        let finding = starved::review(check, drill, finding);
        let finding = gentle_kills::review(check, drill, finding);
        let seconds = started_at.elapsed().as_secs_f64();
        cases.push(Case { name, kind: CaseKind::Check, line: check.line, finding, seconds });
    }
    cases.extend(hypotheses);
    cases.extend(test_programs::cases(record));
    for (index, check) in (first_check..).zip(checks) {
        if check.subject() == Subject::Results {
            let times = analyzed_recoveries(record, analysis, &recovery_rule(checks));
            let figures = KeyFigures::of_analysis(record, analysis, checks, &cases, &times);
            cases[index].finding = decide(check, Drill { figures: Some(&figures), ..drill });
        }
    }
    let judgement = Judgement::of(cases);
    if has_checks {
        judgement
    } else {
        // The defaults do not say what a drill is for.
        Judgement { verdict: judgement.verdict.max(Verdict::Inconclusive), ..judgement }
    }
}

/// The cases about the drill itself, its faults and its restores.
fn cases_of_drill(
    record: &Record,
    analysis: &Analysis,
    checks: &[RunCheck],
    has_checks: bool,
) -> Vec<Case> {
    let has_deaths_check = checks.iter().any(|c| matches!(c.spec, Spec::NodeDeaths(_)));
    let mut cases = vec![
        drill_case("steady state", validity::steady(record)),
        drill_case("drill ran to its end", validity::completion(record)),
    ];
    cases.extend(starved::unsteady(record).map(|finding| drill_case("processor time", finding)));
    cases.extend(regions::link_cases(record).chain(runbooks::cases(record)));
    cases.extend(deploys::cases(record, has_checks, has_deaths_check));
    let nodes = crashes::judge(record).unwrap_or_else(|| validity::nodes(record, has_deaths_check));
    cases.push(drill_case("nodes", nodes));
    if record.header.workload.has_clients() {
        cases.push(drill_case("enough work", validity::work(analysis)));
    }
    cases.extend(
        traffic::judge(record, analysis, has_checks).map(|finding| drill_case("traffic", finding)),
    );
    cases.extend(guards::coverage(record).map(|finding| drill_case("guards", finding)));
    if let Some(doubt) = test_programs::missing_fault(record) {
        cases.push(drill_case("faults", doubt));
    } else if record.faults.is_empty() && !record.tests.iter().any(|test| test.expects_faults) {
        let doubt = if has_checks { actions::finished_without_fault(record) } else { None };
        let (code, summary) = doubt.unwrap_or((Code::NotApplicable, text::BASELINE.into()));
        cases.push(drill_case("faults", Finding::new(code, summary)));
    }
    cases.extend(
        record.faults.iter().flat_map(|fault| injection::cases(record, fault, checks, has_checks)),
    );
    cases.extend(pods::cases(record));
    cases.extend(restores::cases(record));
    let is_of_data = |check: &RunCheck| {
        check.spec.judges_protection()
            || matches!(check.subject(), Subject::Data(_) | Subject::Effects)
    };
    let checks_data = checks.iter().any(is_of_data) || !record.tests.is_empty();
    let convergence = RunCheck::from(Spec::Convergence(Default::default()));
    cases.extend(disks::cases(record, checks_data, &convergence));
    cases.extend(crate::faults::calls::cases(record));
    cases
}

fn drill_case(name: &str, finding: Finding) -> Case {
    Case { name: name.into(), kind: CaseKind::Drill, line: None, finding, seconds: 0.0 }
}
