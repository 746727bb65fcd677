//! Finds the lines of the nodes' logs around each fault.
//!
//! Docker and Kubernetes put a time before each line. Local nodes write straight to their files, so the runner notes
//! how many lines each log has at each injection and heal.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::events::{self, Subscriber};
use firedrill_core::event::EventKind;
use firedrill_core::secret::files;
use firedrill_record::history::{FaultSpan, Record};
use firedrill_report::html::LogExcerpt;

/// The file with a [`Mark`] in each line.
const MARKS_FILE: &str = "log-marks.jsonl";
/// How many lines before and after an injection or a heal are shown.
const BEFORE: usize = 3;
const AFTER: usize = 15;
/// For how many faults, and for how many nodes.
const FAULTS_MAX: usize = 50;
const NODES_MAX: usize = 20;
/// How much of a log is read, in bytes.
const LOG_MAX: u64 = 200_000_000;

/// The lengths of the logs just before a change.
#[derive(Serialize, Deserialize)]
struct Mark {
    fault: u32,
    is_heal: bool,
    lines: BTreeMap<String, usize>,
}

/// A subscriber that writes the marks, in a thread of its own. Without them, a report shows the end of each log.
pub(crate) fn marker(folder: &Path) -> io::Result<Subscriber> {
    use EventKind::{Healing, Injecting};
    let (subscriber, mut events) =
        events::subscribe(|kind| matches!(kind, Injecting { .. } | Healing { .. }));
    let (mut marks, logs) = (files::create(&folder.join(MARKS_FILE))?, folder.join("nodes"));
    let mut counted: BTreeMap<String, (File, usize)> = BTreeMap::new();
    let mut mark = move |fault, is_heal| -> io::Result<()> {
        for path in fs::read_dir(&logs)?.flatten().map(|entry| entry.path()) {
            let node = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            let (file, lines) = match counted.remove(&node) {
                Some(known) => known,
                None => (File::open(&path)?, 0),
            };
            let more = count_lines(&file)?;
            counted.insert(node, (file, lines + more));
        }
        let lines = counted.iter().map(|(node, (_, lines))| (node.clone(), *lines)).collect();
        marks.write_all((serde_json::to_string(&Mark { fault, is_heal, lines })? + "\n").as_bytes())
    };
    std::thread::Builder::new().name("log-marks".into()).spawn(move || {
        while let Some(event) = events.blocking_recv() {
            if let Injecting { id, .. } | Healing { id } = event.kind {
                let _ = mark(id, matches!(event.kind, Healing { .. }));
            }
        }
    })?;
    Ok(subscriber)
}

/// Counts the line breaks from the file's position to its end.
fn count_lines(file: &File) -> io::Result<usize> {
    let (mut reader, mut lines) = (BufReader::new(file), 0);
    while let part @ [_, ..] = reader.fill_buf()? {
        let length = part.len();
        lines += memchr::memchr_iter(b'\n', part).count();
        reader.consume(length);
    }
    Ok(lines)
}

/// The excerpts of a run. Those of the affected nodes come first.
pub(crate) fn excerpts(folder: &Path, record: &Record) -> Vec<LogExcerpt> {
    let marks = fs::read_to_string(folder.join(MARKS_FILE)).unwrap_or_default();
    let marks: Vec<Mark> =
        marks.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let faults = || record.faults.iter().filter(|fault| fault.injected.is_some()).take(FAULTS_MAX);
    let mut nodes: Vec<_> = record.header.inventory.ids().collect();
    nodes.sort_by_cached_key(|node| !faults().any(|fault| fault.nodes.contains(node)));
    let began: Option<Timestamp> = record.header.began.parse().ok();
    let mut all = vec![];
    for node in nodes.into_iter().take(NODES_MAX).map(ToString::to_string) {
        let text = read_log(&folder.join("nodes"), &node).unwrap_or_default();
        let lines: Vec<&[u8]> = text.split_inclusive(|byte| *byte == b'\n').collect();
        let Some(last) = lines.last() else { continue };
        let position = |fault: &FaultSpan, is_heal: bool| {
            let mark = marks.iter().find(|mark| (mark.fault, mark.is_heal) == (fault.id, is_heal));
            let change = if is_heal { &fault.healed } else { &fault.injected };
            let by_time = || {
                let at =
                    began?.checked_add(Duration::from_nanos(change.as_ref()?.issued.0)).ok()?;
                time_of(last)?;
                Some(lines.partition_point(|line| time_of(line).is_none_or(|time| time < at)))
            };
            mark.and_then(|mark| mark.lines.get(&node).copied()).or_else(by_time)
        };
        for (at, fault) in faults().enumerate() {
            let changes = [(false, "the injection begins"), (true, "the heal begins")];
            let places = changes.map(|(is_heal, text)| Some((position(fault, is_heal)?, text)));
            let lines = match places {
                [None, _] if at > 0 => continue,
                [None, _] => {
                    let text = "this log has no times; these are its last lines";
                    select(&lines, &[(lines.len().saturating_sub(AFTER), text)])
                }
                places => select(&lines, &places.into_iter().flatten().collect::<Vec<_>>()),
            };
            all.push(LogExcerpt { fault: fault.id, node: node.clone(), lines });
        }
    }
    all
}

/// Follows no link and no path in the name, because the folder may come from another machine.
fn read_log(folder: &Path, node: &str) -> Option<Vec<u8>> {
    let path = folder.join(format!("{node}.log"));
    let kind = |path: &Path| fs::symlink_metadata(path).ok().map(|found| found.file_type());
    let is_own = !node.contains('/') && kind(folder)?.is_dir() && kind(&path)?.is_file();
    let mut text = vec![];
    is_own.then(|| File::open(path))?.ok()?.take(LOG_MAX).read_to_end(&mut text).ok()?;
    Some(text)
}

/// The time that Docker or Kubernetes has put before a line.
pub(crate) fn time_of(line: &[u8]) -> Option<Timestamp> {
    std::str::from_utf8(line.split(|byte| *byte == b' ').next()?).ok()?.trim_end().parse().ok()
}

/// The lines around these positions, which are in order, each with its remark.
fn select(lines: &[&[u8]], places: &[(usize, &str)]) -> Vec<String> {
    let text = |line: &&[u8]| String::from_utf8_lossy(line).trim_end().to_string();
    let (mut selected, mut done) = (vec![], 0);
    for (number, (at, remark)) in places.iter().enumerate() {
        let at = (*at).clamp(done, lines.len());
        let from = at.saturating_sub(BEFORE).max(done);
        if from > done && number > 0 {
            selected.push(format!("[firedrill: {} lines are left out]", from - done));
        }
        let next = places.get(number + 1).map_or(usize::MAX, |(next, _)| *next);
        done = (at + AFTER).min(next).clamp(at, lines.len());
        selected.extend(lines[from..at].iter().map(text));
        selected.push(format!("[firedrill: {remark}]"));
        selected.extend(lines[at..done].iter().map(text));
    }
    selected
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_around_close_changes_appear_once() {
        let numbers: Vec<String> = (0..60).map(|n| format!("{n}\n")).collect();
        let lines: Vec<&[u8]> = numbers.iter().map(String::as_bytes).collect();
        let close = select(&lines[..8], &[(4, "a"), (6, "b")]).join(" ");
        assert_eq!(close, "1 2 3 [firedrill: a] 4 5 [firedrill: b] 6 7");
        let far = select(&lines, &[(0, "a"), (99, "b")]).join(" ");
        assert!(
            far.ends_with("14 [firedrill: 42 lines are left out] 57 58 59 [firedrill: b]"),
            "{far}"
        );
    }
}
