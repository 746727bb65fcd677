//! A trial, and what its report means for the search.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Schedule, Space};
use firedrill_judge::key_figures::{Figure, Metric};
use firedrill_judge::{CaseKind, Code};
use firedrill_record::history::Record;
use firedrill_record::history::traffic::Party;
use firedrill_report::{CaseReport, RunReport, Status};

/// Codes of checks that do not apply to a trial's faults.
const NOT_APPLICABLE: [Code; 2] = [Code::NoFault, Code::NotInterrupted];
/// Codes of measurements that the timing of the faults can spoil.
const IMPRECISE: [Code; 6] = [
    Code::MayBeWorse,
    Code::NoFaultDuringTests,
    Code::TestNotFinished,
    Code::TooShort,
    Code::TooUncertain,
    Code::FaultsOverlap,
];

/// Why a trial runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// It tries one fault.
    Single,
    /// It tries two.
    Pair,
    /// It tries several of random kinds and durations.
    Mix,
    /// It repeats a failure.
    Repeat,
    /// It tries a smaller form of a failure.
    Shrink,
}

/// A trial to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Why it runs.
    pub stage: Stage,
    /// Its place in the order of the search. `None`: it belongs to a finding.
    pub position: Option<usize>,
    /// Its faults.
    pub schedule: Schedule,
}

/// A trial that has run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Trial {
    /// What it tried.
    pub proposal: Proposal,
    /// Its result.
    pub outcome: Outcome,
    /// The groups whose nodes its faults affected.
    pub groups: BTreeSet<String>,
    /// The groups that have called others, each with such a group.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub calls: BTreeSet<(String, String)>,
    /// The share of the operations that succeeded during its first fault, for the kind with the lowest share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served: Option<f64>,
    /// The folder of its run, relative to that of the search.
    pub folder: String,
    /// When it ended, in seconds of the search.
    pub ended_s: f64,
}

/// The result of a trial.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// All faults were proven, and all checks that apply have passed.
    Survived {
        /// The longest recovery time, in milliseconds.
        recovery: Option<Figure>,
        /// Whether that time counts from the heal, and so is not the outage.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        counts_from_heal: bool,
        /// Whether the service was judged only after the heal.
        after_outage: bool,
        /// The checks that do not apply to its faults.
        ignored: Vec<String>,
    },
    /// These checks failed.
    Failed(Vec<Failure>),
    /// There is no verdict, for this reason.
    Inconclusive(Doubt, String),
}

/// Why a trial has no verdict, from the least to the most serious.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    /// An injection was not proven, or a figure is too coarse.
    Unmeasured,
    /// The runner's machine was too busy.
    Busy,
    /// It ended before its first fault.
    NotStarted,
    /// The system may be the cause: a node died or did not return, a guard tripped, or data could not be read.
    Suspect,
}

/// A failed check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub check: String,
    pub code: Code,
    pub summary: String,
    pub line: Option<u32>,
}

impl Failure {
    /// Describes a failed case. If the run had several faults, the summary also says which of them are to blame.
    fn of(case: &CaseReport, report: &RunReport) -> Failure {
        let mut summary = case.summary.clone();
        if report.faults.len() > 1
            && let Some(blame) = &case.blame
        {
            for sentence in blame.sentences() {
                summary = format!("{summary}; {sentence}");
            }
        }
        Failure { check: case.name.clone(), code: case.code, summary, line: case.line }
    }

    /// Whether its check has no verdict without a fault.
    pub(crate) fn needs_fault(&self) -> bool {
        let name = self.check.split(' ').next().unwrap_or_default();
        ["recovery", "redundancy", "reconnect", "data-loss"].contains(&name)
    }

    /// Whether both are the same kind of failure. One defect shows as any of several codes, by chance.
    pub(crate) fn is_like(&self, other: &Failure) -> bool {
        let family = |code| match code {
            _ if ["linearizable", "list-append", "sessions"].contains(&self.check.as_str()) => {
                Code::Other
            }
            Code::RecoveryTooSlow => Code::NotRecovered,
            Code::ReconnectTooSlow => Code::NotReconnected,
            Code::RedundancyTooSlow => Code::MemberNotRestored,
            Code::AlertTooSlow => Code::AlertMissing,
            Code::MissedMessage => Code::LostMessage,
            Code::VanishedWrite => Code::LostWrite,
            code => code,
        };
        self.check == other.check && family(self.code) == family(other.code)
    }
}

/// See [`Trial::served`]. It leaves out the second half of the fault, whose operations may only have waited for the
/// heal.
fn served(record: &Record) -> Option<f64> {
    let fault = record.faults.first()?;
    let from = fault.injected.as_ref()?.effective;
    let heal = fault.healed.as_ref()?.issued;
    let mut kinds = BTreeMap::<_, [f64; 2]>::new();
    for operation in record
        .operations
        .iter()
        .filter(|o| (from..from + heal.since(from) / 2).contains(&o.invoked))
    {
        let [ok, all] = kinds.entry(record.operation_name(&operation.call)).or_default();
        *ok += f64::from(operation.outcome.is_ok() && operation.returned < Some(heal));
        *all += 1.0;
    }
    kinds.into_values().map(|[ok, all]| ok / all).reduce(f64::min)
}

