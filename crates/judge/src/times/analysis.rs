//! All that checks, key figures, blame and reports share about a record, each part measured once.
//!
//! Invariant: nothing in it depends on the limit of a check.

use std::cell::{OnceCell, RefCell};

use super::intervals::Intervals;
use super::load::Load;
use super::outages::{Kinds, OutageList, Outages, Rule};
use super::stalls;
use super::timeline::Timeline;
use firedrill_record::history::Record;

/// The load of a record, with its stalls, its phases, and its outages for each rule.
#[derive(Debug)]
pub struct Analysis<'a> {
    pub(crate) record: &'a Record,
    /// The load until the end of the plan. `None`: no operation was due.
    pub(crate) load: Option<Load<'a>>,
    /// For each region, the run that has only its load, with the analysis of that.
    pub(crate) regions: Vec<(&'a Record, Analysis<'a>)>,
    kinds: Kinds<'a>,
    /// The analysis of the whole load, if that continued after the end of the plan.
    extended: Option<Box<Analysis<'a>>>,
    phases: OnceCell<Timeline>,
    outages: RefCell<Vec<OutageList>>,
}

impl<'a> Analysis<'a> {
    /// Analyzes a record as one load. [`analyze`](crate::analyze) also analyzes the regions of a run.
    pub fn new(record: &'a Record) -> Analysis<'a> {
        let mut analysis = Analysis::of_load(record, Load::from_record(record));
        if record.end_of_plan.is_some() {
            analysis.extended =
                Some(Box::new(Analysis::of_load(record, Load::until(record, None))));
        }
        analysis
    }

    pub(crate) fn of_load(record: &'a Record, load: Option<Load<'a>>) -> Analysis<'a> {
        Analysis {
            record,
            kinds: load.as_ref().map(Kinds::of).unwrap_or_default(),
            load,
            regions: vec![],
            extended: None,
            phases: OnceCell::new(),
            outages: RefCell::default(),
        }
    }

    /// The analysis that includes the time after the end of the plan.
    pub(crate) fn extended(&self) -> &Analysis<'a> {
        self.extended.as_deref().unwrap_or(self)
    }

    /// The times in which operations were due, but none reached the system in time.
    pub(crate) fn blind(&self) -> Intervals {
        self.load.as_ref().map_or_else(|| stalls::blind(self.record), |load| load.blind.clone())
    }

    pub(crate) fn phases(&self) -> &Timeline {
        self.phases.get_or_init(|| match self.outages(Rule::default()) {
            Some(outages) => Timeline::of_outages(&outages),
            None => Timeline::without_load(self.record),
        })
    }

    /// The outages by a rule. `None`: the record has no load.
    pub(crate) fn outages(&self, rule: Rule) -> Option<Outages<'_>> {
        let load = self.load.as_ref()?;
        let mut known = self.outages.borrow_mut();
        if known.iter().all(|list| list.rule != rule) {
            known.push(OutageList::find(load, &self.kinds, rule));
        }
        let list = known.iter().find(|list| list.rule == rule)?;
        Some(Outages::new(load, &self.kinds, list.clone()))
    }
}
