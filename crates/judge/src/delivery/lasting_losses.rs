//! Finds the subscribers that receive again after a fault, but still miss messages.
//!
//! The rule for outages decides whether losses go on, so those at the rate of the steady state do not count.

use std::ops::Range;

use foldhash::HashMap;

use super::Facts;
use super::reception::Reception;
use crate::spec::Since;
use crate::times::analysis::Analysis;
use crate::times::outages::{Outage, QUIET, Rule, STRAGGLERS_MAX, Symptom, owners};
use firedrill_record::history::Time;

/// The missed messages of all subscribers that are online.
#[derive(Default)]
pub struct LastingLosses {
    /// See [`Reception::missed`].
    missed: HashMap<usize, Vec<Time>>,
    /// The outages with errors that the subscribers had, in order.
    outages: Vec<Outage>,
}

/// The messages that one subscriber has missed in one outage.
pub struct Series {
    /// When the first and the last one were sent.
    pub sent: Range<Time>,
    /// Whether the outage lasted until the end of the load.
    pub is_open: bool,
}

impl LastingLosses {
    pub fn find(facts: &Facts) -> LastingLosses {
        let reception = Reception::of(facts);
        if reception.missed.values().all(|missed| missed.len() <= STRAGGLERS_MAX) {
            return LastingLosses::default();
        }
        let record = reception.of_subscribers();
        let analysis = Analysis::new(&record);
        let Some(all) = analysis.extended().outages(Rule::default()) else {
            return LastingLosses::default();
        };
        let owned = owners::assign(&all, &facts.heals, Since::Injection).into_iter();
        let outages = owned.map(|one| one.outage).filter(|one| one.symptom == Symptom::Errors);
        LastingLosses { missed: reception.missed, outages: outages.collect() }
    }

    /// The losses of a subscriber after it has received a message that was sent at this time, if their outage had
    /// begun by about then.
    pub fn following(&self, subscriber: usize, sent: Time) -> Option<Series> {
        let outage = self.outages.iter().find(|outage| outage.last_sign > sent)?;
        if outage.start.at > sent + QUIET {
            return None;
        }
        self.series(subscriber, sent, outage)
    }

    /// The losses of a subscriber after this time, in an outage that lasted until the end of the load.
    pub fn at_end(&self, subscriber: usize, after: Time) -> Option<Series> {
        self.series(subscriber, after, self.outages.last().filter(|last| last.is_open())?)
    }

    fn series(&self, subscriber: usize, after: Time, outage: &Outage) -> Option<Series> {
        let missed = self.missed.get(&subscriber)?;
        let first = missed.partition_point(|sent| *sent <= after || *sent < outage.start.at);
        let later = &missed[first..];
        let inside = &later[..later.partition_point(|sent| *sent <= outage.last_sign)];
        if inside.len() <= STRAGGLERS_MAX {
            return None;
        }
        Some(Series { sent: *inside.first()?..*inside.last()?, is_open: outage.is_open() })
    }
}
