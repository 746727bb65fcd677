//! Finds what the nodes' logs say about a drill: the patterns that the steady state did not have, the lines with an
//! operation's value, and a sample of all lines in the order of time.
//!
//! Invariants: logs never change a verdict. What is kept of a log has a fixed limit, and has passed through `mask`.

mod entries;
mod node_patterns;
mod pattern;
#[cfg(test)]
mod tests;
mod wanted;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::time::Duration;

use aho_corasick::{AhoCorasick, MatchKind};

use crate::{BlameReport, plain};
use entries::Entry;
use firedrill_core::transcript::mask;
use firedrill_judge::crashes;
use firedrill_record::history::run::Stage;
use firedrill_record::history::{self, FaultSpan, Record, Time};
use firedrill_text::shorten;
use node_patterns::NodePatterns;
pub(crate) use pattern::Severity;
pub use wanted::Wanted;
pub(crate) use wanted::wanted;

/// How many entries of all nodes the sample has at most.
const SAMPLE_MAX: usize = 6_000;
/// A log that exceeds its part of the sample is sampled in this many equal times, and after each change of a fault.
const SLICES: usize = 50;
/// How many entries of a node are kept for each value.
const MENTIONS_MAX: usize = 20;
/// How many bytes of a line are read for its pattern and searched for secrets, and how many characters are kept.
const LINE_READ: usize = 8_192;
const LINE_KEPT: usize = 300;
/// How many lines of a stack trace are kept.
const TRACE_MAX: usize = 40;
/// How many of a dead node's last lines are kept, and how long after its death the platform may date one.
const LAST_WORDS: usize = 3;
const LAST_WORDS_DELAY: Duration = Duration::from_millis(60);
/// An error is repeated if it has this many entries in at least this time. A burst at a heal is shorter.
const REPETITIONS_MIN: u32 = 3;
const REPETITION_TIME_MIN: Duration = Duration::from_secs(2);

/// The seconds before and after the time of a failure in which a line may be about it, unless another fault is
/// in effect.
const MARGINS: [f64; 2] = [0.5, 2.0];

/// A line of a log, without its line break.
#[derive(Debug, Clone, Copy)]
pub struct Line<'a> {
    /// When it was written.
    pub at: Time,
    /// Its text.
    pub text: &'a [u8],
}

/// An entry that is kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Excerpt {
    pub at: Time,
    pub node: String,
    pub text: String,
    /// The severity of its pattern, if that is new.
    pub severity: Option<Severity>,
}

/// A pattern that a node did not have in the steady state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewPattern {
    hash: u64,
    pub first: Excerpt,
    /// The line of that entry that says what happened.
    pub title: String,
    pub count: u64,
    /// Whether one of its entries has the value of a violation.
    pub has_value: bool,
    /// Whether the node also logged it when it started, so that it may only show a restart.
    pub is_from_start: bool,
    /// The time and the title of its first entry with such a value, or else at the time of a failure.
    in_focus: Option<(Time, String)>,
    /// See [`pattern::weight`].
    weight: u8,
    /// Whether its node is among those of a failure's faults.
    is_concerned: bool,
    /// Whether it is an error or a warning of a node that a failure names.
    pub is_of_named_node: bool,
    /// Its entries from the last heal to the end of the load.
    after_heal: Option<Repetitions>,
}

/// The entries of a pattern in some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Repetitions {
    first: Time,
    last: Time,
    count: u32,
}

impl Repetitions {
    /// Whether they have kept their pace until this time.
    fn continue_until(self, end: Time) -> bool {
        let length = self.last.since(self.first);
        self.count >= REPETITIONS_MIN
            && length >= REPETITION_TIME_MIN
            && end <= self.last + 2 * length / (self.count - 1)
    }
}

impl NewPattern {
    /// The time of its most telling entry, and its title without a timestamp.
    pub fn shown(&self) -> (Time, &str) {
        let (at, title) =
            self.in_focus.as_ref().map_or((self.first.at, &self.title), |(at, title)| (*at, title));
        (at, pattern::without_timestamp(title))
    }
}

/// A new pattern that may explain a failure, with all nodes that have it, and its count on all of them.
pub(crate) struct TellingPattern<'a> {
    pub pattern: &'a NewPattern,
    pub nodes: Vec<&'a str>,
    pub times: u64,
}

/// What is kept of the logs.
#[derive(Debug, Clone, Default)]
pub struct Logs {
    /// The most telling first.
    pub(crate) patterns: Vec<NewPattern>,
    /// The entries that have a searched text, by that text.
    pub(crate) mentions: HashMap<String, Vec<Excerpt>>,
    pub(crate) sample: Vec<Excerpt>,
    /// For each node, how many entries the sample lacks.
    pub(crate) omitted: Vec<(String, usize)>,
    /// The last lines of each node that has died and does not run, up to its last death.
    pub(crate) last_words: BTreeMap<String, Vec<String>>,
    /// Whether some lines have only the time of the next injection or heal.
    pub has_coarse_times: bool,
}

