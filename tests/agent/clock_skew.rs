//! Tests clock skew on real processes: it is visible, expires with its lease, leaves no trace and crashes no thread.

use std::fs::{self, File};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::clocks::{Subject, clocks as program, installed, is_supported, skewer, true_time, vdso};
use firedrill::agent::node_process::clock::{ClockSkewer, Released, Witness};
use firedrill::condition::ClockSkew;
use rustix::process::{Pid, Signal, kill_process};

/// Set if this test binary runs as a child process with the given role.
const ROLE: &str = "FIREDRILL_CLOCK_ROLE";
const LONG: Duration = Duration::from_secs(600);
const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

fn skew(text: &str) -> ClockSkew {
    text.parse().unwrap()
}

fn hold(skewer: &ClockSkewer, text: &str, lease: Duration) {
    let held = skewer.hold(skew(text), lease).unwrap();
    assert!(held.skewed > 0 && held.refused.is_empty(), "{held:?}");
}

fn release(skewer: &ClockSkewer) -> usize {
    let Released { exact, inert, failed } = skewer.release(WAIT_TIMEOUT).unwrap();
    assert!(inert.is_empty() && failed.is_empty(), "{inert:?} {failed:?}");
    exact
}

/// Not a test: the code of the child processes.
#[test]
fn role() {
    let Ok(role) = std::env::var(ROLE) else { return };
    match role.split_once(' ').unwrap() {
        // Skews the processes with this mark until it is killed.
        ("hold", mark) => loop {
            hold(&skewer(mark), "+1h", LEASE);
            println!("held");
            std::thread::sleep(Duration::from_millis(100));
        },
        // Skews all processes but itself once, and prints what it measured.
        ("once", text) => {
            let skewer = ClockSkewer::new("/proc", |_| true).unwrap();
            hold(&skewer, text, LONG);
            println!("measured {:?}", skewer.measure().unwrap());
        }
        _ => unreachable!("{role}"),
    }
}

const LEASE: Duration = Duration::from_secs(2);

fn as_role(role: &str) -> Vec<String> {
    let executable = std::env::current_exe().unwrap().display().to_string();
    [&executable, "--exact", "clock_skew::role", "--nocapture", "--quiet"]
        .map(String::from)
        .into_iter()
        .chain([role.into()])
        .take(5)
        .collect()
}

#[test]
fn all_wall_clock_reads_are_skewed_and_no_others() {
    if !is_supported() {
        return;
    }
    for (mark, linked) in [("dynamic", &[][..]), ("static", &["-static"][..])] {
        let Some(program) = program(linked) else { return };
        let mut subject = Subject::start(mark, program, &["ask"]);
        let skewer = skewer(mark);
        subject.clocks("\n").are_off_by(0).unwrap();
        for text in ["+1h", "-10m", "+999999999ns", "-1ns", "-1s 1ns", "+10years 3h", "-9years"] {
            // "+10years 3h" exceeds the maximum, because a year has 365.25 days here. The test uses the maximum.
            let text = text.replace("+10years 3h", "+3650days");
            hold(&skewer, &text, LONG);
            let clocks = subject.clocks("\n");
            clocks.are_off_by(skew(&text).nanoseconds()).unwrap();
            clocks.assert_consistent();
            assert!(
                clocks.are_off_by(0).is_err() || text == "-1ns",
                "this test sees no skew of {text}"
            );
        }
        let readings = skewer.measure().unwrap();
        assert_eq!(
            (readings.len(), readings[0].pid, readings[0].patched),
            (1, subject.pid(), true)
        );
        assert_eq!(readings[0].offset, skew("-9years"));
        assert_eq!(release(&skewer), 1);
        let clocks = subject.clocks("\n");
        clocks.are_off_by(0).unwrap();
        clocks.assert_consistent();
        subject.end();
    }
}

#[test]
fn release_restores_every_byte() {
    if !is_supported() {
        return;
    }
    let Some(program) = program(&[]) else { return };
    let mut subject = Subject::start("exact", program, &["ask"]);
    let skewer = skewer("exact");
    subject.request("\n");
    let before = vdso(subject.pid());
    for _ in 0..3 {
        hold(&skewer, "-1h", LONG);
        hold(&skewer, "+2h", LONG);
        let changed = vdso(subject.pid());
        assert_ne!(before, changed, "this test sees no change");
        assert_eq!(release(&skewer), 1);
        assert!(vdso(subject.pid()) == before, "bytes are left");
        assert_eq!(release(&skewer), 0, "nothing to do twice");
        let readings = skewer.measure().unwrap();
        assert!(readings.iter().all(|r| !r.patched && r.offset.is_none()), "{readings:?}");
    }
    subject.clocks("\n").are_off_by(0).unwrap();
}

