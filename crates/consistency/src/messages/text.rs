//! The sentences about logs of messages.

use super::cases::{Case, Sent};
use super::places::Place;
use super::{Found, Messages, Report, Undecided, Verdict};
use crate::describe;

impl Report {
    /// Summarizes the report in one line.
    pub fn describe(&self, history: &Messages) -> String {
        let violations = names(self, false);
        let excused = names(self, true);
        match &self.verdict {
            Verdict::Violated => violations,
            Verdict::Undecided(why) => undecided(history, why),
            Verdict::Valid => {
                let sent = describe::count(self.acknowledged, "acknowledged message");
                let also = if excused.is_empty() {
                    String::new()
                } else {
                    format!("; also found: {excused}")
                };
                format!("{sent}, {} read: in order and complete{also}", self.read)
            }
        }
    }
}

/// Lists the anomalies with their numbers of cases.
fn names(report: &Report, excused: bool) -> String {
    let found = report.found.iter().filter(|found| found.excused == excused);
    let names = found.map(|found| match found.count {
        1 => found.anomaly.name().to_string(),
        n => format!("{} ({n})", found.anomaly.name()),
    });
    names.collect::<Vec<_>>().join(", ")
}

fn undecided(history: &Messages, why: &Undecided) -> String {
    match why {
        Undecided::NothingRead => "no message was read".into(),
        Undecided::SentTwice { key, value, lines: [one, other] } => {
            let key = history.key(*key);
            let value = history.value(*value);
            format!(
                "{value} was sent to log {key} more than once (lines {one} and {other}), so it is \
                 unknown which of them was read"
            )
        }
    }
}

impl Found {
    /// Describes the first few cases, one line each, with the lines of the operations.
    pub fn describe(&self, history: &Messages) -> Vec<String> {
        let describer = Describer(history);
        let case =
            |case: &Case| format!("log {}: {}", history.key(case.key()), describer.case(case));
        self.cases.iter().map(case).collect()
    }
}

struct Describer<'a>(&'a Messages);

impl Describer<'_> {
    fn case(&self, case: &Case) -> String {
        match case {
            Case::Lost(message_at, other) => {
                format!("{} was never read, though {} was", self.at(message_at), self.at(other))
            }
            Case::Unseen(sent) => format!("{} was not read yet", self.message(sent, "")),
            Case::NeverSent(read) => format!("{}, and never sent", self.message(read, "was read ")),
            Case::NotSent(read, by) => {
                let read = self.message(read, "was read ");
                format!("{read}, and failed to be sent ({})", self.line(*by))
            }
            Case::Both(one, other) => format!("{}, and {}", self.at(one), self.at(other)),
            Case::Precommitted(message_at) => self.message(message_at, "was sent and read "),
            Case::Overtaken(early, late) => {
                format!("{} was acknowledged before {} was sent", self.at(early), self.at(late))
            }
            Case::Followed(before, next, between) => {
                let without = between.map(|place| format!(", without {}", self.at(&place)));
                let before = self.at(before);
                let next = self.at(next);
                format!("{before} was followed by {next}{}", without.unwrap_or_default())
            }
        }
    }

    /// For example: `5 was read (line 7)`.
    fn message(&self, sent: &Sent, verb: &str) -> String {
        format!("{} {verb}({})", self.0.value(sent.value), self.line(sent.by))
    }

    /// For example: `5 at offset 3 (line 7)`.
    fn at(&self, place: &Place) -> String {
        let value = self.0.value(place.value);
        format!("{value} at offset {} ({})", place.offset, self.line(place.by))
    }

    fn line(&self, operation: u32) -> String {
        let operation = self.0.operations().get(operation as usize);
        operation.map_or_else(String::new, |operation| format!("line {}", operation.line))
    }
}
