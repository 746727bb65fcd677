//! Tests hand-written histories with one anomaly each, and compares random histories with the definitions.

mod known;
mod named;
mod oracle;
mod random;
mod readers;

use super::read::{Format, read};
use super::{Anomaly, Messages, Report, check};

pub(crate) fn messages(text: &str) -> Messages {
    read(text.as_bytes(), Some(Format::Jepsen)).unwrap()
}

/// Expands the short notation for an operation to its two Jepsen events:
/// - `0 s x 7 3`: process 0 sends 7 to log x, at offset 3 (`-`: unknown)
/// - `0 p x 3:7 4:8 y 0:1`: polls messages from x and y
/// - `0 t s x 7 3 p y 0:1`: sends and polls in one operation
/// - `a`, `u`, `z`: assigns, subscribes, assigns from the beginning
/// - `c`: crashes
///
/// Suffixes: `!` fails, `?` has an unknown outcome, `r` has its logs reassigned during the operation.
fn events(line: &str) -> [String; 2] {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let process = fields[0];
    let what = fields[1];
    let end = if what.contains('!') {
        "fail"
    } else if what.contains('?') {
        "info"
    } else {
        "ok"
    };
    let f = match what.as_bytes()[0] {
        b's' => "send",
        b'p' => "poll",
        b't' => "txn",
        b'a' | b'z' => "assign",
        b'u' => "subscribe",
        _ => "crash",
    };
    let more = if what.contains('z') { " :seek-to-beginning? true" } else { "" };
    let (invocation, completion) = match f {
        "send" => steps(&[&["s"], &fields[2..]].concat()),
        "poll" => steps(&[&["p"], &fields[2..]].concat()),
        "txn" => steps(&fields[2..]),
        "crash" => ("nil".into(), "nil".into()),
        _ => (format!("[{}]", fields[2..].join(" ")), format!("[{}]", fields[2..].join(" "))),
    };
    let keys = fields[2..].iter().filter(|w| !w.contains(':') && w.parse::<i64>().is_err());
    let keys: Vec<&str> = keys.copied().collect();
    let log = if what.contains('r') && f == "poll" {
        format!(" :rebalance-log [{{:keys [{}]}}]", keys.join(" "))
    } else {
        String::new()
    };
    [("invoke", invocation, more), (end, completion, log.as_str())].map(|(kind, value, more)| {
        format!("{{:type :{kind} :f :{f} :process {process} :value {value}{more}}}\n")
    })
}

fn steps(fields: &[&str]) -> (String, String) {
    let mut invocation = String::new();
    let mut completion = String::new();
    let mut at = 0;
    while at < fields.len() {
        if fields[at] == "s" {
            let [key, value] = [fields[at + 1], fields[at + 2]];
            let offset = fields.get(at + 3).filter(|w| w.parse::<u64>().is_ok() || **w == "-");
            invocation += &format!("[:send {key} {value}] ");
            let known = offset.copied().unwrap_or("-").replace('-', "nil");
            completion += &format!("[:send {key} [{known} {value}]] ");
            at += 3 + usize::from(offset.is_some());
            continue;
        }
        invocation += "[:poll] ";
        completion += "[:poll {";
        at += 1;
        while at < fields.len() && fields[at] != "s" && fields[at] != "p" {
            let key = fields[at];
            let from = at + 1;
            let to =
                (from..fields.len()).find(|i| !fields[*i].contains(':')).unwrap_or(fields.len());
            let pairs = fields[from..to].iter().map(|w| format!("[{}]", w.replace(':', " ")));
            completion += &format!("{key} [{}] ", pairs.collect::<Vec<_>>().join(" "));
            at = to;
        }
        completion += "}] ";
    }
    (format!("[{invocation}]"), format!("[{completion}]"))
}

/// A history of these operations, one after the other.
pub(crate) fn text(lines: &str) -> String {
    lines.split(';').flat_map(events).collect()
}

/// The anomalies in a report: whether they are excused, and the number of cases.
fn found(report: &Report) -> Vec<(Anomaly, bool, usize)> {
    report.found.iter().map(|found| (found.anomaly, found.excused, found.count)).collect()
}

fn check_history(lines: &str) -> Report {
    check(&messages(&text(lines)))
}