#[test]
fn skew_expires_with_the_lease_after_its_holder_is_killed() {
    if !is_supported() {
        return;
    }
    let Some(program) = program(&[]) else { return };
    let mut subject = Subject::start("killed", program, &["ask"]);
    subject.request("\n");
    let hour = skew("+1h").nanoseconds();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(&as_role("")[1..]).env(ROLE, "hold killed").stdout(Stdio::null());
    let mut holder = command.spawn().unwrap();
    firedrill_testkit::eventually("it is skewed", || subject.clocks("\n").are_off_by(hour));
    // Waits longer than a lease to test the renewal.
    std::thread::sleep(LEASE + LEASE / 2);
    subject.clocks("\n").are_off_by(hour).unwrap();
    holder.kill().unwrap();
    holder.wait().unwrap();
    let killed = Instant::now();
    let immediate = subject.clocks("\n").are_off_by(hour);
    // Directly after the kill, the skew is still active: it ends by expiry, not by a clean-up.
    assert!(immediate.is_ok() || killed.elapsed() > LEASE / 2, "{immediate:?}");
    std::thread::sleep((killed + LEASE).saturating_duration_since(Instant::now()));
    let clocks = subject.clocks("\n");
    clocks.are_off_by(0).unwrap();
    clocks.assert_consistent();
    // Any later release removes the expired patch.
    assert_eq!(release(&skewer("killed")), 1);
}

#[test]
fn forked_children_are_renewed_and_expire_and_exec_is_followed() {
    if !is_supported() {
        return;
    }
    let Some(program) = program(&[]) else { return };
    let mut parent = Subject::start("forks", program, &["ask"]);
    let skewer = skewer("forks");
    let first = parent.clocks("\n").number("pid");
    hold(&skewer, "+1h", Duration::from_secs(3));
    let child = parent.clocks("fork\n");
    assert_ne!(child.number("pid"), first);
    child.are_off_by(skew("+1h").nanoseconds()).unwrap();
    // Parent and child each have their own offset, and both are renewed.
    std::thread::sleep(Duration::from_millis(1500));
    assert_eq!(skewer.hold(skew("+2h"), Duration::from_secs(3)).unwrap().skewed, 2);
    std::thread::sleep(Duration::from_millis(2000));
    parent.clocks("\n").are_off_by(skew("+2h").nanoseconds()).unwrap();
    std::thread::sleep(Duration::from_millis(1500));
    parent.clocks("\n").are_off_by(0).unwrap();

    hold(&skewer, "-1h", LONG);
    parent.clocks("\n").are_off_by(skew("-1h").nanoseconds()).unwrap();
    parent.send_line("exec\n");
    let fresh = parent.clocks("\n");
    fresh.are_off_by(0).unwrap();
    assert_eq!(skewer.hold(skew("-1h"), LONG).unwrap().fresh, 1, "the program is new");
    parent.clocks("\n").are_off_by(skew("-1h").nanoseconds()).unwrap();
    assert_eq!(release(&skewer), 2);
    parent.clocks("\n").are_off_by(0).unwrap();
}

#[test]
fn vdso_changed_by_another_program_is_refused_and_left_alone() {
    if !is_supported() {
        return;
    }
    let Some(program) = program(&[]) else { return };
    let mut subject = Subject::start("foreign", program, &["ask"]);
    let skewer = skewer("foreign");
    subject.request("\n");
    // The last byte of the last page is neither executed nor read.
    let at = vdso(subject.pid()).len() - 1;
    crate::clocks::write_vdso(subject.pid(), at, 1);
    let changed = vdso(subject.pid());
    let held = skewer.hold(skew("+1h"), LONG).unwrap();
    assert_eq!((held.skewed, held.refused.len(), held.refused[0].pid), (0, 1, subject.pid()));
    assert!(held.refused[0].why.contains("changed by another program"), "{held:?}");
    assert_eq!(release(&skewer), 0);
    assert!(vdso(subject.pid()) == changed);
    subject.clocks("\n").are_off_by(0).unwrap();
    crate::clocks::write_vdso(subject.pid(), at, 0);
    hold(&skewer, "+1h", LONG);
}

