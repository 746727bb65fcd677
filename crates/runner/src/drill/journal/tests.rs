//! Tests of the journal: which changes are reverted, by which process, and which remain.

use std::time::Instant;

use super::*;

fn touch(path: &Path) -> Undo {
    Undo::Command(vec!["touch".into(), path.display().to_string()])
}

fn text(folder: &Path) -> String {
    std::fs::read_to_string(folder.join(FILE)).unwrap()
}

#[test]
fn replay_reverts_open_changes_latest_first() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    let [a, b, c] = ["a", "b", "c"].map(|name| touch(&folder.path().join(name)));
    journal.before(a).unwrap();
    let undone = journal.before(b).unwrap();
    journal.before(c).unwrap();
    journal.done(undone).unwrap();
    let replayed = replay(folder.path(), REPLAY_LIMIT).unwrap();
    assert_eq!(replayed.left, Vec::<String>::new());
    let ran: Vec<char> = replayed.undone.iter().filter_map(|w| w.chars().last()).collect();
    assert_eq!(ran, ['c', 'a']);
    let again = find(folder.path()).unwrap();
    assert!(again.closed && again.open.is_empty(), "{again:?}");
}

#[test]
fn truncated_last_line_is_ignored_and_removed() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    journal.before(touch(&folder.path().join("a"))).unwrap();
    let whole = text(folder.path());
    std::fs::write(folder.path().join(FILE), whole.clone() + r#"{"undo":{"id":2,"h"#).unwrap();
    assert_eq!(find(folder.path()).unwrap().open.len(), 1);
    assert_eq!(replay(folder.path(), REPLAY_LIMIT).unwrap().undone.len(), 1);
    assert!(folder.path().join("a").exists());
    assert!(text(folder.path()).starts_with(&whole));
    assert!(find(folder.path()).unwrap().closed, "{}", text(folder.path()));
}

#[test]
fn journal_without_complete_line_needs_no_replay() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join(FILE), r#"{"began":{"run":"#).unwrap();
    let found = find(folder.path()).unwrap();
    assert!(found.closed && found.open.is_empty() && found.runner() == Runner::Dead, "{found:?}");
}

#[test]
fn invalid_line_is_reported_with_its_number() {
    let folder = tempfile::tempdir().unwrap();
    Journal::create(folder.path(), "r").unwrap();
    let spoilt = text(folder.path()) + "nonsense\n\"closed\"\n";
    std::fs::write(folder.path().join(FILE), spoilt).unwrap();
    let error = find(folder.path()).unwrap_err().to_string();
    assert!(error.contains("line 2"), "{error}");
}

#[test]
fn failed_change_is_left_with_its_command() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    journal.before(touch(&folder.path().join("a"))).unwrap();
    let failing = ["sh", "-c", "echo no such link; exit 3"].map(String::from);
    journal.before(Undo::Command(failing.into())).unwrap();
    let replayed = journal.finish(None, &|| false);
    assert!(folder.path().join("a").exists());
    let [left] = &replayed.left[..] else { panic!("{replayed:?}") };
    assert!(left.starts_with("sh -c 'echo no such link; exit 3' ("), "{left}");
    assert!(left.contains("no such link"), "{left}");
    assert!(!find(folder.path()).unwrap().closed);
}

/// Happens when the runner was suspended: the watchdog reverted its changes, and the runner then started a node
/// again.
#[test]
fn runner_repeats_what_its_watchdog_reverted() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("firedrill-r");
    let journal = Journal::create(folder.path(), "r").unwrap();
    journal.before(Undo::RemoveFolder(data.clone())).unwrap();
    std::fs::create_dir(&data).unwrap();
    replay(folder.path(), REPLAY_LIMIT).unwrap();
    std::fs::create_dir(&data).unwrap();
    assert_eq!(journal.finish(None, &|| false).left, Vec::<String>::new());
    assert!(!data.exists());
}

#[test]
fn failed_teardown_is_left_for_heal() {
    let folder = tempfile::tempdir().unwrap();
    let made = folder.path().join("made");
    let journal = Journal::create(folder.path(), "r").unwrap();
    let argv = vec!["touch".into(), made.display().to_string()];
    let teardown = Undo::Teardown { argv, limit: Duration::from_secs(30) };
    let id = journal.before(teardown).unwrap();
    journal.failed(id, "ended with exit code 7".into());
    let left = journal.finish(None, &|| false).left;
    assert!(left[0].ends_with(" (ended with exit code 7)"), "{left:?}");
    assert!(!made.exists());
    assert_eq!(replay(folder.path(), REPLAY_LIMIT).unwrap().left, Vec::<String>::new());
    assert!(made.exists() && find(folder.path()).unwrap().closed);
}

