//! Programs that report their clocks, and a skewer that affects only processes with the mark of its test.

use std::collections::HashMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use firedrill::agent::node_process::clock::ClockSkewer;
use firedrill_testkit::lock::Lock;
use rustix::time::{ClockId, clock_gettime};

/// An environment variable, which child processes inherit.
const MARK: &str = "FIREDRILL_CLOCK_TEST";

/// Whether clocks can be skewed on this machine. Otherwise prints the reason; in CI, it fails.
pub fn is_supported() -> bool {
    let reason = match (
        cfg!(target_arch = "x86_64"),
        fs::File::options().write(true).open("/proc/self/mem"),
    ) {
        (false, _) => "skipped: clocks can be skewed on x86_64 only".to_string(),
        (true, Err(e)) => format!("skipped: /proc/self/mem cannot be written: {e}"),
        (true, Ok(_)) => return true,
    };
    assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must be able to: {reason}");
    println!("{reason}");
    false
}

/// Compiles clocks.c with these linker arguments. Returns `None` without a C compiler; in CI, it fails.
pub fn clocks(arguments: &'static [&'static str]) -> Option<PathBuf> {
    let source = firedrill_testkit::repository().join("tests/fixtures/clocks.c");
    let program =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("clocks{}", arguments.join("")));
    let _lock = Lock::exclusive(&program.with_extension("lock"));
    let modified = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    if modified(&program) > modified(&source) {
        return Some(program);
    }
    let mut cc = Command::new("cc");
    cc.args(["-O2", "-pthread", "-w"]).args(arguments).arg("-o").arg(&program).arg(source);
    match cc.output() {
        Ok(out) => assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr)),
        Err(e) => {
            assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have a C compiler: {e}");
            println!("skipped: cc cannot be started: {e}");
            return None;
        }
    }
    Some(program)
}

/// Whether a program is installed. Prints a message if not.
pub fn installed(program: &str) -> bool {
    let is_installed = Command::new(program).arg("--version").output().is_ok();
    if !is_installed {
        println!("skipped: {program} is not installed");
    }
    is_installed
}

/// Skews all processes with this mark.
pub fn skewer(mark: &str) -> ClockSkewer {
    let entry = format!("{MARK}={mark}");
    let is_marked = move |pid: u32| {
        // The environment of a running process may be empty for a moment, while the kernel migrates its page.
        let read = || fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let environment = (0..3).map(|_| read()).find(|read| !read.is_empty()).unwrap_or_default();
        environment.split(|b| *b == 0).any(|e| e == entry.as_bytes())
    };
    ClockSkewer::new("/proc", is_marked).unwrap()
}

/// A program that answers each input line with one line; killed on drop.
pub struct Subject {
    pub child: Child,
    lines: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
}

impl Subject {
    pub fn start(mark: &str, program: impl AsRef<std::ffi::OsStr>, arguments: &[&str]) -> Subject {
        let mut command = Command::new(program);
        command.args(arguments).env(MARK, mark);
        Subject::spawn(command)
    }
    pub fn spawn(mut command: Command) -> Subject {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = child.stdin.take();
        let answers = child.stdout.take().unwrap();
        Subject { child, lines, answers: BufReader::new(answers) }
    }
    pub fn pid(&self) -> u32 {
        self.child.id()
    }
    pub fn send_line(&mut self, line: &str) {
        self.lines.as_mut().unwrap().write_all(line.as_bytes()).unwrap();
    }
    pub fn receive(&mut self) -> String {
        let mut answer = String::new();
        self.answers.read_line(&mut answer).unwrap();
        assert!(!answer.is_empty(), "it ended: {:?}", self.child.wait());
        answer.trim_end().to_string()
    }
    pub fn request(&mut self, line: &str) -> String {
        self.send_line(line);
        self.receive()
    }
    /// Closes the program's input, and returns the rest of its output.
    pub fn end(mut self) -> Vec<String> {
        self.lines = None;
        let readings_by_name = self.answers.by_ref().lines().map(Result::unwrap).collect();
        let ended = self.child.wait().unwrap();
        assert!(ended.success(), "{ended:?}: {readings_by_name:?}");
        readings_by_name
    }
    /// Asks the program for all its clocks.
    pub fn clocks(&mut self, line: &str) -> Clocks {
        let before = true_time();
        let answer = self.request(line);
        let readings_by_name = answer.split_whitespace().map(|word| word.split_once('=').unwrap());
        let readings_by_name =
            readings_by_name.map(|(k, v)| (k.to_string(), v.to_string())).collect();
        Clocks { before, after: true_time(), readings_by_name }
    }
}

