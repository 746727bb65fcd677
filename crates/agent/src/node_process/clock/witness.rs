//! A process that reports the time it reads, to verify a skew from the inside.
//!
//! Invariant: the report is compared with the correct time before and after it, so each measurement has a known
//! uncertainty. The calling process must not be skewed.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::time::{ClockId, Timespec, clock_gettime};

/// A running witness. It ends when this value is dropped.
#[derive(Debug)]
pub struct Witness {
    child: Child,
    input: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
}

/// The measured offsets of a process's clocks, with their uncertainty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Measured {
    /// Offset of the wall clock in nanoseconds.
    pub wall: i64,
    /// Offset of the monotonic clock in nanoseconds; always close to zero.
    pub monotonic: i64,
    /// Duration of the measurement. The error of each offset is at most half of it.
    pub width: Duration,
}

impl Witness {
    /// Starts a witness. The command must call [`run_witness`].
    pub fn start(mut command: Command) -> io::Result<Witness> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let input = child.stdin.take();
        let answers = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(Witness { child, input, answers: BufReader::new(answers) })
    }

    /// Returns its process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Measures its clocks.
    pub fn measure(&mut self) -> io::Result<Measured> {
        let input = self.input.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        let now = |clock| nanoseconds(clock_gettime(clock));
        let before = (now(ClockId::Realtime), now(ClockId::Monotonic));
        input.write_all(b"\n")?;
        let mut line = String::new();
        // Skip other output, for example from a test harness.
        while !line.starts_with(WALL) {
            line.clear();
            if self.answers.read_line(&mut line)? == 0 {
                return Err(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "the process that reads the clock ended",
                ));
            }
        }
        let after = (now(ClockId::Realtime), now(ClockId::Monotonic));
        let unexpected = || {
            io::Error::other(format!(
                "unexpected output of the process that reads the clock, `{}`",
                line.trim_end()
            ))
        };
        let wall = parse_clock(&line, WALL).ok_or_else(unexpected)?;
        let monotonic = parse_clock(&line, MONOTONIC).ok_or_else(unexpected)?;
        let middle = |a: i64, b: i64| a + (b - a) / 2;
        Ok(Measured {
            wall: wall - middle(before.0, after.0),
            monotonic: monotonic - middle(before.1, after.1),
            width: Duration::from_nanos((after.1 - before.1).unsigned_abs()),
        })
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        self.input = None;
        let _ = self.child.kill(); // it may have exited already
        let _ = self.child.wait();
    }
}

const WALL: &str = "wall=";
const MONOTONIC: &str = "monotonic=";

/// Runs a witness. It answers each line of input with its wall and monotonic clock, in seconds and nanoseconds, until
/// the input ends.
pub fn run_witness(requests: impl BufRead, mut answers: impl Write) -> io::Result<()> {
    for request in requests.lines() {
        request?;
        let wall = clock_gettime(ClockId::Realtime);
        let monotonic = clock_gettime(ClockId::Monotonic);
        let text = |time: Timespec| format!("{}.{:09}", time.tv_sec, time.tv_nsec);
        writeln!(answers, "{WALL}{} {MONOTONIC}{}", text(wall), text(monotonic))?;
        answers.flush()?;
    }
    Ok(())
}

/// Parses a clock in an answer and returns nanoseconds; `None` if it is missing, or its fraction is not nine digits.
fn parse_clock(line: &str, name: &str) -> Option<i64> {
    let value = line.split_ascii_whitespace().find_map(|word| word.strip_prefix(name))?;
    let (seconds, rest) = value.split_once('.')?;
    let rest = (rest.len() == 9).then(|| rest.parse::<u32>().ok())??;
    seconds.parse::<i64>().ok()?.checked_mul(1_000_000_000)?.checked_add(i64::from(rest))
}

fn nanoseconds(time: Timespec) -> i64 {
    time.tv_sec.saturating_mul(1_000_000_000).saturating_add(time.tv_nsec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_and_normalised_answers_are_accepted() {
        assert_eq!(
            parse_clock("wall=12.000000034 monotonic=5.999999999", WALL),
            Some(12_000_000_034)
        );
        assert_eq!(
            parse_clock("wall=12.000000034 monotonic=5.999999999", MONOTONIC),
            Some(5_999_999_999)
        );
        assert_eq!(parse_clock("wall=12.1000000000 monotonic=5.0", WALL), None);
        assert_eq!(parse_clock("wall=12.-00000001", WALL), None);
        assert_eq!(parse_clock("wall=12", WALL), None);
        assert_eq!(parse_clock("", WALL), None);
    }

    #[test]
    fn witness_answers_every_line() {
        let mut answers = vec![];
        run_witness(&b"\n\n"[..], &mut answers).unwrap();
        let answers = String::from_utf8(answers).unwrap();
        assert_eq!(answers.lines().count(), 2);
        assert!(answers.lines().all(
            |line| parse_clock(line, WALL).is_some() && parse_clock(line, MONOTONIC).is_some()
        ));
    }
}
