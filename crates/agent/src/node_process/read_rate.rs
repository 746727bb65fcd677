//! Measures the read throughput of the node's disks: a child process of the agent reads past the page cache, in the
//! node's control groups. It reads the agent's own executable, so it needs neither a privilege nor a file of the
//! node.
//!
//! Invariants: a rate is compared with a limit only if the kernel charged the reads to the node's control groups, on
//! a disk with that limit. The measurement is short, because it leaves less throughput for the node. Writes are not
//! measured: the agent's container has no writable storage, and the agent must not write to the node's files.

use std::fs::OpenOptions;
use std::io::{BufRead, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::process::Stdio;
use std::time::Duration;

use rustix::fs::OFlags;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout_at};

use super::cgroup::Cgroup;
use crate::error::ReadRateError;
use firedrill_text::quantity::{Bytes, Throughput};

/// Duration of the read at the exact limit.
const SAMPLE: Duration = Duration::from_millis(500);
/// Maximum duration; the node may be reading from the disk too.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the reader to start and return its first result. On a busy machine this takes most of the time.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// The kernel lets a time slice's allowance, of up to 100 ms, pass at once, and a new slice may just have begun.
const SLICES: Duration = Duration::from_millis(200);
/// Direct reads must be a multiple of this size on any disk.
const BLOCK: usize = 4096;
/// Maximum size of a single read.
const PIECE_MAX: u64 = 64 << 10;
/// Minimum number of reads: with fewer, the first one would dominate the result.
const PIECES: u64 = 8;
/// Maximum number of bytes to read.
const BYTES_MAX: u64 = 32 << 20;

/// The result of a read measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reads {
    /// Bytes read after the first result.
    pub bytes: u64,
    /// Time from the first result to the last. Excludes the start of the reader.
    pub took: Duration,
}

impl Reads {
    /// Returns true if the rate does not exceed the limit. Allows for one read that passed in advance.
    pub fn is_within(&self, limit: Throughput) -> bool {
        let time = (self.took + SLICES).as_secs_f64();
        let allowed = limit.bytes_per_second() as f64 * time + piece(limit) as f64;
        self.bytes as f64 <= allowed
    }

    /// Describes the result as text.
    pub fn describe(&self) -> String {
        let bytes = Bytes::of(self.bytes);
        let ms = self.took.as_millis();
        match self.bytes {
            0 => format!("fewer than two uncached reads completed within {ms} ms"),
            _ => format!("{bytes} read without cache in {ms} ms"),
        }
    }
}

/// Returns the size of a single read under a limit.
fn piece(limit: Throughput) -> u64 {
    let part = sample(limit) / PIECES / BLOCK as u64 * BLOCK as u64;
    part.clamp(BLOCK as u64, PIECE_MAX)
}

/// Returns the number of bytes to read under a limit.
fn sample(limit: Throughput) -> u64 {
    (limit.bytes_per_second() as f64 * SAMPLE.as_secs_f64()) as u64
}

/// Measures reads in control groups with this limit on their disks. The error says why no comparison with the limit
/// is possible.
pub(super) async fn measure(group: &Cgroup, limit: Throughput) -> Result<Reads, ReadRateError> {
    let bytes = sample(limit);
    if bytes > BYTES_MAX {
        return Err(ReadRateError::LimitTooHigh(limit));
    }
    if bytes < BLOCK as u64 * PIECES {
        return Err(ReadRateError::LimitTooLow(limit));
    }
    let before = charged(group)?;
    let reads = read(group, piece(limit), bytes).await?;
    let charged = charged(group)?.saturating_sub(before);
    if charged >= reads.bytes { Ok(reads) } else { Err(ReadRateError::OtherDisk) }
}

async fn read(group: &Cgroup, piece: u64, bytes: u64) -> Result<Reads, ReadRateError> {
    let executable = std::env::current_exe().map_err(ReadRateError::FindBinary)?;
    let mut command = Command::new(executable);
    command.arg("agent-reads").arg(piece.to_string()).arg(bytes.to_string());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    // On drop the child is killed but not waited for: a throttled read cannot be interrupted.
    let mut child: Child = command.spawn().map_err(ReadRateError::Spawn)?;
    group.add_process(child.id().ok_or(ReadRateError::ExitedImmediately)?)?;
    let (Some(input), Some(output)) = (child.stdin.as_mut(), child.stdout.take()) else {
        return Err(ReadRateError::NoPipes);
    };
    input.write_all(b"go\n").await.map_err(ReadRateError::Lost)?;
    let mut lines = BufReader::new(output).lines();
    let mut deadline = Instant::now() + START_TIMEOUT;
    let mut started_at = None;
    let mut reads = Reads { bytes: 0, took: MEASURE_TIMEOUT };
    loop {
        let line = match timeout_at(deadline, lines.next_line()).await {
            Ok(Ok(Some(line))) => line,
            // The reader is finished, or the time limit has passed.
            Ok(Ok(None)) if reads.bytes > 0 => break,
            Err(_) => break,
            Ok(ended) => return Err(ended.err().map_or(ReadRateError::Ended, ReadRateError::Lost)),
        };
        let count: u64 = line.parse().map_err(|_| ReadRateError::UnexpectedOutput(line))?;
        match started_at {
            None => {
                started_at = Some(Instant::now());
                deadline = Instant::now() + MEASURE_TIMEOUT;
            }
            Some(started_at) => {
                reads = Reads { bytes: reads.bytes + count, took: Instant::now() - started_at };
            }
        }
    }
    Ok(reads)
}

