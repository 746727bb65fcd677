//! Tests that a failed start results in one clear error and leaves nothing behind.

use std::net::TcpListener;
use std::time::Duration;

use firedrill::scenario::Template;
use firedrill::target::Target;
use firedrill::target::local::{Local, Options};
use firedrill_host::process::marked;

use super::node_program::{SOON, eventually, options, up};

/// Starts a run with modified options, which must fail. Returns the error.
async fn fails(change: impl FnOnce(&mut Options)) -> String {
    let (mut options, _folder) = options(2);
    change(&mut options);
    let run = options.run.clone();
    let error = Local::new(options).unwrap().start().await.unwrap_err().to_string();
    assert_eq!(marked(&run), [], "what was started is taken down");
    error
}

fn command(parts: &[&str]) -> Vec<Template> {
    parts.iter().map(|w| w.parse().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_command_is_reported_with_a_remedy() {
    let error = fails(|o| o.groups[0].command = command(&["no-such-program", "x"])).await;
    assert!(error.contains("cannot start `no-such-program`"), "{error}");
    assert!(error.contains("the program is not in PATH; install it"), "{error}");
    let error = fails(|o| o.groups[0].command = command(&["./no/such"])).await;
    assert!(error.contains("the file does not exist"), "{error}");
    let error = fails(|o| o.groups[0].command = command(&["/etc/passwd"])).await;
    assert!(error.contains("cannot run `/etc/passwd`: Permission denied"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_exits_immediately_is_reported_with_status_and_log() {
    let script = "[ {name} = n1 ] || exec sleep 60; echo out of luck >&2; exit 7";
    let error = fails(|o| o.groups[0].command = command(&["sh", "-c", script])).await;
    for part in ["node n1", "exit code 7", "out of luck", "n1.log", "before it was ready"] {
        assert!(error.contains(part), "`{part}` in: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_never_gets_ready_is_reported_with_its_port() {
    let error = fails(|o| {
        o.groups[0].command = command(&["sh", "-c", "echo waiting for ever; exec sleep 60"]);
        o.groups[0].ready_timeout = Duration::from_millis(300);
    });
    let error = error.await;
    for part in ["port `client`", "within 300ms", "waiting for ever", "`ready.timeout`"] {
        assert!(error.contains(part), "`{part}` in: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn server_in_the_background_is_reported_as_such() {
    let error = fails(|o| o.groups[0].command = command(&["sh", "-c", "sleep 60 & exit 0"])).await;
    let cause = "the server put itself into the background: run it in the foreground";
    assert!(error.contains(cause), "{error}");
    let error = fails(|o| o.groups[0].command = command(&["true"])).await;
    assert!(error.contains("exit code 0") && !error.contains("background"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_the_run_ends_a_waiting_start() {
    let (mut options, _folder) = options(2);
    options.groups[0].command = command(&["sleep", "600"]);
    options.groups[0].ready_timeout = Duration::from_secs(600);
    let run = options.run.clone();
    let local = std::sync::Arc::new(Local::new(options).unwrap());
    let starting = tokio::spawn({
        let local = local.clone();
        async move { local.start().await.map_err(|e| e.to_string()) }
    });
    assert!(eventually(SOON, || marked(&run).len() == 2));
    assert_eq!(tokio::time::timeout(SOON, local.stop()).await.unwrap(), Vec::<String>::new());
    let reason = tokio::time::timeout(SOON, starting).await.unwrap().unwrap().unwrap_err();
    assert!(reason.contains("the run is ending"), "{reason}");
    assert_eq!(marked(&run), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn template_without_a_port_of_the_node_is_refused() {
    let error = fails(|o| o.groups[0].command = command(&["sh", "{listen.clint}"])).await;
    assert!(error.contains("node n1: `{listen.clint}` has no value here"), "{error}");
}

#[test]
fn invalid_options_are_refused_before_anything_starts() {
    let refused = |change: fn(&mut Options)| {
        let (mut options, _folder) = options(2);
        change(&mut options);
        Local::new(options).unwrap_err().to_string()
    };
    assert!(refused(|o| o.groups[0].nodes.clear()).contains("no nodes"));
    assert!(refused(|o| o.groups[0].nodes[0] = o.groups[0].nodes[1].clone()).contains("same name"));
    assert!(
        refused(|o| o.groups[0].nodes[0].0 = "../up".into())
            .contains("invalid name for a node, `../up`")
    );
    assert!(
        refused(|o| o.groups[0].ready_port = "http".into())
            .contains("`http` is not one of the ports")
    );
    assert!(refused(|o| o.groups[0].command.clear()).contains("command is empty"));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_runs_use_separate_loopback_addresses() {
    let one = up(2).await;
    let two = up(2).await;
    assert_ne!(one.endpoint("n1"), two.endpoint("n1"));
    assert_eq!(one.ping("n1", "n2"), "pong n2");
    assert_eq!(two.ping("n1", "n2"), "pong n2");
    for run in [&one, &two] {
        assert!(run.endpoint("n1").ip().is_loopback());
        assert!(TcpListener::bind(run.endpoint("n1")).is_err(), "held for the run");
    }
}
