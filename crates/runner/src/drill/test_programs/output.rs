//! The output of a test program: a file with the time of each line, the last lines for the report, and events for the
//! terminal.
//!
//! Invariant: each has a fixed limit, and no known secret.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::drill::context::Context;
use crate::events::Bus;
use firedrill_core::event::EventKind;
use firedrill_core::secret::{files, scrub};
use firedrill_core::transcript::mask;
use firedrill_host::command::OutputSink;
use firedrill_platform::node_log::NodeLog;
use firedrill_record::history::Time;
use firedrill_record::history::test_programs::{LOG_FOLDER, TestProgram};
use firedrill_report::plain;
use firedrill_text::shorten;

/// How many bytes of its end the file keeps. It grows to twice that size before it is shortened.
const FILE_MAX: u64 = 10_000_000;
/// How many bytes of a line are searched for secrets. The file gets only the first half, so no cut splits one.
const LINE_READ: usize = 32_768;
/// The lines in the report, and their characters.
const TAIL_LINES: usize = 30;
const TAIL_WIDTH: usize = 300;
/// How many bytes of a second reach the terminal. A slow one would otherwise let them pile up in memory.
const SHOWN_MAX: usize = 100_000;

#[derive(Debug)]
pub(super) struct OutputLog {
    state: Mutex<State>,
    bus: Arc<Bus>,
    /// The program's name in front of its lines.
    name: String,
}

#[derive(Debug, Default)]
struct State {
    /// `None`: it is complete, or cannot be written.
    file: Option<NodeLog>,
    /// The incomplete last line.
    line: Vec<u8>,
    tail: VecDeque<String>,
    /// The current second of the drill, and the bytes of its lines.
    shown: (u64, usize),
}

impl OutputLog {
    /// Creates the file in a run's folder. A program also runs without it.
    pub fn create(context: &Context, program: &TestProgram) -> OutputLog {
        let folder = context.folder.join(LOG_FOLDER);
        let path = folder.join(format!("{}.log", program.log));
        let file = files::create_folder(&folder).and_then(|()| NodeLog::limited(path, FILE_MAX));
        let state = State { file: file.inspect_err(warn).ok(), ..State::default() };
        let name = match &program.node {
            Some(node) => format!("{} in {node}", program.name),
            None => program.name.clone(),
        };
        OutputLog { state: Mutex::new(state), bus: context.bus.clone(), name }
    }

    /// Ends the output of one run, and returns its last lines.
    pub fn take_tail(&self) -> Vec<String> {
        self.write(b"\n");
        let tail = std::mem::take(&mut self.state.lock().tail);
        tail.iter().map(|line| shorten::text(&mask(&plain(line)), TAIL_WIDTH)).collect()
    }

    pub fn close(&self) {
        if let Some(Err(error)) = self.state.lock().file.take().map(NodeLog::end_whole) {
            warn(&error);
        }
    }
}

fn warn(error: &std::io::Error) {
    tracing::warn!("cannot write the output of a test: {error}");
}

impl OutputSink for OutputLog {
    fn write(&self, bytes: &[u8]) {
        let state = &mut *self.state.lock();
        let time = format!("{:.3}", jiff::Timestamp::now());
        // A progress bar ends its lines with a carriage return.
        let is_line_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
        let mut lines = String::new();
        let mut shown = vec![];
        let second = self.bus.clock.now().since(Time::ZERO).as_secs();
        for part in bytes.split_inclusive(is_line_end) {
            state.line.extend_from_slice(part);
            state.line.truncate(LINE_READ);
            if part.last().is_some_and(is_line_end)
                && let Some(line) = state.end_line()
            {
                lines.extend([&time, " ", line, "\n"]);
                let line = line.to_string();
                shown.extend(state.show(&line, second));
            }
        }
        if !shown.is_empty() {
            self.bus.emit(EventKind::TestOutput { name: self.name.clone(), lines: shown });
        }
        if let Some(Err(error)) = state.file.as_mut().map(|file| file.write(lines.as_bytes())) {
            warn(&error);
            state.file = None;
        }
    }
}

impl State {
    /// Returns a line as the terminal gets it. `None`: this second has had too many.
    fn show(&mut self, line: &str, second: u64) -> Option<String> {
        let before = if self.shown.0 == second { self.shown.1 } else { 0 };
        self.shown = (second, before + line.len());
        if self.shown.1 <= SHOWN_MAX {
            return Some(mask(&plain(line)));
        }
        (before <= SHOWN_MAX).then(|| format!("... (the run's folder {LOG_FOLDER}/ has all lines)"))
    }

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
