//! Tests the supported formats.

use super::super::history::{ActKind, OperationKind, Outcome, Turn};
use super::super::read::{Format, read};
use super::super::{Anomaly, Verdict, check};
use super::found;

fn error_of(text: &str, format: Option<Format>) -> String {
    read(text.as_bytes(), format).unwrap_err().to_string()
}

#[test]
fn reads_jepsen_operations() {
    let text = "[{:type :invoke, :f :subscribe, :value [3 4], :process 0}
{:type :info, :f :start, :process :nemesis}
{:type :ok, :f :subscribe, :value [3 4], :process 0}
{:type :invoke, :f :txn, :value [[:poll] [:send 3 :a]], :process 0}
{:type :info, :f :txn, :value [[:poll {4 [[2 7] [nil 8]]}] [:send 3 [nil :a]]], :process 0}
{:type :invoke, :f :crash, :value nil, :process 2}
{:type :invoke, :f :debug-topic-partitions, :value [3], :process 1}
{:type :ok, :f :debug-topic-partitions, :value {:partitions {}}, :process 1}
{:type :invoke, :f :send, :value [[:send 4 9]], :process 1}]";
    let history = read(text.as_bytes(), None).unwrap();
    let all: Vec<_> =
        history.operations().iter().map(|o| (o.line, o.outcome, o.does, o.returned)).collect();
    let messages = OperationKind::Messages;
    let expected = [
        (3, Outcome::Ok, OperationKind::Turns(Turn::Subscribe), Some(2)),
        (5, Outcome::Info, messages, None),
        (6, Outcome::Info, OperationKind::Turns(Turn::Restart), None),
        (8, Outcome::Ok, messages, Some(7)),
        (9, Outcome::Info, messages, None),
    ];
    assert_eq!(all, expected);
    let acts = history.acts(&history.operations()[1]);
    let acts: Vec<String> = acts
        .iter()
        .map(|a| {
            let key = history.key(a.key);
            let value = history.value(a.value);
            format!("{:?} {key} {value} {:?}", a.what, a.offset)
        })
        .collect();
    assert_eq!(acts, ["Read 4 7 Some(2)", "Read 4 8 None", "Send 3 a None"]);
    assert_eq!(history.keys(), 2);
}

#[test]
fn reads_jepsen_operations_in_json() {
    let json = r#"[{"type":"invoke","f":"send","value":[["send",3,1]],"process":0},
{"type":"ok","f":"send","value":[["send",3,[0,1]]],"process":0},
{"type":"invoke","f":"poll","value":[["poll"]],"process":1},
{"type":"ok","f":"poll","value":[["poll",{"3":[[0,1]]}]],"process":1}]"#;
    let whole = check(&read(json.as_bytes(), None).unwrap());
    assert_eq!((&whole.verdict, whole.read), (&Verdict::Valid, 1));
    let lines = json.trim_matches(['[', ']']).replace("},\n", "}\n");
    assert_eq!(check(&read(lines.as_bytes(), None).unwrap()), whole);
}

#[test]
fn json_lines_are_sorted_by_time() {
    let text = r#"{"c":1,"k":"a","f":"append","v":2,"off":0,"t0":30,"t1":40,"s":"ok"}
{"c":0,"k":"a","f":"append","v":1,"off":1,"t0":10,"t1":20,"s":"ok"}

{"c":2,"k":"a","f":"read","from":0,"vs":[2,1],"t0":50,"t1":60,"s":"ok"}
{"c":2,"k":"a","f":"read","from":0,"vs":[2],"t0":70,"t1":80,"s":"ok"}
{"c":3,"k":"a","f":"append","v":"x","t0":70,"t1":null,"s":"info"}"#;
    let history = read(text.as_bytes(), None).unwrap();
    assert_eq!(history.operations()[0].line, 2);
    // A client that requests an offset may go back.
    assert_eq!(found(&check(&history)), [(Anomaly::RealtimeReorder, false, 1)]);
    assert_eq!(
        history.acts(&history.operations()[2]).iter().filter(|a| a.what == ActKind::Read).count(),
        2
    );
    let polls = r#"{"c":0,"f":"append","v":1,"off":5,"t0":1,"t1":2,"s":"ok"}
{"c":1,"f":"poll","vs":[[5,1]],"t0":3,"t1":4,"s":"ok"}
{"c":1,"f":"poll","vs":[[5,1]],"t0":5,"t1":6,"s":"ok"}"#;
    let polls = check(&read(polls.as_bytes(), None).unwrap());
    assert_eq!(found(&polls), [(Anomaly::NonmonotonicPoll, false, 1)]);
}

