//! Finds the time at which a failure arose, and the faults that the record does not rule out as its cause.
//!
//! Invariant: a blame never changes a verdict.
//!
//! May use `spec`, `times`, `scope`, `service_levels` and `data`.

mod bursts;
mod losses;
#[cfg(test)]
mod tests;

use crate::operations::{NEVER, latest_effect};
use crate::{Analysis, Code, Finding, RunCheck, legend};
use firedrill_record::history::runbook::StepState;
use firedrill_record::history::test_programs::SuiteResult;
use firedrill_record::history::{FaultSpan, Operation, Record, Stage, Time};

/// An answer from before a change can arrive this long after it.
const TRANSIT: std::time::Duration = std::time::Duration::from_millis(250);

/// Its start and its end.
pub type Period = [Time; 2];

/// When a failure arose, and which faults may have caused it.
#[derive(Debug, Clone, Default)]
pub struct Blame<'a> {
    /// What happened in the periods.
    pub kind: Kind,
    /// In order. Empty, if the time is not known.
    pub periods: Vec<Period>,
    /// The faults of those times, the most likely first. Without a time, it is the check's own fault, or else all.
    pub faults: Vec<(&'a FaultSpan, Relation)>,
    /// When the lost writes were acknowledged.
    pub written: Option<Period>,
    /// The faults during which they were made, unless writes outside them vanished as well.
    pub written_during: Vec<&'a FaultSpan>,
    /// Whether it also arose before the first fault.
    pub is_before_faults: bool,
}

/// What happened in the periods of a [`Blame`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Kind {
    /// Acknowledged writes vanished at some time within each.
    Loss,
    /// Writes were acknowledged throughout each, and no read has ever returned them.
    Absence,
    /// Operations failed throughout each.
    Errors,
    /// Operations were slow throughout each.
    Delays,
    /// Anything else happened at some time within each.
    #[default]
    Other,
}

/// What a fault did at the time of a failure, the most telling first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    /// It was injected.
    Injected,
    /// It was healed.
    Healed,
    /// It was in effect.
    Active,
    /// It was over, but no later one had begun.
    Earlier,
    /// The time of the failure is not known.
    Unknown,
}

/// Whether the operations of a finding with this code are writes that went missing at some later time.
pub fn is_loss(code: Code) -> bool {
    use Code::{DataLossTooHigh, LostInFailback, LostMessage, LostWrite, NothingRestored};
    matches!(code, LostWrite | LostMessage | DataLossTooHigh | LostInFailback | NothingRestored)
}

impl<'a> Blame<'a> {
    /// The blame for a failure. `check`: the one that has found it, if that judges the history.
    pub fn of(
        record: &'a Record,
        analysis: &Analysis,
        check: Option<&RunCheck>,
        finding: &Finding,
    ) -> Blame<'a> {
        let mut blame = Blame::default();
        let own = record.faults.iter().find(|fault| Some(fault.id) == finding.fault);
        match finding.code {
            code if is_loss(code) => losses::add(&mut blame, record, finding),
            Code::AvailabilityTooLow | Code::LatencyTooHigh => {
                bursts::add(&mut blame, record, analysis, check);
            }
            Code::RecoveryTooSlow | Code::NotRecovered => match check {
                Some(check) => bursts::add_outage(&mut blame, record, analysis, check, finding),
                None => bursts::add(&mut blame, record, analysis, None),
            },
            Code::TestFailed => blame.add_test(record, finding),
            Code::RunbookFailed => blame.add_step(record, finding),
            // The checks of messages know when a subscriber got each.
            _ if record.subscriptions.is_some() && own.is_some() => {}
            _ => {
                blame.periods.extend(violation(record, finding));
                blame.periods.clone().into_iter().for_each(|period| blame.add(record, period));
            }
        }
        if blame.periods.is_empty() {
            let all = injected(record).map(|(fault, _)| fault);
            let all = all.filter(|fault| own.is_none_or(|own| own.id == fault.id));
            blame.faults = all.map(|fault| (fault, Relation::Unknown)).collect();
        }
        blame.faults.sort_by_key(|(_, relation)| *relation);
        blame
    }

    /// All faults that it names, each once, the most likely first.
    pub fn named(&self) -> Vec<&'a FaultSpan> {
        let mut all: Vec<_> = self.faults.iter().map(|(fault, _)| *fault).collect();
        let is_new = |fault: &&FaultSpan| self.faults.iter().all(|(one, _)| one.id != fault.id);
        all.extend(self.written_during.iter().copied().filter(is_new));
        all
    }

    /// Names the faults of a time. A failover can still do harm after the heal, so without one, it is the one before.
    fn add(&mut self, record: &'a Record, period: Period) {
        let earlier = || injected(record).filter(|(_, [from, _])| *from <= period[1]);
        let mut active = earlier().filter(|(_, own)| overlap(*own, period)).peekable();
        match (active.peek(), earlier().max_by_key(|(_, [_, to])| *to)) {
            (Some(_), _) => active.for_each(|(fault, _)| self.name(fault, relation(fault, period))),
            (None, Some((last, _))) => self.name(last, Relation::Earlier),
            (None, None) => self.is_before_faults = injected(record).next().is_some(),
        }
    }

    /// Names the faults during a failed case, or else during a program's last run. It may have stopped at its first
    /// error, so the latest is first.
    fn add_test(&mut self, record: &'a Record, finding: &Finding) {
        for program in &record.tests {
            let is_program = finding.object == Some(program.label());
            let mut cases = program.cases.iter().filter(|case| case.result == SuiteResult::Failed);
            let case =
                cases.find(|case| is_program || finding.object == Some(program.label_of(case)));
            let period = match case {
                Some(case) => case.time,
                None if is_program => Some([program.last_start, program.to]),
                None => None,
            };
            if let Some(period) = period {
                self.periods.push(period);
                self.add(record, period);
            }
        }
        self.faults.reverse();
    }

    /// Takes the time of the runbook's step that has failed.
    fn add_step(&mut self, record: &'a Record, finding: &Finding) {
        let failed = record.runbooks.steps.iter().find(|step| {
            Some(step.fault) == finding.fault && matches!(step.state, StepState::Failed(_))
        });
        if let Some((from, to)) = failed.and_then(|step| step.from.zip(step.to)) {
            self.periods.push([from, to]);
            self.add(record, [from, to]);
        }
    }

    fn name(&mut self, fault: &'a FaultSpan, relation: Relation) {
        match self.faults.iter_mut().find(|(other, _)| other.id == fault.id) {
            Some((_, known)) => *known = relation.min(*known),
            None => self.faults.push((fault, relation)),
        }
    }
}

