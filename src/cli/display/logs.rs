//! Logging with `tracing`: to standard error, filtered by `-q` and `-v` (or `FIREDRILL_LOG`, or `RUST_LOG`), and in
//! full to a file in the run's folder.
//!
//! Logging to the file or to the live view never blocks the drill. Lines go through a bounded queue; if it is full,
//! they are dropped and counted.

use parking_lot::Mutex;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread::JoinHandle;

use tracing::Subscriber;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt};

use crate::cli::args::Verbosity;
use firedrill_core::secret::{files, scrub_bytes};
use firedrill_core::wait;

/// Capacity of each queue, in lines.
const QUEUE: usize = 10_000;

/// The current destinations of log lines.
#[derive(Debug, Clone, Default)]
pub struct Logs {
    /// The live view. If empty, lines go to standard error.
    terminal: Destination,
    /// The log file. If empty, lines are discarded.
    file: Destination,
}

/// Sets up logging for the whole program. Further calls have no effect.
pub fn init(verbosity: Verbosity) -> Logs {
    let logs = Logs::default();
    let requested = ["FIREDRILL_LOG", "RUST_LOG"].iter().find_map(|name| std::env::var(name).ok());
    let _ = subscriber(&logs, verbosity, requested).try_init();
    logs
}

fn subscriber(logs: &Logs, verbosity: Verbosity, requested: Option<String>) -> impl Subscriber {
    let terminal = fmt::layer().with_writer(Stderr(logs.terminal.clone())).with_ansi(false);
    let terminal = if verbosity.verbose > 0 || requested.is_some() {
        terminal.with_timer(fmt::time::uptime()).boxed()
    } else {
        terminal.event_format(BetweenEvents).boxed()
    };
    let terminal = terminal.with_filter(filter(verbosity, requested));
    let in_full = Targets::new()
        .with_default(tracing::Level::INFO)
        .with_target("firedrill", tracing::Level::DEBUG);
    let file = fmt::layer().with_writer(logs.file.clone()).with_ansi(false).with_filter(in_full);
    tracing_subscriber::registry().with(terminal).with(file)
}

/// The format of a line among the events of a drill, which have the only clock.
struct BetweenEvents;