#[test]
fn errors_name_the_line() {
    let invocation = "{:type :invoke :f :send :process 7 :value [[:send 1 2]]}\n";
    let jepsen = Some(Format::Jepsen);
    assert_eq!(
        error_of(&format!("{invocation}\n{invocation}"), jepsen),
        "3: process 7 invokes before its operation of line 1 has ended"
    );
    let ok = "{:type :ok :f :send :process 7 :value [[:send 1 [x 2]]]}\n";
    assert_eq!(error_of(ok, jepsen), "1: process 7 ends an operation that it never invoked");
    assert_eq!(error_of(&format!("{invocation}{ok}"), jepsen), "2: an offset that is not a number");
    assert!(error_of(&invocation.replace(":send ", ":pop "), jepsen).contains("unknown :f :pop"));
    assert!(
        error_of(&invocation.replace("[:send 1 2]", "[:send 1]"), jepsen).contains("[:send log")
    );
    assert!(error_of("{:f :send}", jepsen).contains(":process"));
    assert!(error_of("{:process 1}", jepsen).contains(":type"));
    let line = r#"{"c":0,"f":"append","v":1,"off":5,"t0":1,"t1":2,"s":"ok"}"#;
    let lines = |from: &str, to: &str| {
        error_of(&format!("{line}\n{}", line.replace(from, to)), Some(Format::JsonLines))
    };
    assert_eq!(lines("\"ok\"", "\"lost\""), "2: `s` is \"lost\": expected ok, fail or info");
    assert!(lines("\"t1\":2", "\"t1\":0").starts_with("2: it ends"));
    assert!(lines("append", "push").contains("known: append, read, poll"));
    assert!(lines("\"v\":1,", "").contains("without its value"));
    assert!(lines("append", "read").contains("without its first offset"));
    assert!(lines("append\"", "read\",\"from\":0,\"vs\":[[0,1]]").contains("a read of pairs"));
    assert!(lines("append\"", "poll\",\"vs\":[1]").contains("a poll without offsets"));
    assert!(lines("\"c\"", "\"d\"").starts_with("2: missing field `c`"));
}

#[test]
fn unused_fields_of_lines_are_reported() {
    let append = r#"{"c":0,"f":"append","v":1,"off":0,"t0":1,"t1":2,"s":"ok"}"#;
    let later = r#"{"c":0,"node":"n1","f":"read","from":0,"values":[1],"t0":3,"t1":4,"s":"ok"}"#;
    let text = format!("{}\n{later}", append.replace("off", "offset"));
    let history = read(text.as_bytes(), Some(Format::JsonLines)).unwrap();
    assert_eq!(history.operations().len(), 2);
    assert_eq!(history.unused.unwrap().to_string(), "2: the field `node` is not used");
}

#[test]
fn random_input_never_panics() {
    let pieces = [
        "{:type :invoke ",
        ":ok ",
        ":f :txn ",
        ":process 1 ",
        ":value ",
        "[[:poll {1 [[0 1]]}]]",
        "[[:send 1 ",
        "2]]",
        "}",
        "[",
        "]",
        "nil ",
        "\"c\":1,",
        "\"f\":\"read\",",
        "\n",
        "{",
        "-1 ",
        ":type :ok ",
    ];
    let mut state = 7_u64;
    for _ in 0..20_000 {
        let mut text = String::new();
        for _ in 0..14 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            text += pieces[(state >> 33) as usize % pieces.len()];
        }
        for format in [None, Some(Format::Jepsen), Some(Format::JsonLines)] {
            let _ = read(text.as_bytes(), format).map(|history| check(&history));
        }
    }
}
