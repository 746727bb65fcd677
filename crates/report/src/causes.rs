//! Tells the cause of a result from the cases that only repeat it.

use crate::explain::{self, Entry};
use crate::{CaseReport, RunReport, Status};
use firedrill_judge::{CaseKind, Code};

/// The maximum length of a first clause, in characters.
const CLAUSE_MAX: usize = 160;
/// A check with a longer clause is described by the meaning of its code, in bytes.
const REASON_MAX: usize = 110;

/// The results that an early end causes, or that its reason repeats.
const CONSEQUENCES: [Code; 19] = [
    Code::TestNotFinished,
    Code::Aborted,
    Code::FaultNotInjected,
    Code::MembersNotPolled,
    Code::NoDeliveries,
    Code::NoFault,
    Code::NoOperations,
    Code::NoReads,
    Code::NoSuccess,
    Code::NotDrained,
    Code::NotEnoughWork,
    Code::NotInterrupted,
    Code::NotReadAtEnd,
    Code::ProbeWithoutData,
    Code::QueueNotDrained,
    Code::ReplicaNotRead,
    Code::SteadyStateNotHeld,
    Code::SteadyStateNotMeasured,
    Code::TooShort,
];

impl RunReport {
    /// The case that says why the drill ended early.
    fn early_end(&self) -> Option<&CaseReport> {
        self.cases.iter().find(|case| matches!(case.code, Code::Aborted | Code::NoEnd))
    }

    /// Whether the drill ended early, and has proven the heal of each fault that it injected.
    pub(crate) fn is_healed_after_early_end(&self) -> bool {
        let mut injected = self.faults.iter().filter(|fault| fault.injected.is_some()).peekable();
        self.aborted.is_some()
            && self.left_behind.is_empty()
            && injected.peek().is_some()
            && injected.all(|fault| fault.healed.as_ref().is_some_and(|h| h.unproven.is_none()))
    }

    /// Whether a case is inconclusive only because the drill ended early.
    pub(crate) fn follows_from_early_end(&self, case: &CaseReport) -> bool {
        case.status == Status::Inconclusive
            && self.early_end().is_some_and(|end| end.name != case.name)
            && match case.code {
                Code::NodeDied => self.load_began_s.is_none(),
                code => CONSEQUENCES.contains(&code),
            }
    }

    /// The case that another attempt may decide: a slow runner, or a figure just beyond its baseline. `None`: something
    /// else prevents a verdict too, or the target is not restored. A slow runner can also prevent the steady state, but
    /// no other abort follows from it.
    pub fn reason_to_repeat(&self) -> Option<&CaseReport> {
        let has = |code| self.cases.iter().find(|case| case.code == code);
        let is_unsteady = has(Code::SteadyStateNotHeld).is_some();
        let follows = |case: &CaseReport| match case.code {
            Code::RunnerBusy | Code::MayBeWorse => true,
            Code::Undecided => case.name.starts_with("regression"),
            code => is_unsteady && CONSEQUENCES.contains(&code),
        };
        let mut open = self.cases.iter().filter(|case| case.status == Status::Inconclusive);
        let is_only_cause = self.verdict == Status::Inconclusive
            && self.left_behind.is_empty()
            && open.all(follows);
        if is_only_cause { has(Code::RunnerBusy).or(has(Code::MayBeWorse)) } else { None }
    }

    /// The case to show first: the deciding one, or the early end from which it follows.
    pub(crate) fn cause(&self) -> Option<&CaseReport> {
        let case = self.deciding_case()?;
        if self.follows_from_early_end(case) { self.early_end() } else { Some(case) }
    }

    /// Why the run did not pass, in a few words.
    pub(crate) fn reason(&self) -> Option<String> {
        Some(self.describe_cause(self.cause()?))
    }