impl<S, N> fmt::FormatEvent<S, N> for BetweenEvents
where
    S: Subscriber + for<'a> tracing_subscriber::registry::LookupSpan<'a>,
    N: for<'a> fmt::FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &fmt::FmtContext<'_, S, N>,
        mut writer: fmt::format::Writer<'_>,
        event: &tracing::Event<'_>,
    ) -> std::fmt::Result {
        let label = match *event.metadata().level() {
            tracing::Level::ERROR => "error",
            tracing::Level::WARN => "warning",
            _ => "",
        };
        write!(writer, "{label:>12}  ")?;
        context.field_format().format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

/// The filter from the environment, or else from `-q` and `-v`.
fn filter(verbosity: Verbosity, requested: Option<String>) -> Targets {
    let level = match (verbosity.quiet, verbosity.verbose) {
        // kube_runtime warns about watches without permission. firedrill reports these itself.
        (true, _) => "error",
        (false, 0) => &format!("warn,kube_runtime=error,{}=info", wait::LOG_TARGET),
        (false, 1) => "warn,kube_runtime=error,firedrill=info,firedrill_store=info",
        (false, 2) => "info,firedrill=debug,firedrill_store=debug",
        (false, _) => "debug,firedrill=trace,firedrill_store=trace",
    };
    let requested = requested.unwrap_or_default();
    // Ignore invalid parts of the filter: a typo must not stop a drill.
    let parts = requested.split(',').map(str::trim).filter(|part| !part.is_empty());
    let parts: Vec<&str> = parts.filter(|part| part.parse::<Targets>().is_ok()).collect();
    let filter = if parts.is_empty() { level } else { &parts.join(",") };
    filter.parse().unwrap_or_default()
}

impl Logs {
    /// Also writes log lines to this file until the guard is dropped. Fails if the file cannot be created.
    pub fn to_file(&self, path: &Path) -> io::Result<ToFile> {
        let mut out = BufWriter::new(files::create(path)?);
        let (sender, lines) = sync_channel::<Vec<u8>>(QUEUE);
        let writer = std::thread::Builder::new().name("logs".into()).spawn(move || {
            while let Ok(line) = lines.recv() {
                // A full disk must not end the drill. The history records the problem.
                let _ = out.write_all(&line);
                for line in lines.try_iter() {
                    let _ = out.write_all(&line);
                }
                let _ = out.flush();
            }
        })?;
        self.file.open(sender);
        Ok(ToFile { destination: self.file.clone(), writer: Some(writer) })
    }

    /// Sends the log lines for standard error to this channel until [`Logs::restore`].
    pub fn divert(&self) -> Receiver<Vec<u8>> {
        let (sender, lines) = sync_channel(QUEUE);
        self.terminal.open(sender);
        lines
    }

    /// Sends log lines to standard error again.
    pub fn restore(&self) {
        self.terminal.close();
    }
}

/// Keeps a log file open. Dropping it writes all queued lines and closes the file.
#[derive(Debug)]
pub struct ToFile {
    destination: Destination,
    writer: Option<JoinHandle<()>>,
}

impl Drop for ToFile {
    fn drop(&mut self) {
        let lost = self.destination.lost.swap(0, Ordering::Relaxed);
        if lost > 0 {
            tracing::warn!(
                lost,
                "log lines were not written to the file, because its queue was full"
            );
        }
        self.destination.close();
        if let Some(writer) = self.writer.take() {
            let _ = writer.join();
        }
    }
}

/// An optional destination for log lines, with its count of dropped lines.
#[derive(Debug, Clone, Default)]
struct Destination {
    sender: Arc<Mutex<Option<SyncSender<Vec<u8>>>>>,
    lost: Arc<AtomicU64>,
}

impl Destination {
    fn open(&self, sender: SyncSender<Vec<u8>>) {
        *self.sender.lock() = Some(sender);
    }
    fn close(&self) {
        *self.sender.lock() = None;
    }
    /// Queues the line, or counts it as dropped if the queue is full. Returns false if there is no receiver.
    fn put(&self, line: &[u8]) -> bool {
        let sender = self.sender.lock();
        let Some(sender) = sender.as_ref() else { return false };
        match sender.try_send(scrub_bytes(line).into_owned()) {
            Ok(()) => true,
            Err(TrySendError::Full(_)) => {
                self.lost.fetch_add(1, Ordering::Relaxed);
                true
            }
            Err(TrySendError::Disconnected(_)) => false,
        }
    }
}

/// `tracing` writes each event with a single call.
impl Write for Destination {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.put(line);
        Ok(line.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for Destination {
    type Writer = Destination;
    fn make_writer(&'a self) -> Destination {
        self.clone()
    }
}

/// Standard error, unless the live view receives the lines.
#[derive(Debug, Clone)]
struct Stderr(Destination);

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if !self.0.put(line) {
            // A closed standard error must not stop a drill.
            let _ = io::stderr().write_all(&scrub_bytes(line));
        }
        Ok(line.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for Stderr {
    type Writer = Stderr;
    fn make_writer(&'a self) -> Stderr {
        self.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs one line per level, and returns the levels that reached the user and the file.
    fn logged(verbosity: Verbosity, requested: Option<&str>) -> (Vec<String>, Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("firedrill.log");
        let logs = Logs::default();
        let lines = logs.divert();
        let file = logs.to_file(&path).unwrap();
        let subscriber = subscriber(&logs, verbosity, requested.map(String::from));
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(target: "firedrill::drill", "of-warn");
            tracing::info!(target: "firedrill::drill", "of-info");
            tracing::debug!(target: "firedrill::drill", "of-debug");
            tracing::debug!(target: "hyper", "of-others");
        });
        drop(file);
        let levels = ["of-warn", "of-info", "of-debug", "of-others"];
        let seen = |text: &str| {
            levels.iter().filter(|l| text.contains(**l)).map(|l| l.to_string()).collect()
        };
        let terminal: Vec<u8> = lines.try_iter().flatten().collect();
        let file = std::fs::read_to_string(&path).unwrap();
        (seen(&String::from_utf8(terminal).unwrap()), seen(&file))
    }

    #[test]
    fn verbosity_filters_stderr_but_not_the_file() {
        let (quiet, full) = logged(Verbosity { quiet: true, verbose: 0 }, None);
        assert_eq!((quiet.len(), full.len()), (0, 3));
        assert_eq!(logged(Verbosity::default(), None).0, ["of-warn"]);
        assert_eq!(logged(Verbosity { quiet: false, verbose: 1 }, None).0, ["of-warn", "of-info"]);
        assert_eq!(logged(Verbosity { quiet: false, verbose: 3 }, None).0.len(), 4);
        assert_eq!(logged(Verbosity::default(), Some("firedrill=debug")).0.len(), 3);
        assert_eq!(logged(Verbosity::default(), Some("firedrill=debug, hyper=loud")).0.len(), 3);
        assert_eq!(logged(Verbosity::default(), Some(" ")).0, ["of-warn"]);
    }

    #[test]
    fn closing_the_file_writes_all_lines() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("firedrill.log");
        let logs = Logs::default();
        let file = logs.to_file(&path).unwrap();
        let mut destination = logs.file.clone();
        for i in 0..1_000 {
            destination.write_all(format!("line {i}\n").as_bytes()).unwrap();
        }
        drop(file);
        destination.write_all(b"too late\n").unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(text.lines().count(), 1_000);
        assert!(text.ends_with("line 999\n"));
    }

    #[test]
    fn full_queue_drops_and_counts_lines() {
        let logs = Logs::default();
        let lines = logs.divert();
        for _ in 0..QUEUE + 5 {
            assert!(logs.terminal.put(b"x"));
        }
        assert_eq!(logs.terminal.lost.load(Ordering::Relaxed), 5);
        assert_eq!(lines.try_iter().count(), QUEUE);
        logs.restore();
        assert!(!logs.terminal.put(b"x"), "lines still go to the view");
    }

    #[test]
    fn uncreatable_file_is_an_error() {
        assert!(Logs::default().to_file(Path::new("/dev/null/x/firedrill.log")).is_err());
    }
}
