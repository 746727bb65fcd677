//! Tests that real processes are killed, stopped, paused and restarted, and that no process outlives the runner.

use std::process::Stdio;
use std::time::Duration;

use firedrill::condition::{Condition, Life, Link};
use firedrill::scenario::Template;
use firedrill::target::{Notice, Target};
use firedrill_host::process::{marked, reap};
use firedrill_record::history::NodeEventKind;

use super::node_program::{Connection, SOON, eventually, links, up, up_with};

#[tokio::test(flavor = "multi_thread")]
async fn killed_node_returns_with_its_data_and_address() {
    let run = up(2).await;
    run.connect("n1").send("keep treasure");
    for life in [Life::Killed, Life::Stopped] {
        run.life("n1", life).await;
        assert_eq!(run.marked(), 1, "only n2 is left");
        let measured = run.proof("n1").await.join("\n");
        assert!(measured.contains("connection refused after"), "{measured}");
        run.heal("n1").await;
        assert_eq!(run.connect("n1").send("kept"), "treasure");
        assert_eq!(run.ping("n2", "n1"), "pong n1");
        run.proof("n1").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_node_is_silent_and_continues_after_the_heal() {
    let run = up(1).await;
    let mut client = run.connect("n1");
    client.send("keep me");
    run.life("n1", Life::Paused).await;
    let measured = run.proof("n1").await.join("\n");
    assert!(measured.contains("are stopped (state T)"), "{measured}");
    let pending = std::thread::spawn(move || client.send("kept"));
    std::thread::sleep(Duration::from_millis(100));
    assert!(!pending.is_finished());
    run.heal("n1").await;
    assert_eq!(pending.join().unwrap(), "me");
    run.proof("n1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_node_can_be_stopped_and_apply_is_idempotent() {
    let run = up(1).await;
    run.life("n1", Life::Paused).await;
    run.life("n1", Life::Paused).await;
    run.life("n1", Life::Stopped).await;
    assert_eq!(run.marked(), 0);
    run.life("n1", Life::Killed).await;
    run.proof("n1").await;
    run.life("n1", Life::Paused).await;
    run.proof("n1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn heal_waits_for_a_node_that_restarted_while_cut_off() {
    let run = up_with(2, |o| {
        drop(o.groups[0].env.insert("NEEDS_PEERS".into(), Template::literal("yes")))
    })
    .await;
    let cut = [("n2", Link::CUT)];
    run.apply("n1", &Condition { life: Life::Killed, ..links(&cut, &cut) }).await;
    run.apply("n1", &links(&cut, &cut)).await;
    let measured = run.proof("n1").await.join("\n");
    assert!(measured.contains("not ready, because it has other faults"), "{measured}");
    run.heal("n1").await;
    assert_eq!(run.connect("n1").send("kept"), "");
    assert!(run.proof("n1").await.join("\n").contains("connection accepted"));

    // The node's own side is healed before the other side, so the proof must wait.
    run.apply("n2", &links(&[("n1", Link::CUT)], &[])).await;
    run.life("n1", Life::Killed).await;
    run.heal("n1").await;
    run.heal("n2").await;
    assert!(run.proof("n1").await.join("\n").contains("connection accepted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn grandchildren_in_other_sessions_die_with_their_node() {
    let run = up(1).await;
    run.connect("n1").send("child");
    assert!(eventually(SOON, || run.marked() == 2));
    run.life("n1", Life::Paused).await;
    assert!(run.proof("n1").await.join("\n").contains("in 2 processes are stopped"));
    run.life("n1", Life::Killed).await;
    assert_eq!(run.marked(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_exits_by_itself_is_reported_and_not_confirmed() {
    let run = up(1).await;
    let mut notices = run.local.notices();
    let _ = run.connect("n1").try_send("exit 3");
    let died = tokio::time::timeout(SOON, async {
        loop {
            if let Some(Notice { kind: NodeEventKind::Died(how), .. }) = notices.recv().await {
                return how;
            }
        }
    });
    assert_eq!(died.await.unwrap(), "exit code 3");
    run.heal("n1").await;
    let unproven = run.local.prove(&"n1".into()).await.unproven.unwrap();
    assert!(unproven.contains("died unexpectedly: exit code 3"), "{unproven}");
    assert_eq!(run.marked(), 0, "it is not brought back in secret");
    run.life("n1", Life::Killed).await;
    run.heal("n1").await;
    run.proof("n1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_stopped_by_firedrill_are_reported_as_intended() {
    let run = up(1).await;
    let mut notices = run.local.notices();
    run.life("n1", Life::Killed).await;
    run.heal("n1").await;
    let mut notices_seen = Vec::new();
    while notices_seen.len() < 5 {
        let notice = tokio::time::timeout(SOON, notices.recv()).await.unwrap().unwrap();
        notices_seen.push(notice.kind);
    }
    use NodeEventKind::{Ended, Ready, Started};
    assert!(notices_seen.contains(&Ended("signal 9".into())), "{notices_seen:?}");
    assert_eq!(notices_seen.iter().filter(|k| **k == Started).count(), 2);
    assert_eq!(notices_seen.iter().filter(|k| **k == Ready).count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_run_leaves_no_process_or_listener() {
    let run = up(3).await;
    run.connect("n1").send("child");
    run.life("n2", Life::Paused).await;
    let endpoint = run.endpoint("n1");
    assert_eq!(run.local.stop().await, Vec::<String>::new());
    assert_eq!(run.marked(), 0);
    assert_eq!(
        Connection::to(endpoint).err().unwrap().kind(),
        std::io::ErrorKind::ConnectionRefused
    );
    let again = run.local.apply(&"n1".into(), &Condition::default()).await;
    assert!(again.unwrap_err().to_string().contains("not started"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_target_leaves_no_process() {
    let run = up(2).await;
    run.connect("n1").send("child");
    let id = run.options.run.clone();
    drop(run);
    assert_eq!(marked(&id), []);
}

/// Not a test: the runner that the next test starts and kills.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "started by a test, to be killed"]
async fn runner() {
    if std::env::var("ACT_AS_RUNNER").is_ok() {
        let run = up(3).await;
        run.life("n2", Life::Paused).await;
        run.life("n3", Life::Killed).await;
        run.heal("n3").await;
        println!("\nrun {}", run.options.run);
        std::thread::sleep(Duration::from_secs(600));
    }
}

#[test]
fn no_process_outlives_a_killed_runner() {
    use std::io::{BufRead, BufReader};
    let mut runner = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "processes::lifecycle::runner", "--nocapture"])
        .env("ACT_AS_RUNNER", "yes")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(runner.stdout.take().unwrap()).lines().map_while(Result::ok);
    let run = lines.find_map(|line| line.strip_prefix("run ").map(String::from)).unwrap();
    assert_eq!(marked(&run).len(), 3);
    runner.kill().unwrap();
    runner.wait().unwrap();
    let gone = eventually(SOON, || marked(&run).is_empty());
    let left = reap(&run, SOON);
    assert!(gone && left.is_empty());
}

#[test]
fn reaper_kills_leftover_processes_of_a_run() {
    let run = format!("test-{:x}", rand::random::<u64>());
    let mut left = std::process::Command::new("setsid")
        .args(["sleep", "600"])
        .env("FIREDRILL_RUN", &run)
        .spawn()
        .unwrap();
    assert!(eventually(SOON, || !marked(&run).is_empty()));
    assert_eq!(reap(&run, SOON), []);
    assert!(!left.wait().unwrap().success());
}