impl Trial {
    /// Reads the report of a trial's run.
    pub fn new(
        space: &Space,
        proposal: Proposal,
        report: &RunReport,
        folder: String,
        ended_s: f64,
    ) -> Trial {
        let victims: BTreeSet<&str> =
            report.faults.iter().flat_map(|fault| &fault.nodes).map(String::as_str).collect();
        let groups = space
            .topology
            .groups
            .iter()
            .filter(|(_, nodes)| nodes.iter().any(|node| victims.contains(node.as_str())));
        let groups = groups.map(|(name, _)| name.clone()).collect();
        let outcome = Outcome::of(report, space.expects_outage(&proposal.schedule));
        Trial { proposal, outcome, groups, calls: BTreeSet::new(), served: None, folder, ended_s }
    }

    /// Adds what only the record of its run has.
    pub fn add_run(&mut self, space: &Space, record: &Record) {
        self.served = served(record);
        let group = |party: &Party| {
            let node = party.node()?;
            space
                .topology
                .groups
                .iter()
                .find(|(_, nodes)| nodes.contains(node))
                .map(|(name, _)| name.clone())
        };
        let routes = record.traffic.all().flows().into_iter();
        self.calls
            .extend(routes.filter_map(|(route, _)| group(&route.caller).zip(group(&route.server))));
    }

    /// Its failure of the same kind as `other`, if it has one.
    pub(crate) fn failure_like(&self, other: &Failure) -> Option<&Failure> {
        self.failures().iter().find(|failure| failure.is_like(other))
    }

    /// Its failed checks.
    pub fn failures(&self) -> &[Failure] {
        if let Outcome::Failed(failures) = &self.outcome { failures } else { &[] }
    }

    /// Why it has no verdict, if it has none.
    pub fn doubt(&self) -> Option<Doubt> {
        if let Outcome::Inconclusive(doubt, _) = self.outcome { Some(doubt) } else { None }
    }
}

impl Outcome {
    /// Judges a trial by its report. `after_outage`: the service was judged only after the heal.
    pub(crate) fn of(report: &RunReport, after_outage: bool) -> Outcome {
        if report.verdict == Status::Fail {
            let failures = cases_with(report, Status::Fail).map(|case| Failure::of(case, report));
            return Outcome::Failed(failures.collect());
        }
        let is_checked = cases_with(report, Status::Pass)
            .any(|case| case.is_own_check() && case.code != Code::NotApplicable);
        let worst = worst_doubt(report, is_checked);

        let last_recovery = report.recoveries.iter().max_by(|a, b| a.from_s.total_cmp(&b.from_s));
        let is_down_at_end = last_recovery.is_some_and(|time| time.figure.at_least);
        if is_down_at_end && matches!(worst, None | Some((Doubt::Unmeasured, _))) {
            let reason = "the service was not back at the end; add the check `recovery`, or \
                          raise `recover`";
            return Outcome::Inconclusive(Doubt::Suspect, reason.into());
        }
        if let Some((doubt, case)) = worst {
            let reason = if doubt == Doubt::NotStarted {
                report.aborted.as_ref().unwrap_or(&case.summary).clone()
            } else if case.kind == CaseKind::Drill {
                case.summary.clone()
            } else {
                format!("{}: {}", case.name, case.summary)
            };
            return Outcome::Inconclusive(doubt, reason);
        }
        if !is_checked {
            return Outcome::Inconclusive(Doubt::Unmeasured, "no check applies".into());
        }

        let figures = report.key_figures.as_ref();
        let recovery = figures.and_then(|all| all.get(Metric::Recovery));
        let counts_from_heal = figures.is_some_and(|all| all.counts_from_heal());
        let ignored =
            cases_with(report, Status::Inconclusive).map(|case| case.name.clone()).collect();
        Outcome::Survived { recovery, counts_from_heal, after_outage, ignored }
    }
}

fn cases_with(report: &RunReport, status: Status) -> impl Iterator<Item = &CaseReport> {
    report.cases.iter().filter(move |case| case.status == status)
}

/// Returns the most serious doubt among the inconclusive cases, and the first case that has it. `is_checked`: a check
/// has passed, so those that do not apply to the trial's faults raise no doubt.
fn worst_doubt(report: &RunReport, is_checked: bool) -> Option<(Doubt, &CaseReport)> {
    let has_started = report.faults.iter().any(|fault| fault.injected.is_some());
    let is_unproven = cases_with(report, Status::Inconclusive)
        .any(|case| case.kind == CaseKind::Injection && case.code != Code::FaultNotInjected);
    let mut worst: Option<(Doubt, &CaseReport)> = None;
    for case in cases_with(report, Status::Inconclusive) {
        let is_ignored = is_checked && NOT_APPLICABLE.contains(&case.code);
        let is_due_to_abort = case.code == Code::SteadyStateNotMeasured && report.aborted.is_some();
        if is_ignored || is_due_to_abort {
            continue;
        }
        let doubt = match case.code {
            Code::RunnerBusy => Doubt::Busy,
            _ if (!has_started && report.aborted.is_some()) || report.run.is_none() => {
                Doubt::NotStarted
            }
            Code::NodeDied | Code::Aborted | Code::NotRestored | Code::NoEnd | Code::NoRecord => {
                Doubt::Suspect
            }
            _ if !has_started || case.kind == CaseKind::Injection => Doubt::Unmeasured,
            Code::FaultNotInjected => Doubt::Unmeasured,
            Code::FaultNotProven | Code::FaultNotMeasured
                if is_unproven && case.kind == CaseKind::Check =>
            {
                Doubt::Unmeasured
            }
            code if IMPRECISE.contains(&code) || NOT_APPLICABLE.contains(&code) => {
                Doubt::Unmeasured
            }
            _ => Doubt::Suspect,
        };
        if worst.is_none_or(|(highest, _)| doubt > highest) {
            worst = Some((doubt, case));
        }
    }
    worst
}
