//! The interface of all checks.

use crate::claims::figures::KeyFigures;
use crate::spec::When;
use crate::times::analysis::Analysis;
use crate::times::intervals::Intervals;
use crate::{Budget, Measurement};
use firedrill_record::history::Record;
use firedrill_text::quantity::Ratio;

/// What a check may look at.
#[derive(Debug, Clone, Copy)]
pub struct Drill<'a> {
    /// The record of the whole run.
    pub run: &'a Record,
    /// The part of the run's record that the check judges, or what that part might have been without a doubt.
    pub record: &'a Record,
    /// The analysis of `record`.
    pub analysis: &'a Analysis<'a>,
    /// The analysis of the whole run.
    pub whole: &'a Analysis<'a>,
    /// Whether the scenario has the check `data-loss`, which judges the writes that a disaster loses.
    pub has_data_loss_check: bool,
    /// The key figures. Only a check of [`Subject::Results`] has them.
    pub figures: Option<&'a KeyFigures>,
    pub budget: Budget,
}

impl<'a> Drill<'a> {
    /// The whole run with its analysis, without other checks.
    pub fn of(run: &'a Record, whole: &'a Analysis<'a>) -> Drill<'a> {
        Drill {
            run,
            record: run,
            analysis: whole,
            whole,
            has_data_loss_check: false,
            figures: None,
            budget: Budget::default(),
        }
    }

    /// The same drill, of which a check judges the record of this analysis.
    pub fn with_part(self, analysis: &'a Analysis<'a>) -> Drill<'a> {
        Drill { record: analysis.record, analysis, ..self }
    }

    /// The same settings for another run.
    pub fn with_run(self, run: &'a Record, whole: &'a Analysis<'a>) -> Drill<'a> {
        Drill { run, whole, ..self.with_part(whole) }
    }
}

/// What a check is about, from which the judge knows the doubts that apply to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// What the system has stored. The witnesses are a write, and these reads.
    Data(RequiredReads),
    /// How the system copes with the load, which a slow runner or client distorts.
    Service,
    /// What the load causes elsewhere: deliveries to subscribers, calls to dependencies, and what a program checks.
    Effects,
    /// The samples of a probe.
    Monitoring,
    /// The results of the other checks.
    Results,
    /// Anything else. The check's own claims have the witnesses.
    Other,
}

impl Subject {
    /// The times in which the load had no witnesses, if the subject needs them.
    pub fn stalls(self, analysis: &Analysis) -> Intervals {
        match self {
            Subject::Data(_) | Subject::Service | Subject::Effects => analysis.blind(),
            Subject::Monitoring | Subject::Results | Subject::Other => Intervals::default(),
        }
    }
}

/// The reads that must have succeeded, in addition to a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequiredReads {
    /// The check has its own rule.
    CheckSpecific,
    /// One after the first acknowledged write and the last injection.
    AfterFaults,
    /// The same for a check that allows or counts losses, so that it needs no witness against hidden ones.
    WithLosses,
    /// One of each object after its last acknowledged write.
    EachObject,
}

/// A share or a percentile of a phase, which improves if the phase gets longer.
#[derive(Debug, Clone, Copy)]
pub struct Average {
    pub when: When,
    /// The name of the share's figure in percent, and its minimum. `None`: it is a percentile of operations.
    pub share: Option<(&'static str, Ratio)>,
}

/// The part of a run that a check judges.
#[derive(Debug, Default)]
pub struct Part {
    /// `None`: the whole record.
    pub record: Option<Record>,
    /// Names the elements that the part leaves out.
    pub remark: Option<String>,
}

/// A check. It only measures: [`Claim`](crate::claims::claim::Claim) evaluates its range, and
/// [`decide`](crate::drill::doubts::decide) applies the doubts that all checks of its subject share.
pub trait Requirement {
    /// Returns the violations, or the result of its claims. Never panics.
    fn measure(&self, drill: Drill) -> Measurement;

    /// Decides which of the shared doubts apply to it.
    fn subject(&self) -> Subject;

    /// The times in which firedrill stood still, and did not see what the check is about.
    fn stalls(&self, analysis: &Analysis) -> Intervals;

    /// The record without the samples that a stall may have made bad. `None`: there are none.
    fn without_stalls(&self, record: &Record) -> Option<Record>;

    /// The average that it limits, if any.
    fn average(&self) -> Option<Average>;

    /// The part of the run that it judges. The error says why the run lacks that part.
    fn select(&self, drill: Drill) -> Result<Part, String>;
}