/// What to look for in the logs of a run.
#[derive(Debug)]
pub struct Search {
    /// From the first operation to the first injection. Without an injection, there is no steady state to compare with,
    /// so both ends are zero.
    steady_state: Range<Time>,
    /// When the drill's cleanup began. Later lines are ignored.
    end: Time,
    /// From the end of the last heal to that of the load.
    after_heal: Range<Time>,
    /// The last death of each node that does not run at the end.
    deaths: BTreeMap<String, Time>,
    /// The starts of the injections and heals, in order.
    changes: Vec<Time>,
    texts: Vec<Wanted>,
    /// The times of the failures, in seconds. Empty: any time.
    focus: Vec<[f64; 2]>,
    /// The numbers and the times of the faults that none of them blames.
    harmless: Vec<(u32, [f64; 2])>,
    /// The nodes of the faults that they blame, and those near them.
    concerned: BTreeSet<String>,
    /// The nodes that they name.
    named: BTreeSet<String>,
    searcher: Option<AhoCorasick>,
    /// The part of the sample that each node gets.
    sample_max: usize,
}

/// Whether a line sounds like an error or a warning.
pub(crate) fn is_alarming(line: &str) -> bool {
    pattern::severity(line.as_bytes()) > Severity::Info
}

/// When the first operation of the load began. Without operations, when the load began.
fn load_start(record: &Record) -> Option<Time> {
    match record.operations.iter().find(|operation| operation.stage == history::Stage::Load) {
        Some(first) => Some(first.invoked),
        None => record.load.map(|load| load.began),
    }
}

/// From the end of the last heal to that of the load. Empty if one of them is missing.
fn time_after_heal(record: &Record) -> Range<Time> {
    let last_heal = record
        .faults
        .iter()
        .filter_map(|fault| fault.healed.as_ref())
        .map(|heal| heal.effective)
        .max();
    let load_end = record.load.and_then(|load| load.ended);
    last_heal.unwrap_or(Time(u64::MAX))..load_end.unwrap_or_default()
}

/// The number of a fault, and the times of its injection and its heal in seconds. `None`: it was not injected.
fn active_time(fault: &FaultSpan) -> Option<(u32, [f64; 2])> {
    let from = fault.injected.as_ref()?.issued;
    let to = fault.healed.as_ref().map_or(Time(u64::MAX), |heal| heal.effective);
    Some((fault.id + 1, [from, to].map(Time::as_secs_f64)))
}

impl Search {
    /// A search for these texts, and for new patterns at any time.
    pub fn new(record: &Record, mut texts: Vec<Wanted>) -> Search {
        texts.sort();
        texts.dedup_by(|a, b| a.text == b.text);
        let searcher = if texts.is_empty() {
            None
        } else {
            AhoCorasick::builder()
                .match_kind(MatchKind::LeftmostLongest)
                .build(texts.iter().map(|wanted| &wanted.text))
                .ok()
        };
        let mut changes: Vec<Time> = record
            .faults
            .iter()
            .flat_map(|fault| fault.injected.iter().chain(&fault.healed))
            .map(|change| change.issued)
            .collect();
        changes.sort();
        let steady_state = match (load_start(record), changes.first()) {
            (Some(start), Some(&injection)) => start..injection,
            _ => Time::default()..Time::default(),
        };
        let end = record
            .stages
            .iter()
            .find(|(_, stage)| matches!(stage, Stage::Cleanup | Stage::Restore))
            .map_or(Time(u64::MAX), |(at, _)| *at);
        let deaths = crashes::dead_nodes(record)
            .into_iter()
            .map(|dead| (dead.node.to_string(), dead.died_at))
            .collect();
        Search {
            steady_state,
            after_heal: time_after_heal(record),
            deaths,
            end,
            changes,
            searcher,
            texts,
            focus: vec![],
            harmless: record.faults.iter().filter_map(active_time).collect(),
            concerned: BTreeSet::new(),
            named: BTreeSet::new(),
            sample_max: SAMPLE_MAX / record.header.inventory.nodes().len().max(1),
        }
    }