    /// Why a case did not pass, in a few words.
    pub(crate) fn describe_cause(&self, case: &CaseReport) -> String {
        let (clause, _) = first_clause(&case.summary);
        // Such a run is shown as "not run" anyway.
        if self.not_run
            && let Some(reason) = clause.strip_prefix("not run: ")
        {
            return reason.into();
        }
        if case.kind == CaseKind::Drill {
            // A failed command ends its first line with a colon, and its output with the error.
            return match case.evidence.iter().rfind(|line| !line.trim().is_empty()) {
                Some(last) if case.code == Code::NoRecord && case.summary.ends_with(':') => {
                    format!("{clause}: {}", first_clause(last.trim()).0)
                }
                _ => clause,
            };
        }
        // The figure of a check does not say why it is inconclusive.
        let needs_meaning = clause.len() > REASON_MAX || case.status == Status::Inconclusive;
        let meaning = if needs_meaning { self.explanation(case) } else { None };
        format!("{}: {}", case.name, meaning.map_or(&*clause, |entry| entry.meaning))
    }

    /// The explanation of a case that failed or is inconclusive.
    pub(crate) fn explanation(&self, case: &CaseReport) -> Option<Entry> {
        if !matches!(case.status, Status::Fail | Status::Inconclusive) {
            return None;
        }
        // The steady state says more about the next step than the abort that follows from it.
        let steady = self.cases.iter().find(|other| {
            other.code == Code::SteadyStateNotHeld && self.follows_from_early_end(other)
        });
        let code = match steady {
            Some(steady) if case.code == Code::Aborted => steady.code,
            _ => case.code,
        };
        if code == Code::Other {
            return None;
        }
        explain::find(code.name())
    }
}

/// Splits a message after its first clause. A long clause ends with "...", and then the rest is the whole message.
pub(crate) fn first_clause(message: &str) -> (String, &str) {
    let is_outside_code = |at: &usize| message[..*at].matches('`').count().is_multiple_of(2);
    let semicolon = message.match_indices("; ").map(|(at, _)| at).find(is_outside_code);
    let end = semicolon.into_iter().chain(message.find('\n')).min().unwrap_or(message.len());
    let (clause, rest) = message.split_at(end);
    match clause.char_indices().nth(CLAUSE_MAX) {
        Some((at, _)) => {
            let words = clause[..at].rsplit_once(' ').map_or(&clause[..at], |(words, _)| words);
            let end_of_code = if words.matches('`').count().is_multiple_of(2) { "" } else { "`" };
            (format!("{words}...{end_of_code}"), message)
        }
        None => {
            (clause.trim_end_matches(['.', ':']).into(), rest.trim_start_matches([';', ' ', '\n']))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_restored_run_without_another_obstacle_is_the_runners_trouble() {
        let is_own = |codes: &[Code], left_behind: &[&str]| {
            let mut report = crate::fixtures::passed();
            for code in codes {
                let case = CaseReport::new("case", code.verdict().into(), "");
                report = report.with_case(CaseReport { code: *code, ..case });
            }
            report.left_behind = left_behind.iter().map(ToString::to_string).collect();
            report.reason_to_repeat().is_some()
        };
        assert!(is_own(&[Code::RunnerBusy], &[]) && is_own(&[Code::MayBeWorse], &[]));
        assert!(!is_own(&[], &[]) && !is_own(&[Code::RunnerBusy], &["n1 is paused"]));
        for other in [Code::LostWrite, Code::Aborted, Code::EndedByHeal] {
            assert!(!is_own(&[Code::RunnerBusy, other], &[]), "{other}");
        }
    }

    #[test]
    fn first_clause_ends_outside_of_commands() {
        let (clause, rest) = first_clause("`a; b` ended; check its log");
        assert_eq!((clause.as_str(), rest), ("`a; b` ended", "check its log"));
        let long = "wörd ".repeat(50);
        let (clause, rest) = first_clause(&long);
        assert!(clause.ends_with("wörd...") && clause.chars().count() < 165 && rest == long);
        assert!(first_clause(&format!("`{long}` ended")).0.ends_with("...`"));
    }
}
