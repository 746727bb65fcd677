//! Terminal output. Data (results, listings, plans) go to standard output, everything else to standard error.
//!
//! Whether to use colour depends on `NO_COLOR`, `CLICOLOR`, `CLICOLOR_FORCE`, `CI` and on whether the output is a
//! terminal; `anstream` decides. A closed pipe (`| head`) ends the output without an error.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::LazyLock;

use anstream::AutoStream;
use anstream::ColorChoice;

use firedrill_core::secret::scrub;
use firedrill_report::text::Colour;

use crate::cli::args::Verbosity;

/// Standard output cannot be written, for example because the disk is full.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to standard output: {0}")]
pub struct OutputError(#[from] io::Error);

/// Colour support of standard output, cached because there may be many results.
static STDOUT: LazyLock<ColorChoice> = LazyLock::new(|| AutoStream::choice(&io::stdout()));

/// Writes data to standard output.
pub fn data(text: &str) -> Result<(), OutputError> {
    let text = &*scrub(text);
    // Skip the search for colour codes if there are none.
    let written = if text.contains('\u{1b}') {
        write_all(&mut AutoStream::new(io::stdout(), *STDOUT), text)
    } else {
        write_all(&mut io::stdout(), text)
    };
    quiet_pipe(written).map_err(OutputError)
}

/// Writes a message to standard error. Errors are ignored.
pub fn say(line: &str) {
    let _ = write_all(&mut AutoStream::auto(io::stderr()), &format!("{}\n", scrub(line)));
}

/// Whether a user watches: standard input and standard error are terminals, and this is not a CI job.
pub(crate) fn is_attended() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal() && !in_ci()
}

/// Whether a user can answer a question, also if a pipe or a script is in between.
pub(crate) fn can_ask() -> bool {
    is_attended() || !in_ci() && controlling_terminal().is_some()
}

/// The controlling terminal, unless this process is in its background, where reading would stop it.
fn controlling_terminal() -> Option<File> {
    let terminal = File::options().read(true).write(true).open("/dev/tty").ok()?;
    (is_foreground_of(&terminal) == Some(true)).then_some(terminal)
}

/// Whether this process may read from its terminal. `None`: the input is none, or its process group is outside this PID
/// namespace.
pub(crate) fn is_in_foreground() -> Option<bool> {
    is_foreground_of(io::stdin())
}

/// `getpgrp` comes last, because rustix must not get the 0 of a group outside this PID namespace.
fn is_foreground_of(terminal: impl AsFd) -> Option<bool> {
    rustix::termios::tcgetpgrp(terminal).ok().map(|group| group == rustix::process::getpgrp())
}

/// Whether this is a CI job, whose output goes to a log.
pub(crate) fn in_ci() -> bool {
    is_set("CI")
}

/// Shows a description and asks a question. Only `y` and `yes` mean yes; the end of the input means no.
pub(crate) fn confirm(description: &str, question: &str) -> bool {
    let prompt = format!("{}\n{question} [y/N] ", scrub(description));
    if is_attended() {
        return ask(&prompt, &mut AutoStream::auto(io::stderr()), io::stdin().lock());
    }
    controlling_terminal()
        .is_some_and(|terminal| ask(&prompt, &mut &terminal, BufReader::new(&terminal)))
}

fn ask(prompt: &str, output: &mut impl Write, mut input: impl BufRead) -> bool {
    let _ = write_all(output, prompt);
    let mut answer = String::new();
    let read = input.read_line(&mut answer);
    if !answer.ends_with('\n') {
        // After Ctrl-D, the cursor is still on the line of the question.
        let _ = write_all(output, "\n");
    }
    read.is_ok() && is_yes(&answer)
}

fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

/// Whether an environment variable is set to a value other than an empty one, `0` or `false`.
fn is_set(name: &str) -> bool {
    std::env::var_os(name)
        .is_some_and(|value| !value.is_empty() && value != "0" && value != "false")
}

fn write_all(out: &mut impl Write, text: &str) -> io::Result<()> {
    out.write_all(text.as_bytes())?;
    out.flush()
}

fn quiet_pipe(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(e) if e.kind() == ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

/// Whether to use colour on standard output.
pub fn stdout_colour() -> Colour {
    match *STDOUT {
        ColorChoice::Never => Colour::No,
        _ => Colour::Yes,
    }
}

/// Whether to use colour on standard error.
pub(crate) fn stderr_colour() -> bool {
    AutoStream::choice(&io::stderr()) != ColorChoice::Never
}

/// How to display a drill in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Show {
    /// A status view at the bottom of the terminal, redrawn continuously.
    Live,
    /// Lines with timestamps.
    Lines,
    /// No display.
    Nothing,
}

/// The inputs for choosing the display.
#[derive(Debug, Clone, Copy)]
struct Facts {
    quiet: bool,
    verbose: bool,
    /// Whether standard input, output and error are all terminals. The view queries the cursor position on one and
    /// draws on another.
    terminals: bool,
    ci: bool,
    dumb: bool,
}

fn decide(facts: Facts) -> Show {
    match facts {
        Facts { quiet: true, .. } => Show::Nothing,
        // Frequent log lines would disrupt the view, and a CI's terminal only records.
        Facts { verbose: true, .. } | Facts { ci: true, .. } | Facts { dumb: true, .. } => {
            Show::Lines
        }
        Facts { terminals: true, .. } => Show::Live,
        _ => Show::Lines,
    }
}

/// Chooses the display for this environment.
pub fn show(verbosity: Verbosity) -> Show {
    decide(Facts {
        quiet: verbosity.quiet,
        verbose: verbosity.verbose > 0,
        terminals: io::stdout().is_terminal()
            && io::stderr().is_terminal()
            && io::stdin().is_terminal(),
        ci: in_ci(),
        dumb: std::env::var_os("TERM").is_none_or(|term| term == "dumb"),
    })
}

/// Whether this is a GitHub Actions job, which supports annotations and a Markdown summary.
pub fn on_github() -> bool {
    std::env::var("GITHUB_ACTIONS").is_ok_and(|v| v == "true")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERMINAL: Facts =
        Facts { quiet: false, verbose: false, terminals: true, ci: false, dumb: false };

    #[test]
    fn live_view_requires_an_interactive_terminal() {
        assert_eq!(decide(TERMINAL), Show::Live);
        assert_eq!(decide(Facts { terminals: false, ..TERMINAL }), Show::Lines);
        assert_eq!(decide(Facts { ci: true, ..TERMINAL }), Show::Lines);
        assert_eq!(decide(Facts { dumb: true, ..TERMINAL }), Show::Lines);
        assert_eq!(decide(Facts { verbose: true, ..TERMINAL }), Show::Lines);
        assert_eq!(decide(Facts { quiet: true, ..TERMINAL }), Show::Nothing);
    }

    #[test]
    fn only_yes_confirms() {
        assert!(["y\n", "Y\n", " yes \r\n", "YES"].into_iter().all(is_yes));
        assert!(!["", "\n", "n\n", "no\n", "yeah\n", "y y\n"].into_iter().any(is_yes));
    }

    #[test]
    fn closed_pipe_is_ignored_but_full_disk_is_an_error() {
        assert!(quiet_pipe(Err(ErrorKind::BrokenPipe.into())).is_ok());
        assert!(quiet_pipe(Err(ErrorKind::StorageFull.into())).is_err());
    }
}
