//! The state of each member over the course of a drill. The record contains only changes: a member keeps its state
//! until the next one.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::{Membership, NodeEventKind, Record, Standing, Time};
use crate::inventory::NodeId;

/// A state that a poll of a member found.
#[derive(Debug, Clone, Copy)]
pub struct Found<'a> {
    /// The time of the poll.
    pub at: Time,
    /// The time of the previous poll. The change happened after it.
    pub after: Time,
    /// The state.
    pub standing: &'a Standing,
}

/// The state of a member at the end of an interval.
#[derive(Debug, Clone)]
pub enum Course<'a> {
    /// The member is caught up.
    Full {
        /// When it was first found caught up, or the start of the interval if it was caught up throughout.
        at: Time,
        /// How much earlier than `at` it may have caught up.
        resolution: Duration,
        /// Its previous state, if that changed within the interval.
        before: Option<Found<'a>>,
    },
    /// The member is not caught up.
    Wanting {
        /// Since when it is not.
        since: Time,
        /// Its last known state.
        said: &'a Standing,
    },
    /// The state is unknown, for this reason.
    Untold(&'a str),
}

/// The states of all members.
#[derive(Debug)]
pub struct Standings<'a> {
    members: BTreeMap<&'a NodeId, Vec<Found<'a>>>,
    /// The time of the last poll.
    pub until: Time,
    /// The longest time between two polls of a member.
    pub spacing: Duration,
}

impl<'a> Standings<'a> {
    /// Collects the states of a record. Returns `None` if no member was polled.
    pub fn of(record: &'a Record) -> Option<Standings<'a>> {
        let mut members: BTreeMap<&NodeId, Vec<Found>> = BTreeMap::new();
        for event in record.nodes.iter().filter(|e| Membership::of_event(&e.kind).is_none()) {
            if let NodeEventKind::Stands { standing, after } = &event.kind {
                let found = Found { at: event.at, after: *after, standing };
                members.entry(&event.node).or_default().push(found);
            }
        }
        members.values_mut().for_each(|found| found.sort_by_key(|f| f.at));
        let last = members.values().filter_map(|found| found.last());
        let until = last.clone().map(|f| f.at).max()?;
        let spacing = last.map(|f| f.at.since(f.after)).max().unwrap_or_default();
        record.header.inventory.ids().for_each(|node| _ = members.entry(node).or_default());
        members.retain(|node, _| Membership::of(record, node) != Membership::Outsider);
        Some(Standings { members, until, spacing })
    }

    /// Returns the members, sorted by name.
    pub fn members(&self) -> impl Iterator<Item = &'a NodeId> {
        self.members.keys().copied()
    }

    /// Returns the recorded states of a member, in order of time.
    pub fn found(&self, member: &NodeId) -> &[Found<'a>] {
        self.members.get(member).map_or(&[], Vec::as_slice)
    }

    /// Whether a member was caught up at any time up to `before`.
    pub fn was_full(&self, member: &NodeId, before: Time) -> bool {
        self.found(member).iter().any(|f| f.at <= before && *f.standing == Standing::Full)
    }

    /// Returns the state of a member at the end of an interval (both ends included), and since when it has been so.
    pub fn course(&self, member: &NodeId, from: Time, to: Time) -> Course<'a> {
        let known: &[Found<'a>] = self.found(member);
        let known = &known[..known.partition_point(|f| f.at <= to)];
        let Some(last) = known.last() else { return Course::Untold("it was not polled") };
        let full = |f: &Found| *f.standing == Standing::Full;
        if let Standing::Unknown(why) = last.standing {
            return Course::Untold(why);
        }
        let streak = known.iter().rposition(|f| full(f) != full(last)).map_or(0, |i| i + 1);
        let turned = known[streak];
        if !full(last) {
            return Course::Wanting { since: turned.at, said: last.standing };
        }
        match turned.at <= from {
            true => Course::Full { at: from, resolution: self.spacing, before: None },
            false => Course::Full {
                at: turned.at,
                resolution: turned.at.since(turned.after),
                before: streak.checked_sub(1).map(|i| known[i]),
            },
        }
    }
}
