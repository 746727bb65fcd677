//! Tests the supported formats and the errors for invalid input.

use super::*;
use crate::objects::models::{Access, ContainerCall, CounterCall, MutexCall, SetCall, TextCall};
use crate::objects::{Answer, Budget, STEPS, finding};

fn all() -> Budget {
    Budget::of_steps(STEPS)
}

fn parse_all(text: &str) -> Vec<Recorded> {
    read(text.as_bytes(), None, None).unwrap_or_else(|why| panic!("{why} in {text}"))
}

fn parse_one(text: &str) -> Recorded {
    parse_all(text).remove(0)
}

fn error_of(text: &str) -> String {
    read(text.as_bytes(), None, None).map(|_| ()).unwrap_err().to_string()
}

#[test]
fn escapes_in_texts_and_keys_are_decoded() {
    let text = r#"{:process 0, :type :invoke, :f :put, :key "\u00e9", :value "\u00e9\/"}
        {:process 0, :type :ok, :f :put, :key "\u00e9", :value "\u00e9\/"}
        {:process 0, :type :invoke, :f :get, :key "é", :value nil}
        {:process 0, :type :ok, :f :get, :key "é", :value "é/"}"#;
    let History::Store(ops) = parse_one(text).history else { panic!("{text}") };
    let calls: Vec<_> = ops.into_iter().map(|op| op.call).collect();
    assert_eq!(calls, [TextCall::Put("é/".into()), TextCall::Get("é/".into())]);
}

#[test]
fn reads_calls_and_returns() {
    let text = "# @object atomic-stack\n[1] call push(c)\n[2] call pop\n  [1] return\n[2] return c\n\
                [3] call pop()\n[3] return empty\n[4] call push 7\n[5] call pop(7)\n[5] return\n\
                [6] call pop\n[7] call peek(c)";
    let read = parse_one(text);
    let History::Stack(ops) = &read.history else { panic!("{read:?}") };
    assert_eq!(ops[0].call, ContainerCall::Put(i64::MIN));
    assert_eq!(ops[1].call, ContainerCall::Take(Found::Value(i64::MIN)));
    assert_eq!((ops[1].invoked, ops[1].returned, read.sources[1].line), (3, Some(5), 3));
    assert_eq!(ops[2].call, ContainerCall::Take(Found::Nothing));
    assert_eq!((ops[3].call, ops[3].returned), (ContainerCall::Put(7), None));
    assert_eq!(ops[4].call, ContainerCall::Take(Found::Value(7)));
    assert_eq!((ops[5].call, ops[5].returned), (ContainerCall::Take(Found::Unknown), None));
    assert_eq!(ops[6].call, ContainerCall::Peek(Found::Value(i64::MIN)));
    assert_eq!(read.history.judge(&mut all()), Answer::Yes);
    assert!(matches!(parse_one("[1] call poll\n[1] return 3").history, History::Priority(..)));
}

#[test]
fn errors_in_calls_name_the_line() {
    assert_eq!(
        error_of("[1] call pop\n[1] call pop"),
        "2: 1 calls before its last call has returned"
    );
    assert_eq!(error_of("[1] call pop\n[2] return"), "2: 2 returns from what it never called");
    assert_eq!(
        error_of("[1] call pop\n[1] return 2\n[1] return 2"),
        "3: 1 returns from what it never called"
    );
    assert_eq!(error_of("[1] call push"), "1: `push` without what it puts");
    assert_eq!(
        error_of("[1] call pop(1)\n[1] return 2"),
        "2: it returns something else than its call says"
    );
    assert!(error_of("[1] call sing").starts_with("1: unknown call `sing`; known: push"));
    assert!(error_of("# @object atomic-cow\n[1] call pop").starts_with("1: `atomic-cow` is none"));
    assert!(error_of("[1] call pop\nonce").starts_with("2: expected `[NUMBER] call NAME`"));
    let long = format!("[1] call pop\n[1] return {}", "x".repeat(2 << 20));
    assert_eq!(error_of(&long), "2: a line of more than 1048576 bytes");
}