    /// Prefers the lines from the times and the nodes of these failures.
    #[must_use]
    pub fn focused_on<'a>(mut self, blames: impl Iterator<Item = &'a BlameReport>) -> Search {
        for blame in blames {
            self.focus.extend(&blame.times_s);
            self.harmless.retain(|(number, _)| !blame.faults.contains(number));
            self.concerned.extend(blame.nodes.iter().cloned());
        }
        self
    }

    /// Puts the errors of these nodes first. `names`: what failures are about, which may be nodes or groups.
    #[must_use]
    pub fn naming<'a>(mut self, record: &Record, names: impl Iterator<Item = &'a str>) -> Search {
        for name in names {
            let groups = record.groups.iter().filter(|group| group.name == name);
            self.named.extend(groups.flat_map(|group| &group.nodes).map(ToString::to_string));
            self.named.insert(name.into());
        }
        self
    }

    fn is_in_focus(&self, at: Time) -> bool {
        let is_near = |[from, to]: [f64; 2], [before, after]: [f64; 2]| {
            (from - before..=to + after).contains(&at.as_secs_f64())
        };
        let is_of_other = self.harmless.iter().any(|(_, time)| is_near(*time, [0.0, MARGINS[0]]));
        let margins = if is_of_other { [0.0; 2] } else { MARGINS };
        self.focus.is_empty() || self.focus.iter().any(|time| is_near(*time, margins))
    }

    /// The searched texts in a line.
    fn find<'a>(&'a self, line: &'a [u8]) -> impl Iterator<Item = &'a String> {
        let found = self.searcher.iter().flat_map(move |searcher| searcher.find_iter(line));
        let whole = found.filter(|found| {
            self.texts[found.pattern()].is_between(&line[..found.start()], &line[found.end()..])
        });
        whole.map(|found| &self.texts[found.pattern()].text)
    }

    /// The start of a line, and the part with a searched text if that comes later.
    fn shown(&self, line: &[u8]) -> String {
        let text =
            mask(&plain(String::from_utf8_lossy(&line[..line.len().min(LINE_READ)]).trim_end()));
        let start = shorten::text(&text, LINE_KEPT);
        match self.find(line).find(|found| !start.contains(*found)) {
            Some(later) => format!("{start} {later} ..."),
            None => start,
        }
    }

    /// Like [`Search::shown`], for a line that stands for its pattern.
    fn title(&self, line: &[u8]) -> String {
        let text = String::from_utf8_lossy(&line[..line.len().min(LINE_READ)]);
        match pattern::java_title(&plain(&text)) {
            Some(title) if self.find(line).next().is_none() => self.shown(title.as_bytes()),
            _ => self.shown(line.trim_ascii_start()),
        }
    }

    fn excerpt(&self, node: &str, entry: &Entry, severity: Option<Severity>) -> Excerpt {
        let (first, rest) = entry.lines.split_at(entry.lines.len().min(TRACE_MAX));
        let mut lines: Vec<_> = first.iter().map(|line| self.shown(line.text)).collect();
        if let Some(last) = rest.last() {
            lines.push(format!("[...]\n{}", self.shown(last.text)));
        }
        let text = lines.join("\n").trim_end().into();
        Excerpt { at: entry.lines[0].at, node: node.into(), text, severity }
    }
}

impl Logs {
    /// Adds the log of a node.
    pub fn add(&mut self, node: &str, lines: &[Line], search: &Search) {
        let count = lines.iter().rposition(|line| line.at <= search.end).map_or(0, |at| at + 1);
        let lines = &lines[..count];
        let mut sampler = Sampler::new(lines, search);
        let mut node_patterns = NodePatterns::new(node, search);
        let mut omitted = 0;
        for entry in entries::split(lines).filter(|entry| !entry.title.is_empty()) {
            let at = entry.lines[0].at;
            let texts: Vec<_> =
                entry.lines.iter().flat_map(|line| search.find(line.text)).collect();
            let severity = node_patterns.add(&entry, !texts.is_empty());
            for text in texts {
                let all = self.mentions.entry(text.clone()).or_default();
                if all.iter().filter(|other| other.node == node).count() < MENTIONS_MAX {
                    all.push(search.excerpt(node, &entry, severity));
                    all.dedup();
                }
            }
            if sampler.takes(at, severity.is_some()) {
                self.sample.push(search.excerpt(node, &entry, severity));
            } else {
                omitted += 1;
            }
        }
        self.patterns.extend(node_patterns.new_patterns);
        if let Some(died_at) = search.deaths.get(node) {
            self.last_words.insert(node.into(), last_words(lines, *died_at, search));
        }
        if omitted > 0 {
            self.omitted.push((node.into(), omitted));
        }

        self.sample.sort_by_key(|excerpt| excerpt.at);
        self.mentions.values_mut().for_each(|all| all.sort_by_key(|excerpt| excerpt.at));
        self.patterns.sort_by_key(|new| {
            let kind = (new.weight, !new.is_from_start, new.first.severity, new.is_concerned);
            let rank = (new.has_value, new.is_of_named_node, new.in_focus.is_some(), kind);
            (Reverse(rank), new.shown().0)
        });
    }