/// Returns how many bytes these control groups have read from the disks that can be limited.
fn charged(group: &Cgroup) -> Result<u64, ReadRateError> {
    let files = [("blkio", "blkio.throttle.io_service_bytes"), ("io", "io.stat")];
    let mut texts = files.into_iter().filter_map(|(controller, file)| {
        std::fs::read_to_string(group.folder(controller)?.join(file)).ok()
    });
    let text = texts.next().ok_or(ReadRateError::NoStatistics)?;
    Ok(parse_read_bytes(&text, group.disks()))
}

/// Parses the bytes read from these disks, in the format of version 1 (`8:0 Read 4096`) or 2 (`8:0 rbytes=4096
/// wbytes=0`).
fn parse_read_bytes(text: &str, disks: &[String]) -> u64 {
    let parse_line = |line: &str| {
        let (disk, rest) = line.split_once(' ')?;
        disks.iter().find(|known| *known == disk)?;
        let first = rest.strip_prefix("Read ").or_else(|| rest.strip_prefix("rbytes="))?;
        first.split(' ').next()?.parse::<u64>().ok()
    };
    text.lines().filter_map(parse_line).sum()
}

/// Main function of the reader process: reads this executable in pieces, past the page cache, and prints a line for
/// each.
pub fn run_reader(piece: usize, bytes: u64) -> std::io::Result<()> {
    let parent = getppid();
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have exited before the call above.
    if getppid() != parent {
        return Ok(());
    }
    std::io::stdin().lock().read_line(&mut String::new())?;
    // If the file system does not support direct reads, the first read fails.
    let direct = OFlags::DIRECT.bits().cast_signed();
    let program = OpenOptions::new().read(true).custom_flags(direct).open("/proc/self/exe");

    read_pieces(&program?, piece, bytes, &mut std::io::stdout())
}

fn read_pieces(
    program: &std::fs::File,
    piece: usize,
    bytes: u64,
    output: &mut impl Write,
) -> std::io::Result<()> {
    let mut allocation = vec![0u8; piece + BLOCK];
    let aligned = allocation.as_ptr().align_offset(BLOCK);
    let buffer =
        allocation.get_mut(aligned..aligned + piece).ok_or(std::io::ErrorKind::OutOfMemory)?;
    let mut at = 0;
    let mut read = 0;
    while read < bytes {
        let count = program.read_at(buffer, at)? as u64;
        // The end of the file is not a full block: continue at the beginning.
        at = if count < piece as u64 { 0 } else { at + count };
        read += count;
        writeln!(output, "{count}")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(text: &str) -> Throughput {
        text.parse().unwrap()
    }

    #[test]
    fn unthrottled_reads_exceed_every_measurable_limit() {
        for text in ["64KiB/s", "100kB/s", "1MiB/s", "64MiB/s"] {
            let limit = limit(text);
            let read = |took| Reads { bytes: sample(limit), took };
            assert!(!read(Duration::from_millis(20)).is_within(limit), "{text}");
            assert!(read(SAMPLE).is_within(limit), "{text}");
            // Up to two time slices may have passed in advance.
            assert!(read(SAMPLE - SLICES).is_within(limit), "{text}");
        }
        let nothing = Reads { bytes: 0, took: MEASURE_TIMEOUT };
        assert!(nothing.is_within(limit("1MiB/s")), "others of the node's were before it");
    }

    #[tokio::test]
    async fn unmeasurable_limits_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("blkio/x")).unwrap();
        let group = Cgroup::find("1:blkio:/x\n", folder.path(), folder.path()).unwrap();
        for (text, expected) in [
            ("10kB/s", "too low"),
            ("1GB/s", "too high"),
            ("1MB/s", "does not report how much the node reads"),
        ] {
            let cause = measure(&group, limit(text)).await.unwrap_err().to_string();
            assert!(cause.contains(expected), "{text}: {cause}");
        }
    }

    #[test]
    fn only_limitable_disks_are_counted_in_both_versions() {
        let disks = ["8:0".to_string(), "254:0".to_string()];
        let first = "8:0 Read 4096\n8:0 Write 9\n7:0 Read 5\n254:0 Read 1\nTotal 4111\n";
        assert_eq!(parse_read_bytes(first, &disks), 4097);
        let second = "254:0 rbytes=4096 wbytes=9 rios=1\n7:0 rbytes=5 wbytes=0\n8:0 rbytes=1\n";
        assert_eq!(parse_read_bytes(second, &disks), 4097);
    }

    #[test]
    fn short_program_is_read_repeatedly() {
        let mut program = tempfile::tempfile().unwrap();
        program.write_all(&[1; 3 * BLOCK + 5]).unwrap();
        let mut output = vec![];
        read_pieces(&program, BLOCK, 5 * BLOCK as u64, &mut output).unwrap();
        assert_eq!(String::from_utf8(output).unwrap(), "4096\n4096\n4096\n5\n4096\n4096\n");
    }
}