#[test]
fn reads_all_variants_of_intervals() {
    let fast = parse_one("# priorityqueue\ninsert 2 1 5\npeek -1 2 4\npoll 2 6 7\n");
    let History::Priority(queue, ops) = &fast.history else { panic!("{fast:?}") };
    assert!(!queue.smallest_first && ops[1].call == ContainerCall::Peek(Found::Nothing));
    // A return at the time of a call precedes it.
    assert_eq!((ops[0].invoked, ops[0].returned, fast.sources[2].line), (1, Some(4), 4));
    let fpt = parse_one("# stack\n3 1 5 PUSH 7\n4 2 9 PEEK -1");
    let older = parse_one("# stack\n3 push 7 1 5\n4 peek -1 2 9");
    for read in [fpt, older] {
        let History::Stack(ops) = &read.history else { panic!("{read:?}") };
        assert_eq!((ops[0].call, ops[0].returned), (ContainerCall::Put(7), Some(4)));
        assert_eq!((ops[1].invoked, read.sources[1].process), (2, 4));
    }
    let verdict_of = |text: &str| parse_one(text).history.judge(&mut all());
    assert_eq!(
        verdict_of("# queue\n0 1 5 ENQ 1\n0 6 7 ENQ 1\n1 6 8 PEEK 1\n0 8 9 DEQ 1"),
        Answer::Yes
    );
    assert_eq!(verdict_of("# queue\nenq 1 1 2\nenq 2 2 3\ndeq 2 3 4\ndeq 1 4 5"), Answer::No(2));
    assert_eq!(verdict_of("# semaphore\n0 0 1 INCR 1\n0 2 3 DECR 1\n0 4 5 DECR 1"), Answer::No(2));
    assert_eq!(verdict_of("# set\n0 0 1 INSERT 3 1\n0 2 3 INSERT 3 1"), Answer::No(1));
    assert_eq!(
        verdict_of("# rmw\n0 0 9 READ_MODIFY_WRITE 1 2\n1 0 9 READ_MODIFY_WRITE 0 1"),
        Answer::Yes
    );
}

#[test]
fn errors_in_intervals_name_the_line() {
    assert_eq!(error_of("# stack\npush 1 7 3"), "2: it returns at 3, before its call at 7");
    assert_eq!(error_of("# stack\n\npush x 7 9"), "3: `x` is not a whole number");
    assert_eq!(error_of("# stack\n0 1 2 PUSH -1"), "2: -1 cannot be put in: it stands for nothing");
    assert!(error_of("# stack\n0 1 2 POLL 1").starts_with("2: unknown call `poll`"));
    assert!(error_of("# set\n0 1 2 INSERT 1 2").starts_with("2: unknown call `insert`, or not"));
    assert_eq!(error_of("# stack\n# set\n"), "2: the object is named a second time");
    assert!(error_of("# stack\n7").starts_with("2: expected a client"));
    assert!(error_of("# stack\npush 1 -3 9").starts_with("2: `-3` is not a number"));
    let unnamed = read("push 1 2 3".as_bytes(), Some(Format::Intervals), None).unwrap_err();
    assert!(unnamed.to_string().starts_with("1: expected `# OBJECT` first"));
}

