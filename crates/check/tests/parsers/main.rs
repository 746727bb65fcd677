//! No text may make a history parser panic, hang, or use excessive memory, and each error is a single line with the
//! position. The tests truncate and mutate valid histories of every format with a fixed seed.
//!
//! Each family of cases runs in a child process of this test with limited memory. The parent ends a child that hangs,
//! and reports the case that caused a panic, a stack overflow or a failed allocation. `FIREDRILL_CASES=N` sets the
//! number of mutated cases.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout)]

mod contradictions;
mod mutate;
mod packed;
mod reading;
mod seeds;

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use firedrill_check::check::Verdict;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use mutate::Rng;
use reading::{ReadResult, Reader};
use seeds::{Cut, SEEDS, Seed};

/// A case takes a few milliseconds. The limit allows for a busy machine.
const HANG_TIMEOUT: Duration = Duration::from_secs(30);

/// The additional time allowed for interference from other processes.
const TOLERANCE: Duration = Duration::from_secs(1);

/// The memory that the child may use in addition to its initial memory: for buffers and tables, and for a case of at
/// most [`MAX_CASE_BYTES`] bytes.
const MEMORY: u64 = 128 << 20;

/// The same limit for compressed files. The parser reads at least 256 MiB of any such file, into a buffer that
/// doubles.
const BOMB_MEMORY: u64 = 640 << 20;

/// The maximum length of a case, in bytes.
const MAX_CASE_BYTES: usize = 300_000;

/// The limit for address space. It is higher than the memory limit, because threads reserve more than they use.
const ADDRESS_SPACE: u64 = 4 << 30;

const FAMILY: &str = "FIREDRILL_PARSERS_FAMILY";
const FOLDER: &str = "FIREDRILL_PARSERS_FOLDER";

/// A text, how to read it, and the history that it was made from.
struct Case {
    name: &'static str,
    seed: Option<&'static Seed>,
    reader: Reader,
    text: Vec<u8>,
}

fn budget() -> u64 {
    std::env::var("FIREDRILL_CASES").ok().and_then(|n| n.parse().ok()).unwrap_or(12_000)
}

/// Returns all cases of a family.
fn cases(family: &str) -> Box<dyn Iterator<Item = Case>> {
    let from_seed = |seed: &'static Seed, text| Case {
        name: seed.name,
        seed: Some(seed),
        reader: seed.reader,
        text,
    };
    let without_seed = |(name, reader, text)| Case { name, seed: None, reader, text };
    match family {
        "cut" => Box::new(SEEDS.iter().flat_map(move |seed| {
            (0..=seed.text.len())
                .map(move |end| from_seed(seed, seed.text.as_bytes()[..end].to_vec()))
        })),
        "shapes" => Box::new(SEEDS.iter().flat_map(move |seed| {
            mutate::shapes(seed.text.as_bytes()).map(move |text| from_seed(seed, text))
        })),
        "numbers" => Box::new(SEEDS.iter().flat_map(move |seed| {
            mutate::numbers(seed.text.as_bytes()).map(move |text| from_seed(seed, text))
        })),
        "mutated" => Box::new((0..budget()).map(move |n| {
            let mut rng = Rng(n);
            let seed = rng.choose(SEEDS);
            // Sometimes read the text in the wrong format.
            let reader = match rng.below(8) {
                0 => rng.choose(SEEDS).reader,
                1 => seed.reader.guessed(),
                _ => seed.reader,
            };
            let other = rng.choose(SEEDS).text.as_bytes();
            let mut text = mutate::mutated(&mut rng, seed.text.as_bytes(), other);
            text.truncate(MAX_CASE_BYTES);
            Case { reader, ..from_seed(seed, text) }
        })),
        "bombs" => Box::new(packed::bombs().map(without_seed)),
        "long" => Box::new(mutate::long().map(without_seed)),
        other => panic!("{other}"),
    }
}

fn kib(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    line.trim_start_matches(':').trim().trim_end_matches(" kB").parse().unwrap()
}

/// Runs the cases of a family and prints each one before it starts. Only started by the other tests.
#[test]
#[ignore = "the other tests start it"]
fn child() {
    let (Ok(family), Ok(folder)) = (std::env::var(FAMILY), std::env::var(FOLDER)) else { return };
    let limit = Rlimit { current: Some(ADDRESS_SPACE), ..getrlimit(Resource::As) };
    setrlimit(Resource::As, limit).unwrap();
    let path = Path::new(&folder).join("history");
    let mut out = std::io::stdout();
    let before = kib("VmHWM");
    let mut good = Duration::ZERO;
    let most = if family == "bombs" { BOMB_MEMORY } else { MEMORY };
    for (n, Case { name, seed, reader, text }) in cases(&family).enumerate() {
        std::fs::write(&path, &text).unwrap();
        writeln!(out, "case {n}, {name}, {reader:?}").unwrap();
        out.flush().unwrap();
        let started_at = Instant::now();
        let result = reading::read(reader, &path);
        let elapsed = started_at.elapsed();
        match (family.as_str(), seed) {
            ("bombs", _) => assert_bomb_rejected(&result),
            ("cut", Some(seed)) => assert_truncation_detected(&result, seed, &text),
            ("long", _) if n % 2 == 0 => good = elapsed,
            ("long", _) => {
                assert!(elapsed < 5 * good + TOLERANCE, "{elapsed:?}, in a good order {good:?}");
            }
            _ => {}
        }
        if family != "bombs" {
            assert_clear_error(&result, &text, &path);
        }
        let grown = kib("VmHWM") - before;
        assert!(grown << 10 < most, "{grown} KiB for {} bytes", text.len());
    }
    writeln!(out, "went through").unwrap();
}

