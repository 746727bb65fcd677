//! Finds all cases of each anomaly. Those that concern single messages and offsets are in this module.

use std::collections::BTreeMap;

use super::history::{ActKind, Messages, Outcome};
use super::places::{Message, NO_OPERATION, Place, Places};
use super::{Anomaly, EXAMPLES_MAX, Found};

/// A case of an anomaly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Case {
    /// The first message was never read, although the second one was.
    Lost(Place, Place),
    /// The message was not read yet.
    Unseen(Sent),
    /// The message was read by this operation, but never sent.
    NeverSent(Sent),
    /// The message was read by the first operation; the second one had failed to send it.
    NotSent(Sent, u32),
    /// These messages are at one offset, or one message is at both places.
    Both(Place, Place),
    /// The message was sent and read by this operation.
    Precommitted(Sent),
    /// The first message was acknowledged before the second one was sent.
    Overtaken(Place, Place),
    /// The first message was followed by the second one. The third one is between them, if there is one.
    Followed(Place, Place, Option<Place>),
}

/// A message without a known offset, and an operation that sent or read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sent {
    pub key: u32,
    pub value: i64,
    pub by: u32,
}

impl Case {
    /// Returns the log.
    pub fn key(&self) -> u32 {
        match self {
            Case::Unseen(sent) | Case::NeverSent(sent) | Case::NotSent(sent, _) => sent.key,
            Case::Precommitted(sent) => sent.key,
            Case::Lost(place, _) | Case::Both(place, _) | Case::Overtaken(place, _) => place.key,
            Case::Followed(place, ..) => place.key,
        }
    }

    /// Returns the operations, by index.
    fn operations(&self) -> impl Iterator<Item = u32> {
        let all = match self {
            Case::Unseen(sent) | Case::NeverSent(sent) | Case::Precommitted(sent) => {
                [Some(sent.by), None, None]
            }
            Case::NotSent(sent, by) => [Some(sent.by), Some(*by), None],
            Case::Lost(one, other) | Case::Both(one, other) | Case::Overtaken(one, other) => {
                [Some(one.by), Some(other.by), None]
            }
            Case::Followed(one, other, between) => {
                [Some(one.by), Some(other.by), between.map(|place| place.by)]
            }
        };
        all.into_iter().flatten()
    }
}

/// The history to judge, with its messages and places.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub history: &'a Messages,
    pub places: &'a Places,
}

/// The history, and the anomalies found so far.
pub struct Cases<'a> {
    pub view: View<'a>,
    /// Sorted so that excused anomalies come last.
    found: BTreeMap<(bool, Anomaly), Found>,
}

/// Finds the cases of all anomalies.
pub fn find_all(history: &Messages, places: &Places) -> Vec<Found> {
    let mut cases = Cases { view: View { history, places }, found: BTreeMap::new() };
    let messages = cases.view.messages();
    cases.unread(&messages);
    cases.unsent(&messages);
    cases.shared_offsets();
    cases.duplicates();
    cases.precommitted_reads();
    cases.reorders();
    cases.within_operations();
    cases.sends();
    cases.polls();
    let mut found: Vec<Found> = cases.found.into_values().collect();
    for entry in &mut found {
        entry.lines.sort_unstable();
        entry.lines.dedup();
    }
    found
}

impl View<'_> {
    /// All messages in a deterministic order.
    fn messages(&self) -> Vec<(u32, i64, Message)> {
        let all = self.places.messages.iter();
        let mut all: Vec<_> = all.map(|((key, value), m)| (*key, *value, *m)).collect();
        all.sort_unstable_by_key(|(key, value, message)| (*key, message.first, *value));
        all
    }

    /// For each log, the message with the highest offset that was read. All messages before it should have been
    /// read, too.
    fn bounds(&self, messages: &[(u32, i64, Message)]) -> Vec<Option<Place>> {
        let mut bounds: Vec<Option<Place>> = vec![None; self.history.keys()];
        for (key, value, message) in messages {
            if message.reader != NO_OPERATION && message.has_offset() {
                let offset = message.first;
                let by = message.reader;
                let bound = &mut bounds[*key as usize];
                *bound = (*bound).max(Some(Place { key: *key, offset, value: *value, by }));
            }
        }
        bounds
    }
}

