//! Runs the firedrill binary in a separate folder: starts it, reads its output, sends it signals, and looks for what
//! it left behind.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// Longer than any step takes, even on a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// Three nodes and three seconds of load. One node is killed for a second. Takes about 6 s.
pub const SHORT: &str = r#"
name: short
target: {local: {zones: {dc1: 1, dc2: 1, dc3: 1}}}
workload: {client: store, model: register, workers: 10, rate: 50/s, keys: 5, timeout: 500ms}
steady_state: {window: 900ms, success: 20%, rate: 10%}
faults:
  - {at: 1s, for: 1s, inject: {kill: {nodes: one}}}
checks: [linearizable, {lost-writes: {max: 0}}]
duration: 3s
"#;

/// `SHORT` with other faults.
pub fn with_faults(faults: &str) -> String {
    SHORT.replace("  - {at: 1s, for: 1s, inject: {kill: {nodes: one}}}\n", faults)
}

/// A folder for a single test: firedrill's working directory, which also contains its temporary files.
#[derive(Debug)]
pub struct Home {
    folder: tempfile::TempDir,
}

/// The result of a firedrill process that has exited.
#[derive(Debug)]
pub struct RunOutput {
    /// `None` if a signal terminated it.
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

/// A running firedrill process.
#[derive(Debug)]
pub struct RunningProcess {
    pub child: Child,
    out: PathBuf,
    err: PathBuf,
}

impl Home {
    pub fn new() -> Home {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("tmp")).unwrap();
        Home { folder }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        path
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|e| panic!("{name}: {e}"))
    }

    /// A firedrill command with these arguments, separated by spaces. A drill gets `--yes`, as it does in a script.
    pub fn command(&self, arguments: &str) -> Command {
        let is_confirmed = arguments.split_whitespace().any(|word| word == "--yes" || word == "-y");
        match arguments.split_once(' ') {
            Some((name @ ("run" | "try" | "inject" | "serve" | "nodes"), rest))
                if !is_confirmed =>
            {
                self.unconfirmed(&format!("{name} --yes {rest}"))
            }
            _ => self.unconfirmed(arguments),
        }
    }

    /// A firedrill command with exactly these arguments.
    pub fn unconfirmed(&self, arguments: &str) -> Command {
        let mut command = Command::new(crate::binary());
        command.args(arguments.split_whitespace()).current_dir(self.folder.path());
        command.env("FIREDRILL_STATE_DIR", self.path("state"));
        command.env("TMPDIR", self.path("tmp")).stdin(Stdio::null());
        let ci = ["CI", "GITHUB_ACTIONS", "GITHUB_SHA", "CI_COMMIT_SHA"];
        for name in ci.into_iter().chain(["FIREDRILL_LOG", "RUST_LOG", "RUST_BACKTRACE"]) {
            command.env_remove(name);
        }
        command
    }

    /// Runs a command until it exits.
    pub fn run(&self, arguments: &str) -> RunOutput {
        self.start(arguments).end()
    }

    /// Likewise, for a command with further settings.
    pub fn run_command(&self, command: Command) -> RunOutput {
        self.start_command(command).end()
    }

    /// Starts a command without waiting for it.
    pub fn start(&self, arguments: &str) -> RunningProcess {
        self.start_command(self.command(arguments))
    }

    pub fn start_command(&self, mut command: Command) -> RunningProcess {
        static COUNT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
        let count = COUNT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let out = self.path(&format!("out-{count}"));
        let err = self.path(&format!("err-{count}"));
        command.stdout(File::create(&out).unwrap()).stderr(File::create(&err).unwrap());
        RunningProcess { child: command.spawn().unwrap(), out, err }
    }

    /// The run folders in `reports`.
    pub fn runs(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path("reports")).into_iter().flatten().flatten();
        let mut runs: Vec<PathBuf> = entries.map(|e| e.path()).filter(|p| p.is_dir()).collect();
        runs.sort();
        runs
    }

    /// The only run folder.
    pub fn run_folder(&self) -> PathBuf {
        match &self.runs()[..] {
            [run] => run.clone(),
            other => panic!("not one run: {other:?}"),
        }
    }

    /// The PID and the command line of every process that has this home's TMPDIR, whatever its parent is.
    pub fn processes(&self) -> Vec<(Pid, String)> {
        let mark = format!("TMPDIR={}", self.path("tmp").display());
        let mut found = vec![];
        for entry in fs::read_dir("/proc").unwrap().flatten() {
            if !entry.file_name().as_encoded_bytes()[0].is_ascii_digit() {
                continue;
            }
            let Ok(environment) = fs::read(entry.path().join("environ")) else { continue };
            // Searches text instead of bytes, because the standard library's text search is fast even in debug builds.
            let has_mark = String::from_utf8_lossy(&environment).split('\0').any(|e| e == mark);
            let stat = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
            let dead = stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with(['Z', 'X']));
            if has_mark && !dead {
                let command = fs::read(entry.path().join("cmdline")).unwrap_or_default();
                let pid = entry.file_name().to_string_lossy().parse().unwrap();
                let command = String::from_utf8_lossy(&command).replace('\0', " ");
                found.push((Pid::from_raw(pid).unwrap(), command));
            }
        }
        found
    }

    /// The only process whose command line contains `text`.
    pub fn process(&self, text: &str) -> Pid {
        let mut all = self.processes();
        all.retain(|(_, command)| command.contains(text));
        match &all[..] {
            [(pid, _)] => *pid,
            other => panic!("not one process `{text}`: {other:?}"),
        }
    }

    /// Kills all processes of this home. They are stopped first, so that none reacts to the end of another.
    pub fn kill_all(&self, drill: RunningProcess) {
        let signal_all = |signal| {
            let all = self.processes();
            all.iter().for_each(|(pid, _)| _ = kill_process(*pid, signal));
            all.len()
        };
        while signal_all(Signal::STOP) != signal_all(Signal::STOP) {}
        while signal_all(Signal::KILL) > 0 {}
        drill.end();
    }

    /// Like `kill_all`, and deletes the run folders, as a CI system does. Returns the name of the latest run, if any.
    pub fn cancel_job(&self, drill: RunningProcess) -> String {
        self.kill_all(drill);
        let run = self.runs().pop().unwrap_or_default();
        let _ = fs::remove_dir_all(self.path("reports"));
        run.file_name().unwrap_or_default().display().to_string()
    }

    /// The remaining processes and temporary files.
    pub fn leftovers(&self) -> Vec<String> {
        let processes = self.processes();
        let mut left: Vec<String> =
            processes.iter().map(|(pid, c)| format!("{} {c}", pid.as_raw_nonzero())).collect();
        let files = fs::read_dir(self.path("tmp")).unwrap().flatten();
        left.extend(files.map(|f| f.path().display().to_string()));
        left
    }

    pub fn assert_nothing_left(&self) {
        eventually("nothing is left", || match &self.leftovers()[..] {
            [] => Ok(()),
            left => Err(format!("{left:#?}")),
        });
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        // Kills the remaining processes of a failed test.
        for (pid, _) in self.processes() {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

impl RunningProcess {
    /// The standard error output so far.
    pub fn stderr(&self) -> String {
        fs::read_to_string(&self.err).unwrap()
    }

    /// Waits until the output contains `text`.
    pub fn wait_for(&mut self, text: &str) -> &mut RunningProcess {
        let started_at = Instant::now();
        while !self.stderr().contains(text) {
            let ended = self.child.try_wait().unwrap();
            let late = started_at.elapsed() > WAIT_TIMEOUT;
            assert!(ended.is_none() && !late, "no `{text}`, {ended:?}: {}", self.stderr());
            std::thread::sleep(Duration::from_millis(10));
        }
        self
    }

    pub fn signal(&mut self, signal: Signal) -> &mut RunningProcess {
        let pid = Pid::from_raw(self.child.id().cast_signed()).unwrap();
        kill_process(pid, signal).unwrap();
        self
    }

    /// Interrupts the drill with Ctrl-C. It then heals, writes its reports, and is inconclusive.
    pub fn interrupt(mut self) -> RunOutput {
        self.signal(Signal::INT);
        self.end()
    }

    /// Waits for the exit. A drill that prints nothing for long hangs; a busy machine only makes it slow.
    fn status(&mut self) -> ExitStatus {
        let mut printed = 0;
        let mut last = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status;
            }
            let length = fs::metadata(&self.err).map_or(0, |file| file.len());
            if length != printed {
                printed = length;
                last = Instant::now();
            }
            if last.elapsed() > 2 * WAIT_TIMEOUT {
                let _ = self.child.kill();
                panic!("does not end: {}", self.stderr());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Waits until the process has exited.
    pub fn end(mut self) -> RunOutput {
        let code = self.status().code();
        RunOutput { code, out: fs::read_to_string(&self.out).unwrap(), err: self.stderr() }
    }
}

/// If a test fails during a drill, prints the drill's output.
impl Drop for RunningProcess {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // The home may already be deleted, and a second panic would abort all tests.
            let output = fs::read_to_string(&self.err).unwrap_or_default();
            eprintln!("output of the drill so far:\n{output}");
        }
    }
}

impl RunOutput {
    /// Asserts the exit code, and that the output contains all `expected_texts`, regardless of line breaks. A drill
    /// that should have passed may also be inconclusive because the clients completed too few operations on a busy
    /// machine, but only for this reason.
    pub fn expect(self, code: i32, expected_texts: &[&str]) -> RunOutput {
        let streams = [&self.out, &self.err].map(|text| (one_line(text), text.clone()));
        let is_printed =
            |w: &str| streams.iter().any(|(one, all)| one.contains(w) || all.contains(w));
        let busy_machine =
            code == 0 && self.code == Some(3) && is_printed(" inconclusive (enough work)");
        let waived = |w: &str| busy_machine && w.starts_with("PASS ");
        let missing: Vec<&&str> =
            expected_texts.iter().filter(|w| !is_printed(w) && !waived(w)).collect();
        let is_expected = (self.code == Some(code) || busy_machine) && missing.is_empty();
        let RunOutput { code: got, out, err } = &self;
        assert!(
            is_expected,
            "code {got:?}, expected {code}; not printed: {missing:?}\n{out}\n---\n{err}"
        );
        assert!(!err.contains("panicked") && !err.contains("stack backtrace"), "{err}");
        self
    }
}

/// Joins wrapped lines. Where a line of the output breaks depends on the figures in it.
fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Waits up to [`WAIT_TIMEOUT`] until `condition` returns `Ok`.
pub fn eventually(what: &str, condition: impl FnMut() -> Result<(), String>) {
    wait_up_to(WAIT_TIMEOUT, what, condition);
}

/// Waits until `condition` returns `Ok`. Calls it less often if it is slow or the wait is long, so that it does not
/// slow down the system that it observes.
pub fn wait_up_to(
    timeout: Duration,
    what: &str,
    mut condition: impl FnMut() -> Result<(), String>,
) {
    let started_at = Instant::now();
    loop {
        let checked_at = Instant::now();
        let Err(reason) = condition() else { return };
        assert!(started_at.elapsed() < timeout, "timed out waiting until {what}: {reason}");
        let pause = (8 * checked_at.elapsed())
            .max((started_at.elapsed() / 10).min(Duration::from_millis(250)));
        std::thread::sleep(pause.clamp(Duration::from_millis(20), Duration::from_secs(1)));
    }
}

/// `Ok` if the file exists.
pub fn exists(path: &Path) -> Result<(), String> {
    if path.exists() { Ok(()) } else { Err(format!("{} is missing", path.display())) }
}

/// Starts drills until the output of one contains `marker`. On a busy machine, the agents may start too late, or the
/// system may not reach a steady state. Then no fault is injected, and the drill is repeated.
pub fn drill_until(
    home: &Home,
    marker: &str,
    start: impl Fn() -> RunningProcess,
) -> RunningProcess {
    for _ in 0..10 {
        let mut drill = start();
        let started_at = Instant::now();
        while !drill.stderr().contains(marker) {
            assert!(started_at.elapsed() < 2 * WAIT_TIMEOUT, "no `{marker}`: {}", drill.stderr());
            if drill.child.try_wait().unwrap().is_some() {
                break;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        if drill.stderr().contains(marker) {
            return drill;
        }
        let reason = drill.stderr();
        let late =
            ["steady state NOT reached", "not run within", "answer within", "timed out after"];
        assert!(late.iter().any(|text| reason.contains(text)), "no `{marker}`: {reason}");
        fs::remove_dir_all(home.path("reports")).unwrap();
    }
    panic!("this machine is too busy: the steady state was never reached");
}