#[test]
fn stores_are_judged_by_key() {
    let event = |process: u64, kind: &str, f: &str, key: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :key \"{key}\", :value {value}}}\n")
    };
    let text = event(0, "invoke", "put", "a", "\"x\"")
        + &event(1, "invoke", "append", "a", "\"y\"")
        + &event(0, "ok", "put", "a", "\"x\"")
        + &event(0, "invoke", "get", "a", "nil")
        + &event(0, "ok", "get", "a", "\"xy\"")
        + &event(2, "invoke", "get", "b", "nil")
        + &event(2, "ok", "get", "b", "\"\"");
    let read = parse_all(&text);
    let History::Store(ops) = &read[0].history else { panic!("{read:?}") };
    assert_eq!(ops[1].call, TextCall::Append("y".into()));
    assert_eq!((ops[1].returned, read[0].sources[2].line), (None, 4));
    let verdict_of = |read: &[Recorded]| {
        read.iter().map(|one| one.history.judge(&mut all())).collect::<Vec<_>>()
    };
    assert_eq!(verdict_of(&read), [Answer::Yes, Answer::Yes]);
    let broken = text.replace("\"xy\"", "\"yx\"");
    let read = parse_all(&broken);
    assert_eq!(verdict_of(&read), [Answer::No(2), Answer::Yes]);
    let evidence = lines(read[0].evidence(2, all()));
    assert_eq!(evidence[0], "line 4, process 0, 4 to 5: get: \"yx\"");
    assert_eq!(evidence[1..], ["no write can have added \"x\" to this text"]);
    assert_eq!(read[1].key.as_deref(), Some("\"b\""));
    let twice = event(0, "invoke", "get", "a", "nil").repeat(2);
    assert_eq!(error_of(&twice), "2: process 0 invokes before its operation of line 1 has ended");
    assert_eq!(
        error_of(&event(3, "ok", "get", "a", "nil")),
        "1: process 3 ends an operation that it never invoked"
    );
    assert_eq!(
        error_of(&event(0, "invoke", "sing", "a", "nil")),
        "1: unknown :f `sing`; known: get, put, append"
    );
    assert_eq!(error_of(&event(0, "invoke", "put", "a", "nil")), "1: `put` without :value");
}

#[test]
fn names_may_look_like_internal_numbers() {
    let name = "x-9223372036854775808";
    let text = format!("[1] call push({name})\n[1] return\n[2] call pop\n[2] return empty\n");
    let read = parse_one(&text);
    let Answer::No(at) = read.history.judge(&mut all()) else { panic!("{read:?}") };
    let evidence_text = lines(read.evidence(at, all())).join("\n");
    assert!(evidence_text.contains(&format!("put {name}")), "{evidence_text}");
}