/// Checks that the error is a single line of limited length with the position of the problem.
fn assert_clear_error(result: &ReadResult, text: &[u8], path: &Path) {
    let lines = text.iter().filter(|byte| **byte == b'\n').count() + 1;
    match result {
        ReadResult::Read(_) => {}
        ReadResult::Invalid { line, message } => {
            assert!((1..=lines).contains(line), "line {line} of {lines}: {message}");
            let begin = format!("{}:{line}: ", path.display());
            assert!(message.starts_with(&begin) && message.len() > begin.len(), "{message}");
            assert!(!message.chars().any(char::is_control), "{message:?}");
            assert!(message.len() - begin.len() <= 500, "{} bytes: {message}", message.len());
        }
        // Compressed text has no line numbers.
        ReadResult::Unreadable(message) => {
            assert!(packed::is_compressed(text), "without a line: {message}")
        }
    }
}

/// Either the limit for decompressed text or the one for a line applies.
fn assert_bomb_rejected(result: &ReadResult) {
    let message = match result {
        ReadResult::Read(_) => panic!("it is read"),
        ReadResult::Invalid { message, .. } | ReadResult::Unreadable(message) => message,
    };
    let bounded = ["more than 200 times its size", "a line of more than"];
    assert!(bounded.iter().any(|phrase| message.contains(phrase)), "{message}");
}

/// Checks that a truncated history is rejected, where that can be detected.
fn assert_truncation_detected(result: &ReadResult, seed: &Seed, text: &[u8]) {
    let whole = seed.text.as_bytes();
    let rest = &whole[text.len()..];
    let line = text.iter().filter(|byte| **byte == b'\n').count() + 1;
    let within_line = !rest.trim_ascii_start().is_empty()
        && rest.first() != Some(&b'\n')
        && !matches!(text.last(), None | Some(b'\n'));
    let error_line = match result {
        ReadResult::Invalid { line, .. } => Some(*line),
        _ => None,
    };
    match seed.cut {
        Cut::Bracket if !rest.trim_ascii().is_empty() && !text.is_empty() => {
            assert!(error_line.is_some(), "a bracket is missing, and it is read all the same");
        }
        Cut::Lines if within_line => assert_eq!(error_line, Some(line), "cut within a line"),
        _ => {}
    }
}

/// Runs a family in a child process and reports the case that failed.
#[track_caller]
fn run_family(family: &str) {
    let folder = tempfile::tempdir().unwrap();
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "child", "--ignored", "--nocapture", "--test-threads=1"])
        .env(FAMILY, family)
        .env(FOLDER, folder.path())
        .stdout(Stdio::piped())
        .stderr(std::fs::File::create(folder.path().join("stderr")).unwrap())
        .spawn()
        .unwrap();
    let (sender, receiver) = channel();
    let out = BufReader::new(child.stdout.take().unwrap());
    let reader_thread = std::thread::spawn(move || {
        out.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)).ok()
    });
    let mut last = String::new();
    let mut completed = false;
    let mut count = 0;
    let hangs = loop {
        match receiver.recv_timeout(HANG_TIMEOUT) {
            Ok(line) if line.starts_with("case ") => {
                last = line;
                count += 1;
            }
            Ok(line) => completed |= line == "went through",
            Err(RecvTimeoutError::Disconnected) => break false,
            Err(RecvTimeoutError::Timeout) => break true,
        }
    };
    let _ = child.kill();
    let ended = child.wait().unwrap();
    let _ = reader_thread.join();
    if hangs || !completed {
        let read = |name| std::fs::read(folder.path().join(name)).unwrap_or_default();
        let text = read("history");
        let stderr = read("stderr");
        let text = String::from_utf8_lossy(&text);
        let stderr = String::from_utf8_lossy(&stderr);
        let begin: String = text.chars().take(1500).collect();
        let how = if hangs { "hangs".to_string() } else { ended.to_string() };
        panic!("{family}: {last}: {how}\n{stderr}\n{} bytes: {begin:?}", text.len());
    }
    println!("{family}: {count} cases");
}

#[test]
fn truncated_histories_do_not_crash_the_parser() {
    run_family("cut");
}

#[test]
fn hostile_structures_do_not_crash_the_parser() {
    run_family("shapes");
}

#[test]
fn extreme_numbers_do_not_crash_the_parser() {
    run_family("numbers");
}

#[test]
fn mutated_histories_do_not_crash_the_parser() {
    run_family("mutated");
}

#[test]
fn order_of_events_hardly_affects_parse_time() {
    run_family("long");
}

#[test]
fn decompression_bombs_are_rejected_in_bounded_memory() {
    run_family("bombs");
}

#[test]
fn every_seed_is_a_valid_history() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history");
    for seed in SEEDS {
        std::fs::write(&path, seed.text).unwrap();
        for reader in [seed.reader, seed.reader.guessed()] {
            match reading::read(reader, &path) {
                ReadResult::Read(findings) => {
                    let has = |verdict| findings.iter().any(|f| f.verdict == verdict);
                    // A list of operations is judged by every check, so some may fail.
                    let fails = !matches!(reader, Reader::Operations(_)) && has(Verdict::Fail);
                    assert!(
                        has(Verdict::Pass) && !fails,
                        "{}, {reader:?}: {findings:?}",
                        seed.name
                    );
                }
                ReadResult::Invalid { message, .. } | ReadResult::Unreadable(message) => {
                    panic!("{}: {message}", seed.name)
                }
            }
        }
    }
}