/// Whether two periods have a common time.
pub fn overlap([from, to]: Period, other: Period) -> bool {
    from <= other[1] && other[0] <= to
}

/// The injected faults, each with the time from the start of its injection to the end of its heal.
fn injected(record: &Record) -> impl Iterator<Item = (&FaultSpan, Period)> {
    record.faults.iter().filter_map(|fault| {
        let to = fault.healed.as_ref().map_or(NEVER, |change| change.effective);
        Some((fault, [fault.injected.as_ref()?.issued, to]))
    })
}

fn relation(fault: &FaultSpan, period: Period) -> Relation {
    let changes = [(&fault.injected, Relation::Injected), (&fault.healed, Relation::Healed)];
    let mut changes = changes.into_iter().filter_map(|(one, kind)| Some((one.as_ref()?, kind)));
    let found =
        changes.find(|(change, _)| overlap([change.issued, change.effective + TRANSIT], period));
    found.map_or(Relation::Active, |(_, relation)| relation)
}

/// The operations of a finding, in the order of their IDs.
fn listed<'a>(record: &'a Record, finding: &Finding) -> Vec<&'a Operation> {
    let all = &record.operations;
    let find = |id| all.get(all.binary_search_by_key(id, |operation| operation.id).ok()?);
    finding.operations.iter().filter_map(find).collect()
}

/// The time in which the operations of a finding went wrong: from a repeated write to the first read that shows it, or
/// from the last good answer about an object to the wrong one.
fn violation(record: &Record, finding: &Finding) -> Option<Period> {
    let all = listed(record, finding);
    if finding.code == Code::Duplicate
        && let Some(write) = all.iter().find(|o| !o.call.is_read())
    {
        let seen_at = all
            .iter()
            .filter(|o| o.id != write.id && has_same_key(o, write))
            .filter_map(|o| o.returned)
            .max()?;
        return Some([write.invoked, seen_at]);
    }

    let last_of_load = all.iter().filter(|o| o.stage == Stage::Load).max_by_key(|o| o.invoked)?;
    if let Some(final_read) = all.iter().find(|o| o.stage != Stage::Load) {
        return Some([last_of_load.invoked, final_read.returned?]);
    }

    // Without a final read, the last operation has the wrong answer.
    let wrong = last_of_load;
    let last_good = record
        .operations
        .iter()
        .rfind(|o| o.outcome.is_ok() && latest_effect(o) < wrong.invoked && has_same_key(o, wrong));
    let start = last_good.map_or(wrong.invoked, |good| good.invoked);
    Some([start, wrong.returned.unwrap_or(wrong.invoked)])
}

/// Whether two operations are about the same object.
fn has_same_key(one: &Operation, other: &Operation) -> bool {
    legend::key(&one.call) == legend::key(&other.call)
}