/// The counters with this name in the program's output, one for each way to read the clock.
fn counted(lines: &[String], name: &str) -> Vec<u64> {
    let parse = |line: &String| {
        let word = line.split(' ').find_map(|w| w.strip_prefix(name)?.strip_prefix('='));
        word.unwrap().parse().unwrap()
    };
    lines.iter().map(parse).collect()
}

#[test]
fn reader_detects_an_unexpected_offset() {
    if !is_supported() {
        return;
    }
    let Some(program) = program(&[]) else { return };
    let mut subject = Subject::start("mistold", program, &["hammer", "3600", "0"]);
    let skewer = skewer("mistold");
    subject.receive();
    hold(&skewer, "+1h 2s", LONG);
    std::thread::sleep(Duration::from_millis(300));
    skewer.release(Duration::ZERO).unwrap();
    let lines = subject.end();
    assert!(counted(&lines, "wrong").iter().all(|n| *n > 0), "{lines:?}");
}

#[test]
fn programs_in_several_languages_are_skewed() {
    if !is_supported() {
        return;
    }
    let seconds = |answer: &str| (answer.parse::<f64>().unwrap() * 1e9) as i64;
    let python = "import sys, time\nfor line in sys.stdin: print('%.9f' % time.time(), flush=True)";
    let perl =
        "use Time::HiRes; $| = 1; while (<STDIN>) { printf \"%.9f\\n\", Time::HiRes::time() }";
    let programs = [
        ("date", "stdbuf", vec!["-oL", "date", "-f", "-", "+%s.%N"]),
        ("python", "python3", vec!["-c", python]),
        ("perl", "perl", vec!["-e", perl]),
    ];
    for (mark, program, arguments) in programs {
        if !installed(program) {
            continue;
        }
        let mut subject = Subject::start(mark, program, &arguments);
        let skewer = skewer(mark);
        subject.request("now\n");
        hold(&skewer, "-2h", LONG);
        let low = true_time() + skew("-2h").nanoseconds();
        let readings_by_name = seconds(&subject.request("now\n"));
        let high = true_time() + skew("-2h").nanoseconds();
        // A 64-bit float represents the current time to about a microsecond.
        assert!(
            readings_by_name >= low - 2_000 && readings_by_name <= high + 2_000,
            "{mark}: {readings_by_name} is not in {low}..{high}"
        );
        release(&skewer);
        assert!(seconds(&subject.request("now\n")) >= high, "{mark}");
    }
}