#[test]
fn detects_the_object_of_jepsen_histories() {
    let event = |process: u64, kind: &str, f: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let both = |process, f: &str, call: &str, done: &str| {
        event(process, "invoke", f, call) + &event(process, "ok", f, done)
    };
    let lock = both(0, "acquire", "nil", "nil")
        + &event(1, "invoke", "acquire", "nil")
        + &event(1, "fail", "acquire", "nil")
        + &event(2, "invoke", "release", "nil")
        + &event(2, "info", "release", "nil");
    let History::Mutex(ops) = parse_one(&lock).history else { panic!("{lock}") };
    assert_eq!((ops.len(), ops[1].call, ops[1].returned), (2, MutexCall::Release, None));
    let set = both(0, "add", "3", "3") + &both(1, "read", "nil", "[3 2 3]");
    let History::Set(ops) = parse_one(&format!("[{set}]")).history else { panic!("{set}") };
    assert_eq!(ops[1].call, SetCall::All(vec![2, 3, 3]));
    // A read that contains an element twice is illegal.
    let adds = both(0, "add", "3", "3") + &both(0, "add", "2", "2");
    let read = |found| {
        parse_one(&(adds.clone() + &both(1, "read", "nil", found))).history.judge(&mut all())
    };
    assert_eq!(read("[3 2]"), Answer::Yes);
    assert!(matches!(read("[3 2 3]"), Answer::No(_)));
    let counter = both(0, "add", "3", "3") + &both(1, "read", "nil", "3");
    let History::Counter(_, ops) = parse_one(&counter).history else { panic!("{counter}") };
    assert_eq!(ops[1].call, CounterCall::Read(3));
    let txn = both(0, "txn", "[[:w 1 2] [:r 3 nil]]", "[[:w 1 2] [:r 3 nil]]")
        + &event(1, "invoke", "txn", "[[:read 1 nil] [:write 2 5]]");
    let History::Registers(_, ops) = parse_one(&txn).history else { panic!("{txn}") };
    assert_eq!(ops[0].call, [Access::Write(1, Some(2)), Access::Read(3, None)]);
    assert_eq!(ops[1].call, [Access::Write(2, Some(5))]);
    let maps = both(0, "write", "{1 2, 3 4}", "{1 2, 3 4}") + &both(0, "read", "nil", "{1 2}");
    assert_eq!(parse_one(&maps).history.judge(&mut all()), Answer::Yes);
    // The answer to `contains` is a boolean, or a pair of the element and a boolean.
    let contains =
        both(0, "contains", "[:a nil]", "[:a true]") + &both(0, "contains", "7", "false");
    let History::Set(ops) = parse_one(&contains).history else { panic!("{contains}") };
    assert!(matches!(ops[0].call, SetCall::Contains(_, true)), "{ops:?}");
    assert_eq!(ops[1].call, SetCall::Contains(7, false));
    // With tuples of `jepsen.independent`, each key has a set of its own.
    let keyed = both(0, "add", "[:x 3]", "[:x 3]") + &both(1, "read", "[:y nil]", "[:y #{}]");
    let read = parse_all(&keyed);
    let keys: Vec<_> = read.iter().map(|one| one.key.as_deref()).collect();
    assert_eq!(keys, [Some(":x"), Some(":y")]);
    assert!(read.iter().all(|one| one.history.judge(&mut all()) == Answer::Yes));
    // A take returns the element, or nil if the container was empty.
    let two = both(0, "push", "1", "1") + &both(0, "push", ":b", ":b");
    let taken = |found| two.clone() + &both(1, "pop", "nil", found);
    for (found, legal) in [(":b", true), ("1", false), ("nil", false)] {
        let read = parse_one(&taken(found));
        assert!(matches!(read.history, History::Stack(_)), "{read:?}");
        assert_eq!(read.history.judge(&mut all()) == Answer::Yes, legal, "{found}");
    }
    // A take of unknown outcome may have removed the missing element; a failed one removed nothing.
    let lost = |end| event(2, "invoke", "pop", "nil") + &event(2, end, "pop", "nil") + &taken("1");
    let verdicts = ["info", "fail"].map(|end| parse_one(&lost(end)).history.judge(&mut all()));
    assert!(matches!(verdicts, [Answer::Yes, Answer::No(_)]), "{verdicts:?}");
    let queue = both(0, "insert", "1", "1") + &both(1, "peek", "nil", "nil");
    let History::Priority(_, ops) = parse_one(&queue).history else { panic!("{queue}") };
    assert_eq!(ops[1].call, ContainerCall::Peek(Found::Nothing));
    let keyed = both(0, "push", "[:x 3]", "[:x 3]") + &both(1, "pop", "[:y nil]", "[:y nil]");
    let read = parse_all(&keyed);
    assert!(read.iter().all(|one| one.history.judge(&mut all()) == Answer::Yes), "{read:?}");
    let json =
        r#"[{"type":"invoke","f":"acquire","process":1},{"type":"ok","f":"acquire","process":1}]"#;
    assert!(matches!(parse_one(json).history, History::Mutex(_)));
}

