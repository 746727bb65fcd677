//! Measures the speed of the checks. For histories of several kinds, `cargo bench --bench check` prints the median
//! time of five checks, the peak memory of the process, and Porcupine's result for the same history if it is on the
//! PATH. The peak memory includes the history and, if the history is read from a file, its text. Each row runs in its
//! own process.
//!
//! `FIREDRILL_ROW=compare cargo bench --bench check` runs only rows whose names contain `compare`.
#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod lines;
mod models;
mod others;
mod registers;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use firedrill::check::isolation::{self, IsolationRequirement, Level, Model, Options, Workload};
use firedrill::check::objects::recorded::{Recorded, Source};
use firedrill::check::{Budget, Check, Fifo, Linearizable, Verdict, objects};
use firedrill::history::foreign;
use firedrill::history::transactions::Transactions;
use firedrill_record::history::{Operation, Record};
use others::ObjectKind;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use registers::{History, Kind, high, low};

/// The kind of history, and how it is checked.
enum Benchmark {
    /// Registers, from memory.
    Registers(Kind),
    /// Registers, from a file of JSON lines, with the firedrill binary.
    File(Kind),
    Queue(u64),
    Stack(u64),
    /// 10,000 operations of this number of clients on an object.
    Object(objects::Kind, u64),
    /// A key-value store with 50 clients; whole processes.
    Store(StoreHistory),
    /// Transactions; the time includes reading the file.
    Transactions(ObjectKind, u64, Model),
    /// Transactions at a weak isolation level; the time excludes reading the file.
    Weak(u64, Level),
    /// Recorded runs of etcd, with the firedrill binary.
    Etcd,
}

const OBJECTS: [objects::Kind; 11] = {
    use objects::Kind::*;
    [Rmw, Registers, Store, Queue, Stack, Priority, Set, Counter, Semaphore, Mutex, Log]
};

enum StoreHistory {
    /// Porcupine's own test data.
    Published,
    Generated,
    Broken,
}

fn rows() -> Vec<(String, Benchmark)> {
    use Benchmark::{Etcd, File, Queue, Registers, Stack, Weak};
    let unknown = |kind: Kind| Kind { unknown: 0.05, ..kind };
    let broken = |kind: Kind| Kind { broken: true, ..kind };
    let many = Kind { clients: 50, keys: 100, ..high(1_000_000, true) };
    let rw = true;
    let cas = false;
    let rows = [
        ("key-value, Porcupine's data, whole process", Benchmark::Store(StoreHistory::Published)),
        ("key-value, 100,000, whole process", Benchmark::Store(StoreHistory::Generated)),
        ("key-value, 100,000, broken, whole process", Benchmark::Store(StoreHistory::Broken)),
        ("recorded runs of etcd, whole process", Etcd),
        ("read-write, 100,000, 5 clients", Registers(low(100_000, rw))),
        ("read-write, 100,000, 10 clients", Registers(high(100_000, rw))),
        ("... broken, explained", Registers(broken(high(100_000, rw)))),
        ("read-write, 10,000, 5 % unknown", Registers(unknown(high(10_000, rw)))),
        (
            "read-write, 1,000, 5 clients, 5 % unknown, broken",
            Registers(broken(unknown(low(1_000, rw)))),
        ),
        ("compare-and-set, 10,000", Registers(high(10_000, cas))),
        ("... broken, explained", Registers(broken(high(10_000, cas)))),
        ("compare-and-set, 10,000, 5 % unknown", Registers(unknown(high(10_000, cas)))),
        (
            "compare-and-set, 1,000, 5 % unknown, broken",
            Registers(broken(unknown(high(1_000, cas)))),
        ),
        (
            "compare-and-set, 10,000, 5 clients, 5 % unknown, broken",
            Registers(broken(unknown(low(10_000, cas)))),
        ),
        ("compare-and-set, 100,000", Registers(high(100_000, cas))),
        ("read-write, 1,000,000 on 100 keys", Registers(many)),
        ("... whole process, with reading", File(many)),
        ("queue, 100,000", Queue(100_000)),
        ("queue, 1,000,000", Queue(1_000_000)),
        ("stack, 100,000", Stack(100_000)),
        (
            "list-append, 100,000, strict serializable, with reading",
            Benchmark::Transactions(ObjectKind::Lists, 100_000, Model::StrongSerializable),
        ),
        (
            "rw-register, 10,000, strict serializable, with reading",
            Benchmark::Transactions(ObjectKind::Registers, 10_000, Model::StrongSerializable),
        ),
        ("rw-register, 100,000, read committed", Weak(100_000, Level::ReadCommitted)),
        ("rw-register, 100,000, read atomic", Weak(100_000, Level::ReadAtomic)),
        ("rw-register, 100,000, causal", Weak(100_000, Level::Causal)),
    ];
    let mut rows = Vec::from(rows.map(|(name, benchmark)| (name.to_string(), benchmark)));
    for clients in [10, 50] {
        let mut add = |name: &str, benchmark| {
            rows.push((format!("model {name}, 10,000, {clients} clients"), benchmark));
        };
        add("read-write", Registers(Kind { clients, ..high(10_000, rw) }));
        add("compare-and-set", Registers(Kind { clients, ..high(10_000, cas) }));
        for kind in OBJECTS {
            add(kind.name(), Benchmark::Object(kind, clients.into()));
        }
    }
    rows
}

