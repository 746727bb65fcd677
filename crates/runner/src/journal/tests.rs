//! Tests of the journal: which changes are reverted, by which process, and which remain.

use std::time::Instant;

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::Providers;
use firedrill_platform::provider::{Inspection, Provider, Request};
use firedrill_platform::{Refused, TargetError};
use firedrill_scenario::TargetKind;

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
    let replayed = replay(&providers(), folder.path(), REPLAY_LIMIT).unwrap();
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
    let valid_length = text(folder.path());
    std::fs::write(folder.path().join(FILE), valid_length.clone() + r#"{"undo":{"id":2,"h"#)
        .unwrap();
    assert_eq!(find(folder.path()).unwrap().open.len(), 1);
    assert_eq!(replay(&providers(), folder.path(), REPLAY_LIMIT).unwrap().undone.len(), 1);
    assert!(folder.path().join("a").exists());
    assert!(text(folder.path()).starts_with(&valid_length));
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
    let replayed = journal.finish(&providers(), None, &|| false);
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
    replay(&providers(), folder.path(), REPLAY_LIMIT).unwrap();
    std::fs::create_dir(&data).unwrap();
    assert_eq!(journal.finish(&providers(), None, &|| false).left, Vec::<String>::new());
    assert!(!data.exists());
}

#[test]
fn failed_teardown_is_left_for_heal() {
    let folder = tempfile::tempdir().unwrap();
    let made = folder.path().join("made");
    let journal = Journal::create(folder.path(), "r").unwrap();
    let argv = vec!["touch".into(), made.display().to_string()];
    let teardown = Undo::Teardown { argv, limit: Duration::from_secs(30), removes: None };
    let id = journal.before(teardown).unwrap();
    journal.failed(id, "ended with exit code 7".into());
    let left = journal.finish(&providers(), None, &|| false).left;
    assert!(left[0].ends_with(" (ended with exit code 7)"), "{left:?}");
    assert!(!made.exists());
    assert_eq!(
        replay(&providers(), folder.path(), REPLAY_LIMIT).unwrap().left,
        Vec::<String>::new()
    );
    assert!(made.exists() && find(folder.path()).unwrap().closed);
}

#[test]
fn abandoned_command_stays_in_the_journal() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    journal.before(Undo::Command(["sleep", "60"].map(String::from).into())).unwrap();
    let start = Instant::now();
    let give_up = || start.elapsed() > Duration::from_millis(100);
    let replayed = journal.finish(&providers(), None, &give_up);
    assert!(replayed.left[0].starts_with("sleep 60 ("), "{replayed:?}");
    assert!(start.elapsed() < Duration::from_secs(30));
    assert_eq!(find(folder.path()).unwrap().open.len(), 1);
}

/// A cluster that answers the third attempt.
#[derive(Debug, Default)]
struct Unavailable(AtomicU32);

impl Provider for Unavailable {
    fn kind(&self) -> TargetKind {
        TargetKind::Kubernetes
    }
    fn inspect(&self, _: &Request) -> Result<Inspection, Refused> {
        panic!()
    }
    fn revert(&self, changes: &[&PlatformChange]) -> Vec<Result<Option<String>, TargetError>> {
        let revert = |_| match self.0.fetch_add(1, Ordering::Relaxed) {
            0 | 1 => Err(TargetError::platform(std::io::Error::other("no answer"))),
            _ => Ok(Some("restored n1".into())),
        };
        changes.iter().map(revert).collect()
    }
}

fn providers() -> Providers {
    Providers::default()
}

fn cordon() -> Undo {
    let change = serde_json::json!({"cluster": {"namespace": "db"}, "run": "r", "runner": 0, "what": {"machine": "n1"}});
    serde_json::from_value(serde_json::json!({"kubernetes": change})).unwrap()
}