impl Drop for Subject {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The clocks that a program reported, and the true time before and after.
#[derive(Debug)]
pub struct Clocks {
    before: i64,
    after: i64,
    readings_by_name: HashMap<String, String>,
}

const SECOND: i64 = 1_000_000_000;
/// How far a coarse clock may lag: one tick, or more if the machine is late with its ticks.
const TICK: i64 = SECOND / 2;

impl Clocks {
    pub fn number(&self, name: &str) -> i64 {
        self.readings_by_name[name].parse().unwrap()
    }
    /// Whether every reading of the wall clock is off by `offset` nanoseconds, and no other clock is.
    pub fn are_off_by(&self, offset: i64) -> Result<(), String> {
        let (low, high) = (self.before + offset, self.after + offset);
        let floor = |n: i64| n.div_euclid(SECOND) * SECOND;
        let tai = self.number("tai") - self.number("realtime");
        let tai = if tai > SECOND { (tai / SECOND) * SECOND } else { 0 };
        let monotonic = self.number("true_monotonic"); // read just before
        let bounds = [
            ("realtime", self.number("true_before") + offset, self.number("true_after") + offset),
            ("coarse", low - TICK, high),
            ("tai", low + tai, high + tai + TICK),
            ("gettimeofday", low - 1000, high),
            ("no_zone", low - 1000, high),
            ("time", floor(low - TICK), high),
            ("stored", floor(low - TICK), high),
            ("unstored", floor(low - TICK), high),
            ("monotonic", monotonic, monotonic + 10 * SECOND),
        ];
        for (name, low, high) in bounds {
            let readings_by_name = self.number(name);
            if readings_by_name < low || readings_by_name > high {
                let off = readings_by_name - self.before;
                return Err(format!("{name} is off by {off} ns, not by {offset}: {self:?}"));
            }
        }
        Ok(())
    }
    /// How much time the program's reading of the clocks took, by the true clock, in nanoseconds.
    pub fn width(&self) -> i64 {
        self.number("true_after") - self.number("true_before")
    }
    /// Checks the properties that do not depend on the offset.
    pub fn assert_consistent(&self) {
        assert_eq!(self.readings_by_name["codes"], "0,0,0,0,-1", "{self:?}");
        assert_eq!(
            (self.readings_by_name["untouched"].as_str(), self.readings_by_name["zone"].as_str()),
            ("1", "1"),
            "{self:?}"
        );
        assert!(
            self.number("cpu") < 60 * SECOND && self.number("boottime") >= self.number("monotonic")
        );
    }
}

/// The true wall clock in nanoseconds. This process is never skewed.
pub fn true_time() -> i64 {
    let now = clock_gettime(ClockId::Realtime);
    now.tv_sec * SECOND + now.tv_nsec
}

pub fn vdso(pid: u32) -> Vec<u8> {
    let range = mapped(pid);
    let mut bytes = vec![0; usize::try_from(range.end - range.start).unwrap()];
    memory(pid).read_exact_at(&mut bytes, range.start).unwrap();
    bytes
}

pub fn write_vdso(pid: u32, at: usize, byte: u8) {
    memory(pid).write_all_at(&[byte], mapped(pid).start + at as u64).unwrap();
}

fn mapped(pid: u32) -> std::ops::Range<u64> {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap();
    let line = maps.lines().find(|line| line.ends_with("[vdso]")).unwrap();
    let (start, end) = line.split(' ').next().unwrap().split_once('-').unwrap();
    let [start, end] = [start, end].map(|hex| u64::from_str_radix(hex, 16).unwrap());
    start..end
}

fn memory(pid: u32) -> fs::File {
    fs::File::options().read(true).write(true).open(format!("/proc/{pid}/mem")).unwrap()
}