/// Prints the median time of five runs, and the peak memory of this process.
fn timed(once: impl FnMut()) {
    median(once);
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().split(' ').next());
    let megabytes =
        peak.and_then(|kilobytes| kilobytes.parse::<f64>().ok()).unwrap_or(f64::NAN) / 1024.0;
    print!(" {megabytes:>6.0} MB");
}

/// Like [`timed`], but says so if the check exceeds its budget.
fn timed_verdict(expected: Verdict, check: impl Fn() -> Verdict) {
    if check() == Verdict::Inconclusive {
        return print!("{:>22}", "gave up");
    }
    timed(|| assert_eq!(check(), expected));
}

fn median(mut once: impl FnMut()) {
    let mut times: Vec<_> = (0..5)
        .map(|_| {
            let started_at = Instant::now();
            once();
            started_at.elapsed()
        })
        .collect();
    times.sort_unstable();
    print!("{:>9.2} ms", times[2].as_secs_f64() * 1e3);
}

/// Checks these files with the firedrill binary.
fn program(model: &str, files: &[PathBuf]) -> Option<i32> {
    let mut check = Command::new(firedrill_testkit::binary());
    check.args(["check", "--model", model]).args(files).output().unwrap().status.code()
}

/// Measures one row, and runs Porcupine on the same history.
fn row(benchmark: &Benchmark, folder: &Path) {
    let mut rng = ChaCha8Rng::seed_from_u64(42);
    let file = folder.join("history.jsonl");
    let expected = |kind: &Kind| if kind.broken { Verdict::Fail } else { Verdict::Pass };
    let default_folder = |operations: &[Operation]| {
        std::fs::write(&file, lines::to_json_lines(operations)).unwrap();
        println!("   {}", lines::porcupine(&file));
    };
    match benchmark {
        Benchmark::Registers(kind) => {
            let record = Record::of_operations("register", History::generate(kind));
            timed_verdict(expected(kind), || Linearizable::default().check(&record).verdict);
            default_folder(&record.operations);
        }
        Benchmark::File(kind) => {
            // Another process writes the file, so that its memory is not counted.
            let executable = std::env::current_exe().unwrap();
            let written = Command::new(executable).env("FIREDRILL_WRITES", &file).status().unwrap();
            assert!(written.success());
            // Reads the file in this process to measure the memory, then with the binary to measure the time.
            let read = foreign::read(&file, None).unwrap().operations;
            let record = Record::of_operations("register", read);
            assert_eq!(Linearizable::default().check(&record).verdict, expected(kind));
            drop(record);
            timed(|| assert_eq!(program("register", std::slice::from_ref(&file)), Some(0)));
            println!();
        }
        Benchmark::Queue(n) => {
            let record = Record::of_operations("queue", others::queue(&mut rng, *n));
            timed(|| assert_eq!(Fifo::default().check(&record).verdict, Verdict::Pass));
            default_folder(&record.operations);
        }
        Benchmark::Stack(n) => {
            let read = objects::read(others::stack(&mut rng, *n).as_bytes(), None, None).unwrap();
            timed(|| {
                assert_eq!(objects::finding(&read, Budget::default()).verdict, Verdict::Pass);
            });
            println!();
        }
        Benchmark::Object(kind, clients) => {
            let mut generator = models::Generator::new(rng, 10_000, *clients);
            let history =
                [Recorded::new(generator.history(*kind), vec![Source::default(); 10_000])];
            timed_verdict(Verdict::Pass, || objects::finding(&history, Budget::default()).verdict);
            std::fs::write(&file, generator.lines).unwrap();
            println!("   {}", lines::porcupine(&file));
        }
        Benchmark::Store(history) => store(history, rng, folder),
        Benchmark::Transactions(on, n, model) => {
            let text = others::transactions(&mut rng, *on, *n);
            let workload =
                if *on == ObjectKind::Lists { Workload::ListAppend } else { Workload::RwRegister };
            let filter = IsolationRequirement::Models(workload, Options::model(*model));
            timed(|| {
                let history = Transactions::read(text.as_bytes(), None).unwrap();
                assert_eq!(isolation::finding(&history, &filter).verdict, Verdict::Pass);
            });
            println!();
        }
        Benchmark::Weak(n, level) => {
            let text = others::transactions(&mut rng, ObjectKind::Registers, *n);
            let history = Transactions::read(text.as_bytes(), None).unwrap();
            drop(text);
            let filter = IsolationRequirement::Level(*level, Budget::default());
            timed(|| assert_eq!(isolation::finding(&history, &filter).verdict, Verdict::Pass));
            println!();
        }
        Benchmark::Etcd => etcd(),
    }
}

