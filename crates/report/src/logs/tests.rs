//! Tests of the patterns of logs, and of the search for values.

use super::*;
use crate::fixtures;

/// Adds a log with these lines at these seconds. The load begins at about 2 s, and the fault at 10 s.
fn logs(all: &[(u64, &str)], texts: &[&str]) -> Logs {
    let lines = all.iter().flat_map(|(second, text)| {
        text.lines()
            .map(move |line| Line { at: Time(second * 1_000_000_000), text: line.as_bytes() })
    });
    let search = Search::new(&fixtures::record(), texts.iter().map(|t| (*t).into()).collect());
    let mut logs = Logs::default();
    logs.add("n1", &lines.into_iter().collect::<Vec<_>>(), &search);
    logs
}

fn titles(logs: &Logs) -> Vec<(&str, u64)> {
    logs.most_telling().map(|one| (one.pattern.title.as_str(), one.times)).collect()
}

#[test]
fn numbers_ids_and_dates_make_no_new_pattern() {
    let logs = logs(
        &[
            (0, "ERROR no config"),
            (9, "[31/Dec/2026:23:59:59] \"GET /a/17 HTTP/1.1\" 200 req=9f3c-aa sid2 xKdPwQbnRtLm"),
            (
                11,
                "[01/Jan/2027:00:00:01] \"GET /a/2 HTTP/1.1\" 201 512 req=0b1d-7c sid9 MqzTYhbWceOa",
            ),
            (12, "[01/Jan/2027:00:00:02] \"GET /a/3 HTTP/1.1\" 503 req=1 sid9"),
            (13, "compacted in term 4"),
            (14, "ERROR pool is empty after 12ms"),
            (15, "ERROR pool is empty after 1.5s"),
            (16, "ERROR no config"),
        ],
        &[],
    );
    let failed = "[01/Jan/2027:00:00:02] \"GET /a/3 HTTP/1.1\" 503 req=1 sid9";
    assert_eq!(titles(&logs), [("ERROR pool is empty after 12ms", 2), (failed, 1)]);
    assert_eq!(logs.patterns[2].title, "compacted in term 4");
    assert!(logs.patterns[3].is_from_start);
}

#[test]
fn padded_level_or_late_line_begins_an_entry() {
    for (usual, error) in [
        (" INFO serving", " WARN no majority"),
        ("   9.001s  INFO serving", "  11.250s  WARN no majority"),
        ("        info  serving", "     warning  no majority"),
        (" info: serving", " warn: no majority"),
    ] {
        let logs = logs(&[(9, usual), (11, usual), (11, error), (11, error)], &[]);
        assert_eq!(titles(&logs), [(error.trim(), 2)]);
    }
    let without_level = logs(&[(9, "  serving"), (11, "  cannot connect")], &[]);
    assert_eq!(titles(&without_level), [("cannot connect", 1)]);
    let trace = logs(&[(11, "Error: lost\n    at send (a.js:1) {\n  error: 'refused'\n}")], &[]);
    assert_eq!(titles(&trace), [("Error: lost", 1)]);
}

#[test]
fn errors_of_a_named_node_come_first() {
    let record = fixtures::record();
    let search = Search::new(&record, vec![]).naming(&record, ["push"].into_iter());
    let mut logs = Logs::default();
    for (node, second, text) in [
        ("db", 11, "database system was not properly shut down"),
        ("db", 12, "promoted to primary"),
        ("push", 13, "WARN the consumer has stopped"),
    ] {
        logs.add(
            node,
            &[Line { at: Time(second * 1_000_000_000), text: text.as_bytes() }],
            &search,
        );
    }
    assert_eq!(titles(&logs)[0].0, "WARN the consumer has stopped");
}

#[test]
fn only_an_error_that_keeps_its_pace_is_still_repeated() {
    let is_repeated = |first: u64, last: u64, count| {
        let [first, last, end] = [first, last, 40].map(|second| Time(second * 1_000_000_000));
        Repetitions { first, last, count }.continue_until(end)
    };
    assert!(is_repeated(20, 35, 4));
    assert!(!is_repeated(20, 30, 11), "it has stopped");
    assert!(!is_repeated(39, 40, 50), "a burst");
    assert!(!is_repeated(20, 39, 2));
}

