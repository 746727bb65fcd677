//! The output of a test program: a file with the time of each line, and the last lines for the report.
//!
//! Invariant: both have a fixed limit, and no known secret.

use std::collections::VecDeque;
use std::path::Path;

use parking_lot::Mutex;

use firedrill_agent::command::OutputSink;
use firedrill_core::secret::{files, scrub};
use firedrill_core::transcript::mask;
use firedrill_record::history::test_programs::LOG_FOLDER;
use firedrill_record::shorten;
use firedrill_report::plain;
use firedrill_target::node_log::NodeLog;

/// How many bytes of its end the file keeps. It grows to twice that size before it is shortened.
const FILE_MAX: u64 = 10_000_000;
/// How many bytes of a line are searched for secrets. The file gets only the first half, so no cut splits one.
const LINE_READ: usize = 32_768;
/// The lines in the report, and their characters.
const TAIL_LINES: usize = 30;
const TAIL_WIDTH: usize = 300;

#[derive(Debug)]
pub(super) struct OutputLog(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// `None`: it is complete, or cannot be written.
    file: Option<NodeLog>,
    /// The incomplete last line.
    line: Vec<u8>,
    tail: VecDeque<String>,
}

impl OutputLog {
    /// Creates the file in a run's folder. A program also runs without it.
    pub fn create(run: &Path, name: &str) -> OutputLog {
        let folder = run.join(LOG_FOLDER);
        let path = folder.join(format!("{name}.log"));
        let file = files::create_folder(&folder).and_then(|()| NodeLog::limited(path, FILE_MAX));
        OutputLog(Mutex::new(State { file: file.inspect_err(warn).ok(), ..State::default() }))
    }

    /// Ends the output of one run, and returns its last lines.
    pub fn take_tail(&self) -> Vec<String> {
        self.write(b"\n");
        let tail = std::mem::take(&mut self.0.lock().tail);
        tail.iter().map(|line| shorten::text(&mask(&plain(line)), TAIL_WIDTH)).collect()
    }

    pub fn close(&self) {
        if let Some(Err(error)) = self.0.lock().file.take().map(NodeLog::end_whole) {
            warn(&error);
        }
    }
}

fn warn(error: &std::io::Error) {
    tracing::warn!("cannot write the output of a test: {error}");
}

impl OutputSink for OutputLog {
    fn write(&self, bytes: &[u8]) {
        let state = &mut *self.0.lock();
        let time = format!("{:.3}", jiff::Timestamp::now());
        // A progress bar ends its lines with a carriage return.
        let is_line_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
        let mut lines = String::new();
        for part in bytes.split_inclusive(is_line_end) {
            state.line.extend_from_slice(part);
            state.line.truncate(LINE_READ);
            if part.last().is_some_and(is_line_end)
                && let Some(line) = state.end_line()
            {
                lines.extend([&time, " ", line, "\n"]);
            }
        }
        if let Some(Err(error)) = state.file.as_mut().map(|file| file.write(lines.as_bytes())) {
            warn(&error);
            state.file = None;
        }
    }
}

impl State {
    /// Moves the last line to the tail, and returns it. `None`: it is empty.
    fn end_line(&mut self) -> Option<&str> {
        let mut line = scrub(String::from_utf8_lossy(&self.line).trim_end()).into_owned();
        self.line.clear();
        if line.is_empty() {
            return None;
        }
        line.truncate(line.floor_char_boundary(LINE_READ / 2));
        if self.tail.len() == TAIL_LINES {
            self.tail.pop_front();
        }
        self.tail.push_back(line);
        self.tail.back().map(String::as_str)
    }
}