/// The folder of histories that belong to other projects, and are therefore not in this repository.
fn published_histories() -> PathBuf {
    let default_folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../shared/histories");
    std::env::var_os("FIREDRILL_HISTORIES").map_or(default_folder, PathBuf::from)
}

/// Measures both programs with their start and their reading.
fn store(history: &StoreHistory, rng: ChaCha8Rng, folder: &Path) {
    let is_broken = matches!(history, StoreHistory::Broken);
    let mut file = folder.join("history.edn");
    if matches!(history, StoreHistory::Published) {
        file = published_histories().join("porcupine/kv/c50-ok.txt");
    } else {
        std::fs::write(&file, models::Generator::new(rng, 100_000, 50).store(is_broken)).unwrap();
    }
    if !file.exists() {
        return println!("   skipped: no such history (FIREDRILL_HISTORIES)");
    }
    median(|| assert_eq!(program("kv", std::slice::from_ref(&file)), Some(is_broken.into())));
    let started_at = Instant::now();
    let result = lines::porcupine(&file);
    println!("{:13}{result}; whole process {:.0?}", "", started_at.elapsed());
}

/// Checks all recorded runs with one call of the binary.
fn etcd() {
    let folder = published_histories();
    let Ok(files) = std::fs::read_dir(folder.join("porcupine-etcd-jsonl")) else {
        println!("   skipped: no recorded runs of etcd (FIREDRILL_HISTORIES)");
        return;
    };
    let files: Vec<PathBuf> = files.filter_map(|file| Some(file.ok()?.path())).collect();
    median(|| assert_eq!(program("cas-register", &files), Some(1), "some are broken"));
    println!("   {} of them", files.len());
}

fn main() {
    if let Some(file) = std::env::var_os("FIREDRILL_WRITES") {
        let kind = Kind { clients: 50, keys: 100, ..high(1_000_000, true) };
        std::fs::write(file, lines::to_json_lines(&History::generate(&kind))).unwrap();
        return;
    }
    if let Some(number) = std::env::var("FIREDRILL_ROW_NUMBER").ok().and_then(|n| n.parse().ok()) {
        let folder = tempfile::tempdir().unwrap();
        let rows = rows();
        let number: usize = number;
        return row(&rows[number].1, folder.path());
    }
    let filter = std::env::var("FIREDRILL_ROW").unwrap_or_default();
    println!("{:56} {:>12} {:>9}   Porcupine", "history", "median", "memory");
    for (number, (name, _)) in rows().iter().enumerate() {
        if name.contains(&filter) {
            print!("{name:56} ");
            let _ = std::io::Write::flush(&mut std::io::stdout());
            let executable = std::env::current_exe().unwrap();
            let output =
                Command::new(executable).env("FIREDRILL_ROW_NUMBER", number.to_string()).status();
            assert!(output.unwrap().success(), "{name}");
        }
    }
}
