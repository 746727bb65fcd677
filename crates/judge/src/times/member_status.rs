//! The state of each member over the course of a drill. The record contains only changes: a member keeps its state
//! until the next one.

use std::collections::BTreeMap;
use std::time::Duration;

use firedrill_record::history::{MemberStatus, Membership, NodeEventKind, Record, Time};
use firedrill_record::inventory::NodeId;

/// A state that a poll of a member found.
#[derive(Debug, Clone, Copy)]
pub struct Poll<'a> {
    /// The time of the poll.
    pub at: Time,
    /// The time of the previous poll. The change happened after it.
    pub after: Time,
    /// The state.
    pub status: &'a MemberStatus,
}

/// The state of a member at the end of an interval.
#[derive(Debug, Clone)]
pub enum MemberOutcome<'a> {
    /// The member is caught up.
    Full {
        /// When it was first found caught up, or the start of the interval if it was caught up throughout.
        at: Time,
        /// How much earlier than `at` it may have caught up.
        resolution: Duration,
        /// Its previous state, if that changed within the interval.
        before: Option<Poll<'a>>,
    },
    /// The member is not caught up.
    NotFull {
        /// Since when it is not.
        since: Time,
        /// Its last known state.
        last_status: &'a MemberStatus,
    },
    /// The state is unknown, for this reason.
    Unknown(&'a str),
}

/// The states of all members.
#[derive(Debug)]
pub struct MemberStatuses<'a> {
    members: BTreeMap<&'a NodeId, Vec<Poll<'a>>>,
    /// The time of the last poll.
    pub until: Time,
    /// The longest time between two polls of a member.
    pub poll_interval: Duration,
}

impl<'a> MemberStatuses<'a> {
    /// Collects the states of a record. Returns `None` if no member was polled.
    pub fn from_record(record: &'a Record) -> Option<MemberStatuses<'a>> {
        let mut members: BTreeMap<&NodeId, Vec<Poll>> = BTreeMap::new();
        for event in record.nodes.iter().filter(|e| Membership::of_event(&e.kind).is_none()) {
            if let NodeEventKind::Stands { standing: status, after } = &event.kind {
                let recorded = Poll { at: event.at, after: *after, status };
                members.entry(&event.node).or_default().push(recorded);
            }
        }
        members.values_mut().for_each(|recorded| recorded.sort_by_key(|f| f.at));
        let last = members.values().filter_map(|recorded| recorded.last());
        let until = last.clone().map(|f| f.at).max()?;
        let poll_interval = last.map(|f| f.at.since(f.after)).max().unwrap_or_default();
        record.header.inventory.ids().for_each(|node| _ = members.entry(node).or_default());
        members.retain(|node, _| Membership::of(record, node) != Membership::Outsider);
        Some(MemberStatuses { members, until, poll_interval })
    }

    /// Returns the members, sorted by name.
    pub fn members(&self) -> impl Iterator<Item = &'a NodeId> {
        self.members.keys().copied()
    }

    /// Returns the recorded states of a member, in order of time.
    pub fn polls(&self, member: &NodeId) -> &[Poll<'a>] {
        self.members.get(member).map_or(&[], Vec::as_slice)
    }

    /// Whether a member was caught up at any time up to `before`.
    pub fn was_full(&self, member: &NodeId, before: Time) -> bool {
        self.polls(member).iter().any(|f| f.at <= before && *f.status == MemberStatus::Full)
    }

    /// Returns the state of a member at the end of an interval (both ends included), and since when it has been so.
    pub fn outcome(&self, member: &NodeId, from: Time, to: Time) -> MemberOutcome<'a> {
        let known: &[Poll<'a>] = self.polls(member);
        let known = &known[..known.partition_point(|f| f.at <= to)];
        let Some(last) = known.last() else { return MemberOutcome::Unknown("it was not polled") };
        let full = |f: &Poll| *f.status == MemberStatus::Full;
        if let MemberStatus::Unknown(reason) = last.status {
            return MemberOutcome::Unknown(reason);
        }
        let streak = known.iter().rposition(|f| full(f) != full(last)).map_or(0, |i| i + 1);
        let changed = known[streak];
        if !full(last) {
            return MemberOutcome::NotFull { since: changed.at, last_status: last.status };
        }
        if changed.at <= from {
            MemberOutcome::Full { at: from, resolution: self.poll_interval, before: None }
        } else {
            MemberOutcome::Full {
                at: changed.at,
                resolution: changed.at.since(changed.after),
                before: streak.checked_sub(1).map(|i| known[i]),
            }
        }
    }
}