#[test]
fn etcd_written_in_go_logs_the_skewed_time() {
    if !is_supported() || !installed("etcd") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let [client, peer] =
        [(); 2].map(|()| format!("http://{}", firedrill_testkit::ports::address()));
    let mut etcd = Command::new("etcd");
    etcd.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
    etcd.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
    etcd.args(["--initial-cluster", &format!("default={peer}"), "--logger", "zap"]);
    etcd.args(["--data-dir", "data"])
        .current_dir(folder.path())
        .stderr(File::create(&log).unwrap());
    etcd.env("FIREDRILL_CLOCK_TEST", "etcd");
    let subject = Subject::spawn(etcd);
    let readings_by_name = || fs::read_to_string(&log).unwrap();
    firedrill_testkit::eventually("etcd is ready", || {
        if readings_by_name().contains("serving client traffic") {
            Ok(())
        } else {
            Err(readings_by_name())
        }
    });
    let skewer = skewer("etcd");
    hold(&skewer, "+3h", LONG);
    let before = readings_by_name().len();
    kill_process(Pid::from_raw(subject.pid() as i32).unwrap(), Signal::TERM).unwrap();
    firedrill_testkit::eventually("etcd says that it ends", || {
        if readings_by_name()[before..].contains("\"ts\":\"") {
            Ok(())
        } else {
            Err(readings_by_name()[before..].to_string())
        }
    });
    let after = readings_by_name()[before..].to_string();
    let stamp = after.split("\"ts\":\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    let stamp: jiff::Timestamp = stamp.parse().unwrap();
    let ahead = (stamp.as_nanosecond() as i64 - true_time() - skew("+3h").nanoseconds()).abs();
    assert!(ahead < WAIT_TIMEOUT.as_nanos() as i64, "{stamp} is not 3 h ahead");
}

#[test]
fn pid_1_of_a_namespace_is_skewed_from_inside() {
    if !is_supported() || !installed("unshare") || !rustix::process::getuid().is_root() {
        return;
    }
    let Some(program) = program(&[]) else { return };
    let mut command = Command::new("unshare");
    command.args(["--pid", "--fork", "--kill-child", "--mount-proc"]).arg(program).arg("ask");
    let mut first = Subject::spawn(command);
    let clocks = first.clocks("\n");
    if clocks.number("pid") != 1 {
        panic!("{clocks:?}");
    }
    let children = format!("/proc/{0}/task/{0}/children", first.pid());
    let outside = fs::read_to_string(children).unwrap();
    let mut once = Command::new("nsenter");
    once.args(["--target", outside.trim(), "--pid", "--mount"])
        .args(as_role(""))
        .env(ROLE, "once -1h");
    let out = once.output().unwrap();
    assert!(out.status.success(), "{out:?}");
    let readings_by_name = String::from_utf8(out.stdout).unwrap();
    // The process that applies the skew is in the same namespace, and skips itself.
    assert!(
        readings_by_name.contains("pid: 1, name: \"clocks")
            && readings_by_name.matches("pid: ").count() == 1,
        "{readings_by_name}"
    );
    first.clocks("\n").are_off_by(skew("-1h").nanoseconds()).unwrap();
}

#[test]
fn witness_measures_the_skew_and_its_cost() {
    if !is_supported() {
        return;
    }
    let start = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_firedrill"));
        command.arg("clock-witness").env("FIREDRILL_CLOCK_TEST", "witness");
        Witness::start(command).unwrap()
    };
    let skewer = skewer("witness");
    let mut witness = start();
    witness.measure().unwrap();
    let hour = skew("+1h").nanoseconds();
    let mut errors = vec![];
    for _ in 0..200 {
        hold(&skewer, "+1h", LONG);
        let measured = witness.measure().unwrap();
        let error = (measured.wall - hour).unsigned_abs();
        assert!(Duration::from_nanos(error) <= measured.width, "{measured:?}");
        assert!(
            Duration::from_nanos(measured.monotonic.unsigned_abs()) <= measured.width,
            "{measured:?}"
        );
        errors.push((error, measured.width));
    }
    errors.sort();
    release(&skewer);
    let mut patched = vec![];
    let mut renewed = vec![];
    for _ in 0..100 {
        // Matches only this process, so that the time does not depend on the number of processes on the machine.
        let pid = witness.pid();
        let skewer = ClockSkewer::new("/proc", move |other| other == pid).unwrap();
        let started_at = Instant::now();
        hold(&skewer, "+1h", LONG);
        patched.push(started_at.elapsed());
        let started_at = Instant::now();
        hold(&skewer, "+1h", LONG);
        renewed.push(started_at.elapsed());
        release(&skewer);
    }
    patched.sort();
    renewed.sort();
    let program = program(&[]);
    let mut subject = program.map(|program| Subject::start("width", program, &["ask"]));
    let width = subject.as_mut().map(|subject| {
        let mut widths: Vec<i64> = (0..100).map(|_| subject.clocks("\n").width()).collect();
        widths.sort();
        widths[50]
    });
    println!("from one system call to the next around a reading: median {width:?} ns");
    println!("error: median {} ns, asked in {:?}", errors[100].0, errors[100].1);
    println!(
        "one process: reached in {:?}, renewed in {:?} (medians of 100)",
        patched[50], renewed[50]
    );
}

mod long {
    use super::*;

    #[test]
    fn short_lived_processes_are_not_reported_as_refused() {
        if !is_supported() {
            return;
        }
        let script = "while :; do /bin/true; (exec /bin/true) & wait; done";
        let shell = Subject::start("come and go", "sh", &["-c", script]);
        let skewer = skewer("come and go");
        let started_at = Instant::now();
        let mut most = 0;
        let mut rounds = 0;
        while rounds < 400 || most < 2 && started_at.elapsed() < WAIT_TIMEOUT {
            let held = skewer.hold(skew("+1h"), LONG).unwrap();
            assert_eq!(held.refused, [], "the shell, or a child of its");
            most = most.max(held.skewed);
            rounds += 1;
            skewer.measure().unwrap();
        }
        assert!(most > 1, "no child was ever met");
        kill_process(Pid::from_raw(shell.pid() as i32).unwrap(), Signal::STOP).unwrap();
        // Stopped processes are released as well, and exited ones are ignored.
        let released = skewer.release(WAIT_TIMEOUT).unwrap();
        assert!(released.exact >= 1 && released.inert.is_empty(), "{released:?}");
    }

