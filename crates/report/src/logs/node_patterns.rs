//! Learns the patterns of one node's log in the steady state, and collects those that first appear after a fault.

use std::collections::HashMap;

use super::entries::Entry;
use super::pattern::{self, Severity};
use super::{LINE_READ, NewPattern, Repetitions, Search};

/// How many different patterns of a node are known, and how many new ones are kept of each severity.
const KNOWN_MAX: usize = 100_000;
const NEW_MAX: usize = 200;

/// When a node had a pattern.
#[derive(Clone, Copy)]
enum Seen {
    AtStart,
    InSteadyState,
    /// With its position among the new patterns.
    Later(usize),
}

pub(super) struct NodePatterns<'a> {
    node: &'a str,
    search: &'a Search,
    pub new_patterns: Vec<NewPattern>,
    /// The number of new patterns of each severity.
    counts: [usize; 3],
    /// By the hashes of the patterns.
    known: HashMap<u64, Seen>,
    /// For the hash of a line of JSON, that of its message.
    json_hashes: HashMap<u64, u64>,
}

/// The line of an entry that says what happened.
fn title<'a>(entry: &'a Entry) -> &'a [u8] {
    &entry.title[..entry.title.len().min(LINE_READ)]
}

/// The same, but only the message of a line of JSON.
fn message(entry: &Entry) -> Vec<u8> {
    pattern::json_title(title(entry)).map_or(title(entry).into(), String::into_bytes)
}

impl<'a> NodePatterns<'a> {
    pub fn new(node: &'a str, search: &'a Search) -> NodePatterns<'a> {
        NodePatterns {
            node,
            search,
            new_patterns: vec![],
            counts: [0; 3],
            known: HashMap::new(),
            json_hashes: HashMap::new(),
        }
    }

    /// Counts the next entry. Returns the severity of its pattern, if that is new. `has_value`: whether the entry has
    /// the value of a violation.
    pub fn add(&mut self, entry: &Entry, has_value: bool) -> Option<Severity> {
        let at = entry.lines[0].at;
        let position = self.position_of_new(entry)?;
        let new = &mut self.new_patterns[position];
        new.count += 1;
        if self.search.after_heal.contains(&at) {
            let entries =
                new.after_heal.get_or_insert(Repetitions { first: at, last: at, count: 0 });
            entries.last = at;
            entries.count += 1;
        }
        let is_first_with_value = has_value && !new.has_value;
        let is_first_in_focus = new.in_focus.is_none() && self.search.is_in_focus(at);
        if is_first_with_value || is_first_in_focus {
            new.in_focus = Some((at, self.search.title(&message(entry))));
        }
        new.has_value |= has_value;
        new.first.severity
    }

    /// Learns the pattern of an entry. Returns its position if it is a new one.
    fn position_of_new(&mut self, entry: &Entry) -> Option<usize> {
        let at = entry.lines[0].at;
        let hash = self.hash(title(entry));
        let seen = self.known.get(&hash).copied();
        let steady_state = &self.search.steady_state;
        let is_after_fault = at >= steady_state.end;
        if !is_after_fault {
            self.remember(
                hash,
                if at < steady_state.start { Seen::AtStart } else { Seen::InSteadyState },
            );
        }
        match seen {
            Some(Seen::Later(position)) => Some(position),
            None | Some(Seen::AtStart) if is_after_fault => self.keep(entry, hash, seen.is_some()),
            _ => None,
        }
    }

    /// Adds a new pattern and returns its position, unless it is noise or exceeds the limit.
    fn keep(&mut self, entry: &Entry, hash: u64, is_from_start: bool) -> Option<usize> {
        let message = message(entry);
        let severity = pattern::severity(&message);
        let is_noise = self.search.changes.is_empty() && severity == Severity::Info;
        if is_noise || self.counts[severity as usize] >= NEW_MAX {
            self.remember(hash, Seen::InSteadyState);
            return None;
        }
        self.counts[severity as usize] += 1;
        let position = self.new_patterns.len();
        self.known.insert(hash, Seen::Later(position));
        self.new_patterns.push(NewPattern {
            hash,
            first: self.search.excerpt(self.node, entry, Some(severity)),
            title: self.search.title(&message),
            count: 0,
            has_value: false,
            is_from_start,
            in_focus: None,
            after_heal: None,
            weight: pattern::weight(&message),
            is_concerned: self.search.concerned.contains(self.node),
            is_of_named_node: severity > Severity::Info && self.search.named.contains(self.node),
        });
        Some(position)
    }

    fn remember(&mut self, hash: u64, seen: Seen) {
        if self.known.len() < KNOWN_MAX {
            self.known.insert(hash, seen);
        }
    }

    fn hash(&mut self, title: &[u8]) -> u64 {
        let hash = pattern::hash(title);
        if !title.starts_with(b"{") {
            return hash;
        }
        // Parsing is slow, and lines with the same words have the same fields.
        if self.json_hashes.len() >= KNOWN_MAX {
            self.json_hashes.clear();
        }
        *self.json_hashes.entry(hash).or_insert_with(|| match pattern::json_title(title) {
            Some(message) => pattern::hash(message.as_bytes()),
            None => hash,
        })
    }
}