#[test]
fn json_lines_are_grouped_by_level_and_message() {
    let logs = logs(
        &[
            (9, r#"{"level":30,"msg":"saved","user":"ann"}"#),
            (11, r#"{"user":"bob","level":30,"msg":"saved"}"#),
            (12, r#"{"level":50,"msg":"saved","user":"bob","err":{"message":"no primary"}}"#),
            (13, r#"{"level":50,"msg":"saved","user":"eve","err":{"message":"no primary"}}"#),
        ],
        &[],
    );
    assert_eq!(titles(&logs), [("ERROR saved: no primary", 2)]);
}

#[test]
fn stack_traces_stay_together() {
    let traces = [
        "Traceback (most recent call last):\n  File \"a.py\", line 1\n    f()\nKeyError: 'room'",
        "java.io.IOException: closed\n\tat A.b(A.java:1)\nCaused by: java.net.SocketException\n\t... 3 more",
        "panic: nil map\n\ngoroutine 1 [running]:\nmain.main()\n\t/src/main.go:5 +0x1d\ncreated by net/http\n\t/go/a.go:1",
        "Error: connect ECONNREFUSED\n    at connect (node:net:1:2) {\n  errno: -111\n}",
    ];
    let logs = logs(&traces.map(|trace| (11, trace)), &[]);
    assert_eq!(logs.patterns.iter().map(|new| &new.first.text).collect::<Vec<_>>(), traces);
    assert_eq!(logs.patterns[0].title, "KeyError: 'room'");
}

#[test]
fn line_with_the_value_is_found_and_most_telling() {
    let long = format!("batch {} has fdv0-14", "x ".repeat(400));
    let all = [
        (11, "FATAL no database"),
        (12, "dropping fdv0-140"),
        (13, "dropping fdv0-14, token=abc"),
        (14, &long),
    ];
    let logs = logs(&all, &["fdv0-14"]);
    let found: Vec<_> = logs.mentions["fdv0-14"].iter().map(|excerpt| &excerpt.text).collect();
    assert!(
        found.len() == 2
            && found[0] == "dropping fdv0-14, token=<redacted>"
            && found[1].ends_with("... fdv0-14 ..."),
        "{found:?}"
    );
    assert_eq!(titles(&logs)[0].0, found[0]);
}

#[test]
fn long_log_is_sampled_over_its_whole_time() {
    let mut all: Vec<_> = (0..60_000).map(|n| (n / 1_000, "ok")).collect();
    all[30_999].1 = "WARN rare";
    let logs = logs(&all, &[]);
    assert!(logs.sample.len() <= SAMPLE_MAX / 3 && logs.sample.len() + logs.omitted[0].1 == 60_000);
    assert!(
        logs.sample.iter().any(|excerpt| excerpt.text == "WARN rare")
            && logs.sample.last().unwrap().at.as_secs_f64() > 57.0
    );
}

#[test]
fn an_id_of_the_answer_counts_after_a_word_for_its_kind() {
    let exchange = firedrill_core::exchange::Exchange {
        value: "v0-1".into(),
        request: "POST /rooms/2/messages {}".into(),
        answer: r#"status 202 {"jobId":"327","room_id":2,"id": 99}"#.into(),
        ..Default::default()
    };
    let search = Search::new(&fixtures::record(), wanted(&exchange));
    let has = |line: &str| search.find(line.as_bytes()).count() > 0;
    for line in ["job 327 failed", "jobId=327", "Job id: 327.", "message #99 dropped"] {
        assert!(has(line), "{line}");
    }
    for line in ["12:00:01.327 sent 99 bytes", "job 3270 failed", "job 1327 failed", "room 2"] {
        assert!(!has(line), "{line}");
    }
}

#[test]
fn lines_from_the_time_of_the_failure_are_shown_with_a_promotion_first() {
    let blame = BlameReport { times_s: vec![[20.0, 23.0]], faults: vec![1], ..Default::default() };
    let search = Search::new(&fixtures::record(), vec![]).focused_on([&blame].into_iter());
    let all = [
        (11, "WARNING api2 is DOWN"),
        (12, "ERROR no route to pg1"),
        (21, "ERROR no route to pg3"),
        (22, "WARNING: failed to resolve host: [Errno -2]"),
        (24, "2027-01-01 06:00:24,120 INFO: promoted self to leader"),
    ];
    let lines = all.map(|(at, text)| Line { at: Time(at * 1_000_000_000), text: text.as_bytes() });
    let mut logs = Logs::default();
    logs.add("n1", &lines, &search);
    let shown: Vec<_> = logs.most_telling().map(|one| one.pattern.shown().1).collect();
    assert_eq!(shown, ["INFO: promoted self to leader", "ERROR no route to pg3"]);
}

#[test]
fn line_of_java_is_shown_from_its_message() {
    for line in [
        "38193 [kafka-2-raft-io-thread] WARN org.apache.kafka.raft.KafkaRaftClient - [RaftManager id=2] No leader",
        "[2027-01-01 06:00:24,120] WARN [ReplicaFetcher replicaId=2, leaderId=1] No leader (kafka.server.ReplicaFetcherThread)",
        "2027-01-01T06:00:24.120Z  WARN 1 --- [chat] [nio-8080-exec-1] c.z.hikari.pool.PoolBase        : No leader",
        "[2027-01-01T06:00:24,120][WARN ][o.e.c.c.Coordinator      ] [es1] No leader",
        "WARN  [GossipStage:1] 2027-01-01 06:00:24,120 Gossiper.java:1334 - No leader",
    ] {
        assert_eq!(pattern::java_title(line).as_deref(), Some("WARN No leader"), "{line}");
    }
    for line in
        ["", "WARN [db1] is down", "ERROR java.net.ConnectException: refused", "INFO a.B", "[é"]
    {
        assert_eq!(pattern::java_title(line), None, "{line}");
    }
}