    #[test]
    fn threads_reading_clocks_see_only_true_or_skewed_time() {
        if !is_supported() {
            return;
        }
        for (mark, linked) in [("hammer", &[][..]), ("static hammer", &["-static"][..])] {
            let Some(program) = program(linked) else { return };
            let text = "+1h 123456789ns";
            let arguments = ["hammer", "3600", "123456789"];
            let mut subject = Subject::start(mark, program, &arguments);
            let skewer = skewer(mark);
            assert_eq!(subject.receive(), "hammering");
            let before = vdso(subject.pid());
            for round in 0..300_u32 {
                hold(&skewer, text, LONG);
                if round % 3 == 0 {
                    hold(&skewer, text, LONG); // renews the skew under load
                }
                std::thread::sleep(Duration::from_micros(u64::from(round % 7) * 300));
                // In one of 20 rounds, the release waits until no thread runs in the stub, and removes the stub as
                // well.
                let timeout = Duration::from_millis(if round % 20 == 0 { 30 } else { 0 });
                let released = skewer.release(timeout).unwrap();
                assert!(released.failed.is_empty(), "{released:?}");
                std::thread::sleep(Duration::from_micros(u64::from(round % 5) * 300));
            }
            // In stopped threads, the release can see the position of each thread. A thread that is stopped in the vDSO
            // gets to run for a moment and has left it by a later stop. Then the original bytes can be restored.
            let pid = Pid::from_raw(subject.pid() as i32).unwrap();
            let over = AtomicBool::new(false);
            let released = std::thread::scope(|scope| {
                scope.spawn(|| {
                    while !over.load(Ordering::Relaxed) {
                        for (signal, ms) in [(Signal::STOP, 10), (Signal::CONT, 5)] {
                            kill_process(pid, signal).unwrap();
                            std::thread::sleep(Duration::from_millis(ms));
                        }
                    }
                });
                let released = skewer.release(firedrill_testkit::WAIT_TIMEOUT);
                over.store(true, Ordering::Relaxed);
                released.unwrap()
            });
            assert!(released.inert.is_empty() && released.failed.is_empty(), "{released:?}");
            assert_eq!(vdso(subject.pid()), before);
            let lines = subject.end();
            println!("{mark}: {}", lines.join("\n"));
            assert_eq!(counted(&lines, "wrong"), [0; 4], "{lines:?}");
            assert_eq!(counted(&lines, "monotonic_wrong"), [0; 4], "{lines:?}");
            assert!(
                counted(&lines, "skewed").iter().all(|n| *n > 100),
                "no skew was seen: {lines:?}"
            );
            let readings = counted(&lines, "readings");
            let skewed = counted(&lines, "skewed");
            assert!(readings.iter().zip(skewed).all(|(all, skewed)| *all > skewed), "{lines:?}");
        }
    }

    /// Without mutual exclusion, jumps to removed code crashed 82 of 300 processes. Each thread has its own skewer
    /// here.
    #[test]
    fn concurrent_hold_and_release_crash_no_process() {
        let Some(program) = is_supported().then(|| program(&[])).flatten() else { return };
        let (skewer, other) = (skewer("both"), skewer("both"));
        for _ in 0..100 {
            let mut subject = Subject::start("both", &program, &["ask"]);
            subject.clocks("\n").are_off_by(0).unwrap(); // waits for the process to start
            std::thread::scope(|scope| {
                scope.spawn(|| (0..8).for_each(|_| hold(&other, "+1h", LONG)));
                (0..8).for_each(|_| drop(skewer.release(WAIT_TIMEOUT).unwrap()));
            });
            release(&skewer);
            subject.clocks("\n").are_off_by(0).unwrap(); // fails if the process has died
        }
    }

    /// `entry` relies on this: the kernel copies eight bytes within a cache line with a single store.
    #[test]
    fn machine_word_is_written_atomically() {
        if !is_supported() {
            return;
        }
        let Some(program) = program(&[]) else { return };
        let torn = |at, size| {
            counted(&Subject::start("word", &program, &["word", at, size]).end(), "torn")[0]
        };
        for at in ["16", "5", "28", "56"] {
            assert_eq!(torn(at, "8"), 0, "at {at} of a cache line");
        }
        assert!(torn("16", "4") > 0, "this test does not see what is written in two halves");
    }
}