    /// Adds the output of a test to the sample. It has no steady state, so none of its lines is new.
    pub fn add_output(&mut self, name: &str, lines: &[Line], search: &Search) {
        let first = lines.len().saturating_sub(search.sample_max);
        if first > 0 {
            self.omitted.push((name.into(), first));
        }
        for line in &lines[first..] {
            self.sample.push(Excerpt {
                at: line.at,
                node: name.into(),
                text: search.shown(line.text),
                severity: None,
            });
        }
        self.sample.sort_by_key(|excerpt| excerpt.at);
    }

    /// The new errors that nodes still repeat at this time, each once. A dead node has its last words instead.
    pub(crate) fn repeated_errors(&self, end: Time) -> Vec<&NewPattern> {
        let mut hashes = BTreeSet::new();
        self.patterns
            .iter()
            .filter(|new| new.first.severity == Some(Severity::Error))
            .filter(|new| new.after_heal.is_some_and(|entries| entries.continue_until(end)))
            .filter(|new| !self.last_words.contains_key(&new.first.node) && hashes.insert(new.hash))
            .collect()
    }

    /// The new patterns that may explain a failure, the most telling first.
    pub(crate) fn most_telling(&self) -> impl Iterator<Item = TellingPattern<'_>> {
        let new_leader = self
            .patterns
            .iter()
            .find(|new| new.weight > 1 && new.in_focus.is_some() && !new.is_from_start);
        self.patterns.iter().filter_map(move |pattern| {
            // A pattern that several nodes have is listed only once.
            let mut same: Vec<_> =
                self.patterns.iter().filter(|other| other.hash == pattern.hash).collect();
            if same.first() != Some(&pattern) || !self.is_telling(pattern, new_leader) {
                return None;
            }
            same.retain(|other| other.in_focus.is_some() == pattern.in_focus.is_some());
            Some(TellingPattern {
                pattern,
                nodes: same.iter().map(|other| other.first.node.as_str()).collect(),
                times: same.iter().map(|other| other.count).sum(),
            })
        })
    }

    /// Whether a pattern is worth showing. A harmless line would only mislead.
    fn is_telling(&self, new: &NewPattern, new_leader: Option<&NewPattern>) -> bool {
        if new.has_value {
            return true;
        }
        let is_in_time = new.in_focus.is_some() || self.has_coarse_times;
        // Python puts these words between two stack traces.
        if !is_in_time || new.is_from_start || new.title.contains("he above exception") {
            return false;
        }
        let Some(leader) = new_leader.filter(|_| !new.is_of_named_node) else {
            return new.weight > 0 || new.first.severity > Some(Severity::Info);
        };
        // One line is enough for a new leader, and the warnings around that are routine.
        if new.weight > 0 {
            leader == new || leader.first.node != new.first.node
        } else {
            new.first.severity == Some(Severity::Error) && !new.title.contains("WARN")
        }
    }
}

/// The last lines with a text that a node has written before its death.
fn last_words(lines: &[Line], died_at: Time, search: &Search) -> Vec<String> {
    let mut last: Vec<String> = lines
        .iter()
        .rev()
        .filter(|line| line.at <= died_at + LAST_WORDS_DELAY && !line.text.trim_ascii().is_empty())
        .take(LAST_WORDS)
        .map(|line| pattern::without_timestamp(search.shown(line.text).trim_start()).to_string())
        .collect();
    last.reverse();
    last.dedup();
    last
}

/// Chooses the entries of one log for the sample: in each slice of time the first ones, and the first new ones.
struct Sampler<'a> {
    changes: &'a [Time],
    /// The length of a slice, in nanoseconds.
    length: u64,
    /// How many entries of each of the two kinds a slice gets.
    quota: usize,
    slice: (u64, usize),
    counts: [usize; 2],
}

impl<'a> Sampler<'a> {
    fn new(lines: &[Line], search: &'a Search) -> Sampler<'a> {
        let slices = SLICES.min(search.sample_max / 4).max(1);
        let quota = if lines.len() <= search.sample_max {
            usize::MAX
        } else {
            (search.sample_max / (2 * (slices + search.changes.len()))).max(1)
        };
        let span =
            lines.first().zip(lines.last()).map_or(0, |(a, b)| b.at.0.saturating_sub(a.at.0));
        let length = span / slices as u64 + 1;
        Sampler { changes: &search.changes, length, quota, slice: (0, 0), counts: [0; 2] }
    }

    fn takes(&mut self, at: Time, is_new: bool) -> bool {
        let slice = (at.0 / self.length, self.changes.partition_point(|change| *change <= at));
        if slice > self.slice {
            self.slice = slice;
            self.counts = [0; 2];
        }
        self.counts[usize::from(is_new)] += 1;
        self.counts[usize::from(is_new)] <= self.quota
    }
}
