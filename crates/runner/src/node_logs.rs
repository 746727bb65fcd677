//! Reads the nodes' logs, with the time of each line.
//!
//! Docker and Kubernetes put a time before each line. Local nodes write straight to their files, so the runner notes in
//! *marks* how many lines each log has at short intervals.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use firedrill_core::secret::files;
use firedrill_record::history::test_programs::LOG_FOLDER;
use firedrill_record::history::{Record, Time};
use firedrill_report::logs::{Line, Logs, Search};

/// The file with a [`Mark`] in each line.
const MARKS_FILE: &str = "log-marks.jsonl";
/// How often the logs are measured.
const INTERVAL: Duration = Duration::from_millis(50);
/// How much of a log is read, in bytes.
const LOG_MAX: u64 = 200_000_000;

/// The lengths of the logs that have grown.
#[derive(Serialize, Deserialize)]
struct Mark {
    #[serde(flatten)]
    time: MarkTime,
    lines: BTreeMap<String, usize>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum MarkTime {
    /// In milliseconds of Unix time.
    Unix { unix_ms: i64 },
    /// Earlier releases have marks only before each injection and heal.
    Change { fault: u32, is_heal: bool },
}

/// Writes the marks in a thread of its own, until the returned value is dropped.
pub(crate) fn write_marks(folder: &Path) -> io::Result<mpsc::Sender<()>> {
    let mut marks = files::create(&folder.join(MARKS_FILE))?;
    let logs = folder.join("nodes");
    let mut counted: BTreeMap<String, (File, usize)> = BTreeMap::new();
    let mut mark = move || -> io::Result<()> {
        let mut lines = BTreeMap::new();
        for path in fs::read_dir(&logs)?.flatten().map(|entry| entry.path()) {
            let node = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            let (file, count) = match counted.remove(&node) {
                Some(known) => known,
                None => (File::open(&path)?, 0),
            };
            let more = count_lines(&file)?;
            lines.extend((more > 0).then(|| (node.clone(), count + more)));
            counted.insert(node, (file, count + more));
        }
        if lines.is_empty() {
            return Ok(());
        }
        let time = MarkTime::Unix { unix_ms: Timestamp::now().as_millisecond() };
        marks.write_all((serde_json::to_string(&Mark { time, lines })? + "\n").as_bytes())
    };
    let (sender, end) = mpsc::channel();
    std::thread::Builder::new().name("log-marks".into()).spawn(move || {
        while end.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let _ = mark(); // the folder exists only after the nodes have started
        }
    })?;
    Ok(sender)
}

/// Counts the line breaks from the file's position to its end.
fn count_lines(file: &File) -> io::Result<usize> {
    let mut reader = BufReader::new(file);
    let mut lines = 0;
    while let part @ [_, ..] = reader.fill_buf()? {
        let length = part.len();
        lines += memchr::memchr_iter(b'\n', part).count();
        reader.consume(length);
    }
    Ok(lines)
}

/// Searches the logs in a run's folder, one at a time.
pub(crate) fn search(
    folder: &Path,
    record @ Record { tests, .. }: &Record,
    search: &Search,
) -> Logs {
    let marks = read_marks(folder);
    let mut logs = Logs::default();
    let began: Timestamp = record.header.began.parse().unwrap_or_default();
    let has_times = record.header.layout().abilities().has_containers;
    let is_coarse = !has_times && !marks.iter().any(|m| matches!(m.time, MarkTime::Unix { .. }));
    // The nodes stop after the load, and a dead runner writes no marks.
    let end = if is_coarse { record.load.and_then(|load| load.ended) } else { None };
    for node in record.header.inventory.ids().map(|node| node.as_str()) {
        let log = read_log(&folder.join("nodes"), node).unwrap_or_default();
        let lines = if has_times {
            container_lines(&log, began)
        } else {
            let lengths = marks
                .iter()
                .filter_map(|mark| Some((*mark.lines.get(node)?, mark.time.of(record, began)?)));
            marked_lines(&log, lengths, end)
        };
        logs.add(node, &lines, search);
    }
    for program in tests {
        let log = read_log(&folder.join(LOG_FOLDER), &program.log).unwrap_or_default();
        logs.add_output(&program.label(), &program_lines(&log, began), search);
    }
    logs.has_coarse_times = is_coarse;
    logs
}

/// The marks in a run's folder that can be read.
fn read_marks(folder: &Path) -> Vec<Mark> {
    let text = fs::read_to_string(folder.join(MARKS_FILE)).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// The lines of a log in which Docker or Kubernetes has put a time before each.
fn container_lines(log: &[u8], began: Timestamp) -> Vec<Line<'_>> {
    let mut lines = vec![];
    let mut at = Time::ZERO;
    for mut text in split_lines(log) {
        // The lines of a message that the engine has split have no time, and get the previous one.
        if let Some(time) = time_of(text) {
            at = since(began, time);
            text = after_time(text).unwrap_or_default();
        }
        lines.push(Line { at, text });
    }
    lines
}

/// The lines of a log without times, each with the time of the first mark that counts it. `lengths`: the log's number
/// of lines at each mark. The lines after the last mark get the time `end`, or else that of the previous line.
fn marked_lines(
    log: &[u8],
    mut lengths: impl Iterator<Item = (usize, Time)>,
    end: Option<Time>,
) -> Vec<Line<'_>> {
    let mut lines = vec![];
    let mut mark = lengths.next();
    let mut at = Time::ZERO;
    for (index, text) in split_lines(log).enumerate() {
        while mark.is_some_and(|(length, _)| length <= index) {
            mark = lengths.next();
        }
        at = match mark {
            Some((_, time)) => time,
            None => end.unwrap_or(at),
        };
        lines.push(Line { at, text });
    }
    lines
}

/// The lines of a test program's output that have a time and a text.
fn program_lines(log: &[u8], began: Timestamp) -> Vec<Line<'_>> {
    let mut lines = vec![];
    for line in split_lines(log) {
        if let Some(text) = after_time(line)
            && let Some(time) = time_of(line)
        {
            lines.push(Line { at: since(began, time), text });
        }
    }
    lines
}

/// Splits a log at its line breaks, like `split`, but faster. The last part may be empty.
fn split_lines(log: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut start = 0;
    memchr::memchr_iter(b'\n', log).chain([log.len()]).map(move |end| {
        let line = &log[start..end];
        start = end + 1;
        line
    })
}

/// The rest of a line that begins with a time. `None`: it has no space.
fn after_time(line: &[u8]) -> Option<&[u8]> {
    let space = memchr::memchr(b' ', line)?;
    Some(&line[space + 1..])
}

fn since(began: Timestamp, time: Timestamp) -> Time {
    Time::after_start(time.duration_since(began).try_into().unwrap_or_default())
}

impl MarkTime {
    fn of(&self, record: &Record, began: Timestamp) -> Option<Time> {
        match *self {
            MarkTime::Unix { unix_ms } => {
                Some(since(began, Timestamp::from_millisecond(unix_ms).ok()?))
            }
            MarkTime::Change { fault, is_heal } => {
                let fault = record.faults.iter().find(|other| other.id == fault)?;
                let change = if is_heal { &fault.healed } else { &fault.injected };
                Some(change.as_ref()?.issued - Duration::from_nanos(1))
            }
        }
    }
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