#[test]
fn errors_in_jepsen_histories_name_the_line() {
    let invoke = "{:process 0, :type :invoke, :f :acquire, :index 5}\n";
    let before = invoke.replace('0', "1").replace('5', "3");
    assert_eq!(
        error_of(&format!("{invoke}{before}")),
        "2: index 3 after 5: the events are not in their order"
    );
    assert_eq!(error_of(&format!("{invoke}{{:type :ok}}")), "2: an event without :process");
    assert_eq!(
        error_of(&format!("{invoke}{{:type :ok, :process 0, :f :release}}")),
        "2: process 0 ends `release`, but invoked `acquire`"
    );
    assert_eq!(error_of(&format!("[{invoke}")), "2: it ends before `]`");
    assert!(error_of(&format!("{invoke}]")).starts_with("2: a bracket"));
    assert!(error_of("{:a 1}").starts_with("1: expected a map with :type"));
    assert!(error_of("{:process 0, :type :invoke, :f :sing}").starts_with("1: no lock"));
    assert!(error_of("once upon a time").starts_with("1: neither calls"));
}

#[test]
fn random_input_never_panics() {
    let pieces = [
        "[1] ",
        "call ",
        "push(1)",
        "pop",
        "return ",
        "\n",
        "7 ",
        "-1 ",
        "# stack\n",
        "# set\n",
        "# rmw\n",
        "# semaphore\n",
        "insert ",
        "decr ",
        "99999999999999999999 ",
        "{",
        "}",
        "[",
        "]",
        ":process 0 ",
        ":type ",
        ":invoke ",
        ":ok ",
        ":f ",
        ":add ",
        ":read ",
        ":txn ",
        ":key \"a\" ",
        ":value ",
        "nil ",
        "{1 2} ",
        "[[:r 1 2]] ",
        "\"",
        "\\",
        "é",
        ":acquire ",
        ":put ",
    ];
    let mut state = 7_u64;
    for _ in 0..100_000 {
        let mut text = String::new();
        for _ in 0..14 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            text += pieces[(state >> 33) as usize % pieces.len()];
        }
        let formats = [Format::Calls, Format::Intervals, Format::Store, Format::Jepsen];
        for format in formats.map(Some).into_iter().chain([None]) {
            for read in read(text.as_bytes(), format, None).unwrap_or_default() {
                if let Answer::No(at) = read.history.judge(&mut Budget::of_steps(10_000)) {
                    assert!(!lines(read.evidence(at, Budget::of_steps(10_000))).is_empty());
                }
            }
        }
    }
}

fn lines(counterexample: crate::objects::recorded::Counterexample) -> Vec<String> {
    counterexample.lines(|culprits| culprits.into_iter().map(|(_, line)| line).collect())
}

/// Histories in which one process finds a value whose write was reported as failed to the other one.
#[test]
fn finding_names_a_write_that_was_reported_as_failed() {
    let histories = [
        (Kind::Set, [":add", "7", ":read", "#{7}"], "add 7"),
        (Kind::Stack, [":push", "7", ":pop", "7"], "put 7"),
        (Kind::Priority, [":insert", "7", ":poll", "7"], "put 7"),
        (Kind::Registers, [":txn", "[[:w 1 7]]", ":txn", "[[:r 1 7]]"], "write 1 = 7"),
    ];
    for (kind, [write, written, read, found], description) in histories {
        let text = format!(
            "{{:type :invoke :f {write} :value {written} :process 1}}
{{:type :fail :f {write} :value {written} :process 1}}
{{:type :invoke :f {read} :value nil :process 2}}
{{:type :ok :f {read} :value {found} :process 2}}"
        );
        let objects = super::read(text.as_bytes(), None, Some(kind)).unwrap();
        let evidence = finding(&objects, all()).evidence;
        let line = format!("reported as failed: line 1, process 1, 1 to 2: {description}");
        assert_eq!(evidence.last(), Some(&line), "{evidence:?}");
        assert!(!evidence.iter().any(|line| line.contains("no client")), "{evidence:?}");
    }
}

#[test]
fn key_value_store_may_begin_with_events_of_other_processes() {
    let nemesis = "{:type :info :f :start :process :nemesis}";
    let read = super::read(nemesis.as_bytes(), None, Some(Kind::Store));
    assert!(read.unwrap().is_empty());
}