impl Cases<'_> {
    /// Adds a case.
    pub fn add(&mut self, anomaly: Anomaly, excused: bool, case: Case) {
        let empty = Found { anomaly, excused, count: 0, cases: vec![], lines: vec![] };
        let all = self.view.history.operations();
        let entry = self.found.entry((excused, anomaly)).or_insert(empty);
        entry.count += 1;
        if entry.cases.len() < EXAMPLES_MAX {
            entry.cases.push(case);
            entry.lines.extend(case.operations().filter_map(|at| Some(all.get(at as usize)?.line)));
        }
    }

    /// Finds messages that were lost or not read yet.
    fn unread(&mut self, messages: &[(u32, i64, Message)]) {
        let view = self.view;
        let bounds = view.bounds(messages);
        for (key, value, message) in messages.iter().filter(|(.., message)| !message.is_read) {
            let key = *key;
            let value = *value;
            let by = message.sender;
            let Some(sender) = view.places.sender(view.history, message) else { continue };
            // A message without a known offset may never have been in the log.
            let bound = if message.has_offset() { bounds[key as usize] } else { None };
            match bound.filter(|bound| message.last <= bound.offset) {
                Some(bound) => {
                    let lost = Place { key, offset: message.last, value, by };
                    self.add(Anomaly::LostWrite, false, Case::Lost(lost, bound));
                }
                None if sender.outcome == Outcome::Ok => {
                    self.add(Anomaly::Unseen, true, Case::Unseen(Sent { key, value, by }));
                }
                None => {}
            }
        }
    }

    /// Finds messages that were read although they were never sent, or their send failed.
    fn unsent(&mut self, messages: &[(u32, i64, Message)]) {
        let view = self.view;
        for (key, value, message) in messages.iter().filter(|(.., m)| m.reader != NO_OPERATION) {
            let read = Sent { key: *key, value: *value, by: message.reader };
            match view.places.sender(view.history, message).map(|sender| sender.outcome) {
                None => self.add(Anomaly::Phantom, false, Case::NeverSent(read)),
                Some(Outcome::Fail) => {
                    self.add(Anomaly::AbortedRead, false, Case::NotSent(read, message.sender));
                }
                Some(_) => {}
            }
        }
    }

    /// Finds offsets with several messages.
    fn shared_offsets(&mut self) {
        let places = &self.view.places.places;
        for group in places.chunk_by(|a, b| (a.key, a.offset) == (b.key, b.offset)) {
            let [first, second, ..] = group else { continue };
            self.add(Anomaly::InconsistentOffsets, false, Case::Both(*first, *second));
        }
    }

    /// Finds messages at several offsets.
    fn duplicates(&mut self) {
        let view = self.view;
        let mut places = view.places.places.clone();
        places.retain(|place| {
            let message = view.places.messages.get(&(place.key, place.value));
            message.is_some_and(|message| message.first < message.last)
        });
        places.sort_unstable_by_key(|place| (place.key, place.value, place.offset));
        for group in places.chunk_by(|a, b| (a.key, a.value) == (b.key, b.value)) {
            let [first, .., last] = group else { continue };
            self.add(Anomaly::Duplicate, false, Case::Both(*first, *last));
        }
    }

    /// Finds messages that were polled by the same operation that sent them, before it ended.
    fn precommitted_reads(&mut self) {
        let view = self.view;
        for (at, operation) in view.history.operations().iter().enumerate() {
            let by = at as u32;
            for act in view.history.acts(operation).iter().filter(|act| act.what == ActKind::Read) {
                let message = view.places.messages.get(&(act.key, act.value));
                if message.is_some_and(|message| message.sender == by) {
                    let sent = Sent { key: act.key, value: act.value, by };
                    self.add(Anomaly::PrecommittedRead, false, Case::Precommitted(sent));
                }
            }
        }
    }
}
