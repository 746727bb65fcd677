//! Finds messages that were sent or polled in another order than their offsets.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use foldhash::fast::RandomState;

use super::Anomaly;
use super::cases::{Case, Cases, View};
use super::history::{Act, ActKind, OperationKind};
use super::places::Place;

/// An acknowledged send: the time of the return, the process and the place.
type Sent = (u64, u32, Place);

impl View<'_> {
    /// All sends that took effect and have a known offset.
    fn sent(&self) -> Vec<Place> {
        let mut sent = vec![];
        for (at, operation) in self.history.operations().iter().enumerate() {
            let sends = self.history.acts(operation).iter().filter(|act| act.what == ActKind::Send);
            sent.extend(sends.filter_map(|act| self.place(act, at as u32)));
        }
        sent
    }

    /// The place of an act, if its offset is known. A send must also have taken effect.
    fn place(&self, act: &Act, by: u32) -> Option<Place> {
        let offset = match act.what {
            ActKind::Send if !self.places.happened(by) => None,
            ActKind::Send => self.places.offset(act),
            _ => act.offset,
        };
        offset.map(|offset| Place { key: act.key, offset, value: act.value, by })
    }

    /// Pairs of sends by different processes: the first was acknowledged before the second began, but has a higher
    /// offset.
    fn reordered(&self) -> Vec<(Place, Place)> {
        let mut sent = self.sent();
        sent.sort_unstable_by_key(|place| (place.key, Reverse(place.offset)));
        let operation = |place: &Place| self.history.operations().get(place.by as usize);
        let mut pairs = vec![];
        for log_sends in sent.chunk_by(|a, b| a.key == b.key) {
            // Among the messages with higher offsets: the first one to be acknowledged, and the first one of another
            // process.
            let mut first: [Option<Sent>; 2] = [None; 2];
            for same in log_sends.chunk_by(|a, b| a.offset == b.offset) {
                for place in same {
                    let Some(o) = operation(place) else { continue };
                    let other =
                        first.iter().flatten().find(|(_, process, _)| *process != o.process);
                    let early = other.filter(|(end, ..)| *end < o.invoked);
                    pairs.extend(early.map(|(.., early)| (*early, *place)));
                }
                for place in same {
                    let end = operation(place).and_then(|o| Some((o.returned?, o.process)));
                    if let Some((end, process)) = end {
                        keep(&mut first, (end, process, *place));
                    }
                }
            }
        }
        pairs
    }
}

/// Keeps the earliest send, and the earliest one by another process.
fn keep([one, two]: &mut [Option<Sent>; 2], new: Sent) {
    let earlier = |old: &Option<Sent>| old.is_none_or(|(end, ..)| new.0 < end);
    let same = |old: &Option<Sent>| old.is_some_and(|(_, process, _)| process == new.1);
    if earlier(one) {
        if !same(one) {
            *two = *one;
        }
        *one = Some(new);
    } else if !same(one) && earlier(two) {
        *two = Some(new);
    }
}

impl Cases<'_> {
    /// Finds messages that were sent after another one was acknowledged, but precede it in the log.
    pub(super) fn reorders(&mut self) {
        for (early, late) in self.view.reordered() {
            self.add(Anomaly::RealtimeReorder, false, Case::Overtaken(early, late));
        }
    }

    /// Checks consecutive messages of one operation.
    pub(super) fn within_operations(&mut self) {
        let view = self.view;
        for (at, operation) in view.history.operations().iter().enumerate() {
            let acts = view.history.acts(operation);
            if operation.does != OperationKind::Messages || acts.len() < 2 {
                continue;
            }
            let reassigned: HashSet<u32, RandomState> =
                acts.iter().filter(|act| act.what == ActKind::Turn).map(|act| act.key).collect();
            let mut last: HashMap<(ActKind, u32), Option<Place>, RandomState> = HashMap::default();
            for act in acts.iter().filter(|act| act.what != ActKind::Turn) {
                let place = view.place(act, at as u32);
                let before = last.insert((act.what, act.key), place).flatten();
                let (Some(before), Some(place)) = (before, place) else { continue };
                let kinds = (Anomaly::IntPollSkip, Anomaly::IntNonmonotonicPoll);
                match act.what {
                    ActKind::Send => {
                        self.check_send_order(Anomaly::IntNonmonotonicSend, before, place)
                    }
                    _ if reassigned.contains(&act.key) => {}
                    _ => self.check_read_order(kinds, before, place, false),
                }
            }
        }
    }

    /// Checks consecutive sends of a process in different operations.
    pub(super) fn sends(&mut self) {
        let view = self.view;
        let mut last: HashMap<(u32, u32), Place, RandomState> = HashMap::default();
        for place in view.sent() {
            let process = view.history.operations()[place.by as usize].process;
            let before = last.insert((process, place.key), place);
            if let Some(before) = before.filter(|before| before.by != place.by) {
                self.check_send_order(Anomaly::NonmonotonicSend, before, place);
            }
        }
    }

    fn check_send_order(&mut self, anomaly: Anomaly, before: Place, next: Place) {
        if next.offset <= before.offset {
            self.add(anomaly, false, Case::Followed(before, next, None));
        }
    }

    /// Checks two consecutive reads.
    pub(super) fn check_read_order(
        &mut self,
        (skip, back): (Anomaly, Anomaly),
        before: Place,
        next: Place,
        excused: bool,
    ) {
        let between = self.view.places.between(next.key, before.offset, next.offset);
        if next.offset <= before.offset {
            self.add(back, excused, Case::Followed(before, next, None));
        } else if let Some(between) = between {
            self.add(skip, excused, Case::Followed(before, next, Some(*between)));
        }
    }
}