#[test]
fn replay_retries_unavailable_clusters_but_not_commands() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    journal.before(cordon()).unwrap();
    let providers = providers().with(Unavailable::default());
    let counts = format!("echo >>{}; exit 3", folder.path().join("count").display());
    journal.before(Undo::Command(vec!["sh".into(), "-c".into(), counts])).unwrap();
    let once = replay(&providers, folder.path(), REPLAY_LIMIT).unwrap();
    assert!(once.is_worth_retrying() && once.left.len() == 2, "{once:?}");
    std::fs::remove_file(folder.path().join("count")).unwrap();
    let minute = Duration::from_secs(60);
    let replayed = replay_with_retries(&providers, folder.path(), REPLAY_LIMIT, minute).unwrap();
    assert_eq!(replayed.undone, ["restored n1"]);
    assert!(!replayed.is_worth_retrying() && replayed.left.len() == 1, "{replayed:?}");
    assert_eq!(std::fs::read_to_string(folder.path().join("count")).unwrap(), "\n");
}

/// Edits the first line of a journal, to simulate a runner in another place.
fn rewrite(folder: &Path, change: impl Fn(&mut serde_json::Value)) -> Contents {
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
    assert_eq!(find(folder.path()).unwrap().runner(), Runner::Alive);
    let changed = |changes: &[(&str, serde_json::Value)]| {
        let before = text(folder.path());
        let found = rewrite(folder.path(), |start| {
            for (pointer, value) in changes {
                match pointer.strip_prefix("origin.") {
                    Some(name) => start["origin"][name] = value.clone(),
                    None => start[*pointer] = value.clone(),
                }
            }
        });
        std::fs::write(folder.path().join(FILE), before).unwrap();
        (found.runner(), found.why_untrusted().is_some())
    };
    let none = serde_json::json!({}); // an older release, which wrote no origin
    assert_eq!(changed(&[("started", 1.into())]), (Runner::Dead, false));
    // A container in this machine's PID namespace.
    assert_eq!(changed(&[("origin.machine", "x".into())]), (Runner::Alive, true));
    let elsewhere = [("origin.machine", "x".into()), ("origin.boot", "x".into())];
    assert_eq!(changed(&elsewhere), (Runner::Unknown, true));
    assert_eq!(changed(&[("origin.pid_namespace", 1.into())]), (Runner::Unknown, false));
    assert_eq!(changed(&[("origin.boot", "x".into())]), (Runner::Dead, false));
    // A clone of this machine, with the same machine ID.
    let copy = [("origin.boot", "x".into()), ("host", "other".into())];
    assert_eq!(changed(&copy), (Runner::Unknown, false));
    // Journals of older releases contain only the host name.
    assert_eq!(changed(&[("origin", none.clone())]), (Runner::Alive, false));
    assert_eq!(changed(&[("origin", none), ("host", "other".into())]), (Runner::Unknown, true));
}

#[test]
fn commands_do_not_run_without_their_folder() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    let made = folder.path().join("made");
    journal.before(touch(&made)).unwrap();
    for gone in [serde_json::Value::from("/no/such/folder"), serde_json::Value::Null] {
        rewrite(folder.path(), |start| start["started_in"] = gone.clone());
        let left = replay(&providers(), folder.path(), REPLAY_LIMIT).unwrap().left;
        assert!(left.len() == 1 && left[0].starts_with("touch ") && !made.exists(), "{left:?}");
        assert!(gone.is_null() || left[0].contains("/no/such/folder"), "{left:?}");
    }
}

#[test]
fn replay_only_affects_its_own_run() {
    let folder = tempfile::tempdir().unwrap();
    let journal = Journal::create(folder.path(), "r").unwrap();
    let [original, other] = ["firedrill-r", "precious"].map(|name| folder.path().join(name));
    for data in [&original, &other] {
        std::fs::create_dir(data).unwrap();
        journal.before(Undo::RemoveFolder(data.clone())).unwrap();
    }
    journal.before(Undo::ReapProcesses { run: "another".into() }).unwrap();
    let replayed = replay(&providers(), folder.path(), REPLAY_LIMIT).unwrap();
    assert_eq!(replayed.left.len(), 2, "{replayed:?}");
    assert!(other.exists() && !original.exists());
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