#[test]
fn abandoned_command_stays_in_the_journal() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    journal.before(Undo::Command(["sleep", "60"].map(String::from).into())).unwrap();
    let began = Instant::now();
    let give_up = || began.elapsed() > Duration::from_millis(100);
    let replayed = journal.finish(None, &give_up);
    assert!(replayed.left[0].starts_with("sleep 60 ("), "{replayed:?}");
    assert!(began.elapsed() < Duration::from_secs(30));
    assert_eq!(find(folder.path()).unwrap().open.len(), 1);
}

/// A fake API server that closes the first `refusals` connections, and then reports a machine that this run has
/// cordoned.
fn api_server(folder: &Path, refusals: usize) -> Undo {
    use std::io::{BufRead, BufReader, Read};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    let kubeconfig = folder.join("kubeconfig");
    let text = format!(
        "{{clusters: [{{name: c, cluster: {{server: '{server}'}}}}], users: [{{name: u, user: {{}}}}], \
         contexts: [{{name: x, context: {{cluster: c, user: u}}}}], current-context: x}}"
    );
    std::fs::write(&kubeconfig, text).unwrap();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().skip(refusals).flatten() {
            let mut lines = BufReader::new(connection.try_clone().unwrap());
            let (mut first, mut length) = (String::new(), 0);
            lines.read_line(&mut first).unwrap();
            loop {
                let mut line = String::new();
                lines.read_line(&mut line).unwrap();
                if let Some(bytes) = line.to_lowercase().strip_prefix("content-length:") {
                    length = bytes.trim().parse().unwrap();
                }
                if line.trim().is_empty() {
                    break;
                }
            }
            lines.read_exact(&mut vec![0; length]).unwrap();
            let said = match first.contains("/version") {
                true => {
                    r#"{"major":"1","minor":"34","gitVersion":"","gitCommit":"","gitTreeState":"","buildDate":"","goVersion":"","compiler":"","platform":""}"#
                }
                false => {
                    r#"{"metadata":{"name":"n1","annotations":{"firedrill.held":"{\"run\":\"r\",\"closed\":true}"}},"spec":{"unschedulable":true}}"#
                }
            };
            let head = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length";
            write!(connection, "{head}: {}\r\n\r\n{said}", said.len()).unwrap();
        }
    });
    let cluster = serde_json::json!({"kubeconfig": kubeconfig, "namespace": "db"});
    let change =
        serde_json::json!({"cluster": cluster, "run": "r", "runner": 0, "what": {"machine": "n1"}});
    serde_json::from_value(serde_json::json!({"kubernetes": change})).unwrap()
}

#[test]
fn replay_retries_unavailable_clusters_but_not_commands() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    journal.before(api_server(folder.path(), 2)).unwrap();
    let counts = format!("echo >>{}; exit 3", folder.path().join("count").display());
    journal.before(Undo::Command(vec!["sh".into(), "-c".into(), counts])).unwrap();
    let once = replay(folder.path(), REPLAY_LIMIT).unwrap();
    assert!(once.may_come() && once.left.len() == 2, "{once:?}");
    std::fs::remove_file(folder.path().join("count")).unwrap();
    let minute = Duration::from_secs(60);
    let replayed = replay_patiently(folder.path(), REPLAY_LIMIT, minute).unwrap();
    assert_eq!(replayed.undone, ["gave machine n1 back"]);
    assert!(!replayed.may_come() && replayed.left.len() == 1, "{replayed:?}");
    assert_eq!(std::fs::read_to_string(folder.path().join("count")).unwrap(), "\n");
}

/// Edits the first line of a journal, to simulate a runner in another place.
fn rewrite(folder: &Path, change: impl Fn(&mut serde_json::Value)) -> Found {
    let text = text(folder);
    let (first, rest) = text.split_once('\n').unwrap();
    let mut first: serde_json::Value = serde_json::from_str(first).unwrap();
    change(&mut first["began"]);
    std::fs::write(folder.join(FILE), format!("{first}\n{rest}")).unwrap();
    find(folder).unwrap()
}

