//! Makes the machine as busy as a shared CI runner.

use std::io::PipeWriter;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use firedrill_testkit::RunningProcess;
use rustix::process::Signal;

const SLEEPING_PROCESSES: usize = 1_500;
const PAUSE: Duration = Duration::from_millis(400);
const PAUSE_INTERVAL: Duration = Duration::from_secs(60);

/// A busy process for each core, and many sleeping ones. They end when a pipe closes, so also after SIGKILL.
pub struct Processes {
    _pipe: PipeWriter,
}

impl Processes {
    /// Starts all of them.
    #[expect(clippy::zombie_processes, reason = "they run until this program ends")]
    pub fn start() -> Processes {
        let (reader, writer) = std::io::pipe().unwrap();
        let spawn = |command: &mut Command| {
            command.stdin(reader.try_clone().unwrap()).stdout(Stdio::null()).spawn().unwrap();
        };
        for _ in 0..SLEEPING_PROCESSES {
            spawn(&mut Command::new("cat"));
        }
        for _ in 0..thread::available_parallelism().unwrap().get() {
            spawn(Command::new("bash").args(["-c", "until read -t 0; do :; done"]));
        }
        Processes { _pipe: writer }
    }
}

/// The pauses of one drill. The first one comes at a random time, so that short drills get their share.
pub struct Pauses {
    next_at: Instant,
}

impl Pauses {
    /// Starts the clock.
    pub fn start() -> Pauses {
        Pauses { next_at: Instant::now() + PAUSE_INTERVAL.mul_f64(rand::random()) }
    }

    /// Pauses firedrill if that is due.
    pub fn apply(&mut self, firedrill: &mut RunningProcess) {
        if Instant::now() >= self.next_at {
            self.next_at += PAUSE_INTERVAL;
            firedrill.signal(Signal::STOP);
            thread::sleep(PAUSE);
            firedrill.signal(Signal::CONT);
        }
    }
}