#[test]
fn runner_state_depends_on_its_origin() {
    let folder = tempfile::tempdir().unwrap();
    Journal::create(folder.path(), "r").unwrap();
    assert_eq!(find(folder.path()).unwrap().runner(), Runner::Lives);
    let changed = |changes: &[(&str, serde_json::Value)]| {
        let before = text(folder.path());
        let found = rewrite(folder.path(), |began| {
            for (pointer, value) in changes {
                match pointer.strip_prefix("origin.") {
                    Some(name) => began["origin"][name] = value.clone(),
                    None => began[*pointer] = value.clone(),
                }
            }
        });
        std::fs::write(folder.path().join(FILE), before).unwrap();
        (found.runner(), found.why_untrusted().is_some())
    };
    let none = serde_json::json!({}); // an older release, which wrote no origin
    assert_eq!(changed(&[("started", 1.into())]), (Runner::Dead, false));
    // A container in this machine's PID namespace.
    assert_eq!(changed(&[("origin.machine", "x".into())]), (Runner::Lives, true));
    let elsewhere = [("origin.machine", "x".into()), ("origin.boot", "x".into())];
    assert_eq!(changed(&elsewhere), (Runner::OutOfSight, true));
    assert_eq!(changed(&[("origin.pid_namespace", 1.into())]), (Runner::OutOfSight, false));
    assert_eq!(changed(&[("origin.boot", "x".into())]), (Runner::Dead, false));
    // A clone of this machine, with the same machine ID.
    let copy = [("origin.boot", "x".into()), ("host", "other".into())];
    assert_eq!(changed(&copy), (Runner::OutOfSight, false));
    // Journals of older releases contain only the host name.
    assert_eq!(changed(&[("origin", none.clone())]), (Runner::Lives, false));
    assert_eq!(changed(&[("origin", none), ("host", "other".into())]), (Runner::OutOfSight, true));
}

#[test]
fn commands_do_not_run_without_their_folder() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    let made = folder.path().join("made");
    journal.before(touch(&made)).unwrap();
    for gone in [serde_json::Value::from("/no/such/folder"), serde_json::Value::Null] {
        rewrite(folder.path(), |began| began["started_in"] = gone.clone());
        let left = replay(folder.path(), REPLAY_LIMIT).unwrap().left;
        assert!(left.len() == 1 && left[0].starts_with("touch ") && !made.exists(), "{left:?}");
        assert!(gone.is_null() || left[0].contains("/no/such/folder"), "{left:?}");
    }
}

#[test]
fn replay_only_affects_its_own_run() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    let [own, other] = ["firedrill-r", "precious"].map(|name| folder.path().join(name));
    for data in [&own, &other] {
        std::fs::create_dir(data).unwrap();
        journal.before(Undo::RemoveFolder(data.clone())).unwrap();
    }
    journal.before(Undo::ReapProcesses { run: "another".into() }).unwrap();
    let replayed = replay(folder.path(), REPLAY_LIMIT).unwrap();
    assert_eq!(replayed.left.len(), 2, "{replayed:?}");
    assert!(other.exists() && !own.exists());
}

#[test]
fn old_journals_do_not_delete_volumes() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    let down = "docker-compose --file c.yaml --project-name firedrill-r down --volumes --remove-orphans --timeout 2";
    journal.before(Undo::Command(down.split(' ').map(String::from).collect())).unwrap();
    let other = touch(&folder.path().join("a"));
    journal.before(other.clone()).unwrap();
    let open: Vec<Undo> =
        find(folder.path()).unwrap().open.into_iter().map(|(_, how)| how).collect();
    assert_eq!(open, [other]);
}

/// The entries of released versions for the changes of each target. A build without a target reads them, too.
#[test]
fn released_entries_are_read_and_written_unchanged() {
    let pin = r#"{"host":"unix:///var/run/docker.sock","id":"d1"}"#;
    let docker = |what: &str| format!(r#"{{"docker":{{"pin":{pin},"what":{what}}}}}"#);
    let kubernetes = |what: &str| {
        format!(
            r#"{{"kubernetes":{{"cluster":{{"context":"lab","namespace":"db"}},"run":"r","runner":7,"what":{what}}}}}"#
        )
    };
    let of = r#""container":"c1","name":"db-1""#;
    for (entry, by_hand) in [
        (docker(&format!(r#"{{"unpause":{{{of}}}}}"#)), "docker unpause db-1"),
        (docker(&format!(r#"{{"start":{{{of},"grace_ms":0}}}}"#)), "docker start db-1"),
        (kubernetes(r#"{"machine":"n1"}"#), "kubectl --context lab uncordon n1"),
        (r#"{"command":["touch","a"]}"#.into(), "touch a"),
        (r#"{"reap-processes":{"run":"r"}}"#.into(), "firedrill heal r"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        Journal::create(folder.path(), "r").unwrap();
        let line = format!("{{\"undo\":{{\"id\":1,\"how\":{entry}}}}}\n");
        std::fs::write(folder.path().join(FILE), text(folder.path()) + &line).unwrap();
        let [(1, how)] = &find(folder.path()).unwrap().open[..] else { panic!("{entry}") };
        assert!(how.by_hand().contains(by_hand), "{}", how.by_hand());
        assert_eq!(serde_json::to_string(how).unwrap(), entry);
    }
}
