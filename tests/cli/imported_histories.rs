//! Tests `firedrill check` with histories from other programs: its time and memory limits, its diagrams, and the
//! models that no known history covers.

use std::fs;
use std::io::Write;

use firedrill_testkit::{Home, SHORT};
use serde_json::{Value, json};

/// A counter history that is expensive to check. It has 40 concurrent additions (powers of two, and -2) and a read of
/// an odd value, which no sum explains. A search would visit 2^40 states.
fn hard() -> String {
    let mut text = String::new();
    let mut add = |process: i64, kind: &str, f: &str, value: &str| {
        text += &format!("{{:process {process} :type {kind} :f {f} :value {value}}}\n");
    };
    let amount = |i: i64| if i == 0 { "-2".to_string() } else { (1_i64 << i).to_string() };
    (0..40).for_each(|i| add(i, ":invoke", ":add", &amount(i)));
    add(40, ":invoke", ":read", "nil");
    add(40, ":ok", ":read", "1");
    (0..40).for_each(|i| add(i, ":ok", ":add", &amount(i)));
    text
}

#[test]
fn exceeded_time_limit_is_inconclusive_and_reports_progress() {
    let home = Home::new();
    home.write("hard.edn", &hard());
    let far = "all that returned before the operation of line 41";
    let check = "check --model counter --timeout 300ms hard.edn";
    home.run(check).expect(3, &["gave up after 300ms", far]);
    home.run(&format!("{check} --memory 5MB")).expect(3, &["gave up after 300ms", far]);
    home.run("check --model counter --timeout soon hard.edn").expect(2, &["--timeout", "soon"]);
    home.run("check --model counter --memory much hard.edn").expect(2, &["--memory", "much"]);
}

/// The checks of transactions cannot count their own memory, and the history takes most of it. So the limit must cover
/// the whole process.
#[test]
fn history_beyond_the_memory_limit_is_inconclusive_and_others_are_checked() {
    let home = Home::new();
    let line = |at: u64, step: String| {
        format!("{{\"p\":0,\"t0\":{at},\"t1\":{at},\"s\":\"ok\",\"txn\":[{step}]}}\n")
    };
    let both = |n: u64| {
        line(2 * n, format!("[\"append\",{n},1]")) + &line(2 * n + 1, format!("[\"r\",{n},[1]]"))
    };
    home.write("short.jsonl", &both(1));
    home.write("long.jsonl", &(1..200_000).map(both).collect::<String>());
    let check = "check --model list-append short.jsonl long.jsonl --json report.json";
    let expected = ["PASS  short.jsonl", "judged: gave up", "use more than 30MB"];
    home.run(&format!("{check} --memory 30MB")).expect(3, &expected);
    home.run(&format!("{check} --memory 2GB"))
        .expect(0, &["PASS  short.jsonl", "PASS  long.jsonl"]);
}

/// A history may not mention the initial values of its registers.
#[test]
fn missing_initial_value_is_suggested() {
    let home = Home::new();
    let log = "0\t:invoke\t:read\tnil\n0\t:ok\t:read\t7\n1\t:invoke\t:write\t8\n\
               1\t:ok\t:write\t8\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t8\n";
    home.write("history.txt", log);
    let expected =
        ["which no client ever wrote", "if registers initially hold 7: add `--initial 7`"];
    home.run("check --model register history.txt").expect(1, &expected);
    home.run("check --model register --initial 7 history.txt").expect(0, &["are linearizable"]);
    home.write("history.txt", &log.replace("read\t8", "read\t7"));
    let output =
        home.run("check --model register history.txt").expect(1, &["no client ever wrote"]);
    assert!(!output.out.contains("--initial"), "{}", output.out);
    home.run("check history.txt").expect(2, &["history.txt:1: ", "--model register"]);
}

/// Two concurrent reads that disagree about the order of two additions. Each of them alone is valid.
#[test]
fn sets_and_counters_can_be_checked_with_jepsens_rules() {
    let home = Home::new();
    let events = |f: &[(u32, &str, &str, &str)]| {
        let line = |(p, kind, f, value): &(u32, &str, &str, &str)| {
            format!("{{:process {p} :type :{kind} :f :{f} :value {value}}}\n")
        };
        f.iter().map(line).collect::<String>()
    };
    let forked = |one: &str, other: &str, last: &str| {
        let invocations = [(2, "invoke", "read", "nil"), (3, "invoke", "read", "nil")];
        let completions = [(2, "ok", "read", one), (3, "ok", "read", other)];
        let late = [(2, "invoke", "read", "nil"), (2, "ok", "read", last)];
        let begun = [(0, "invoke", "add", "1"), (1, "invoke", "add", "2")];
        let ended = [(0, "ok", "add", "1"), (1, "ok", "add", "2")];
        let all = [begun, invocations, completions, ended, late];
        events(all.as_flattened())
    };
    home.write("set.edn", &forked("#{1}", "#{2}", "#{1 2}"));
    home.write("lost.edn", &forked("#{1}", "#{2}", "#{2}"));
    home.write("counter.edn", &forked("1", "2", "3"));
    home.write("lost-too.edn", &forked("1", "2", "2"));
    for (model, good, bad, reason) in [
        ("set", "set.edn", "lost.edn", "1 element acknowledged and lost"),
        ("counter", "counter.edn", "lost-too.edn", "was 2, allowed 3 to 3"),
    ] {
        let check = format!("check --model {model}");
        home.run(&format!("{check} {good}")).expect(1, &["linearizable"]);
        let regular = format!("{check} --consistency-model regular");
        home.run(&format!("{regular} {good}")).expect(0, &["PASS"]);
        home.run(&format!("{regular} {bad}")).expect(1, &[reason]);
    }
    home.run("check --model stack --consistency-model regular set.edn").expect(2, &["regular for"]);
}

#[test]
fn stacks_and_priority_queues_accept_jepsens_format() {
    let home = Home::new();
    let both = |f: &str, call: &str, done: &str| {
        let event = |kind, value| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n");
        event("invoke", call) + &event("ok", done)
    };
    let history_with = |put: &str, take: &str| {
        both(put, "1", "1") + &both(put, "2", "2") + &both(take, "nil", "1")
    };
    home.write("stack.edn", &history_with("push", "pop"));
    home.write("queue.edn", &history_with("insert", "poll"));
    home.run("check --model stack stack.edn").expect(1, &["3 operations that no order explains"]);
    let queue = "check --model priority-queue queue.edn";
    home.run(queue).expect(1, &["3 operations that no order explains"]);
    home.run(&format!("{queue} --smallest-first")).expect(0, &["PASS"]);
    home.run("check --model stack stack.edn --smallest-first")
        .expect(2, &["only to priority queues"]);
}

/// No small set of operations shows the error, because all acquisitions and releases of the lock were concurrent.
#[test]
fn lock_acquired_too_often_is_explained_with_counts() {
    let home = Home::new();
    let event = |process: u32, kind: &str, f: &str| {
        format!("{{:process {process} :type :{kind} :f :{f} :value nil}}\n")
    };
    let f = |process: u32| if process < 6 { "acquire" } else { "release" };
    let all = |kind: &str| (0..9).map(|p| event(p, kind, f(p))).collect::<String>();
    home.write("lock.edn", &(all("invoke") + &all("ok")));
    let expected = ["5 operations took it, and at most 3 operations released it"];
    home.run("check --model lock lock.edn --explain drawn").expect(1, &expected);
    let svg = fs::read_to_string(home.path("drawn/lock.edn.linearizable.1.svg")).unwrap();
    assert!(svg.contains(">acquire") && svg.contains(">release"), "{svg}");
}

#[test]
fn errors_are_drawn_as_diagrams() {
    let home = Home::new();
    home.write(
        "stale.jsonl",
        r#"{"c":1,"f":"w","v":1,"t0":0,"t1":10,"s":"ok"}
{"c":1,"f":"w","v":2,"t0":20,"t1":30,"s":"ok"}
{"c":2,"f":"r","v":1,"t0":40,"t1":50,"s":"ok"}
"#,
    );
    home.write(
        "skew.jsonl",
        r#"{"p":0,"t0":0,"t1":9,"s":"ok","txn":[["r","x",null],["w","y",1]]}
{"p":1,"t0":1,"t1":8,"s":"ok","txn":[["r","y",null],["w","x",1]]}
"#,
    );
    home.run("check --model register stale.jsonl --explain drawn").expect(1, &["stale: process 2"]);
    let svg = fs::read_to_string(home.path("drawn/stale.jsonl.linearizable.1.svg")).unwrap();
    for expected_text in ["write 1", "write 2", "read: 1", "impossible from here on"] {
        assert!(svg.contains(expected_text), "{expected_text}: {svg}");
    }
    let page = fs::read_to_string(home.path("drawn/stale.jsonl.linearizable.html")).unwrap();
    assert!(page.contains("<svg") && page.contains("at most 2 of 3 operations"), "{page}");
    // The JSON report contains the same data, with or without diagrams.
    home.run("check --model register stale.jsonl --json report.json").expect(1, &["stale"]);
    let report = fs::read_to_string(home.path("report.json")).unwrap();
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    let timeline = &report["runs"][0]["cases"][0]["explanations"][0]["timeline"];
    assert_eq!(timeline["stuck"], serde_json::json!([2]), "{timeline}");
    assert_eq!(timeline["interval"], serde_json::json!({"from": 40, "to": 50, "operation": 2}));
    home.run("check --model rw-register skew.jsonl --explain drawn").expect(1, &["G2-item"]);
    let svg = fs::read_to_string(home.path("drawn/skew.jsonl.isolation.1.svg")).unwrap();
    assert!(svg.contains("read &quot;x&quot;: nothing") && svg.contains("rw: "), "{svg}");
    // A history without errors gets no diagram.
    home.run("check --model rw-register --consistency-model snapshot-isolation skew.jsonl --explain none")
        .expect(0, &["PASS"]);
    assert!(!home.path("none").exists());
}

#[test]
fn registers_can_be_checked_for_session_guarantees() {
    let home = Home::new();
    let lags = r#"{"c":1,"f":"w","v":1,"t0":0,"t1":1,"s":"ok"}
{"c":1,"f":"w","v":2,"t0":2,"t1":3,"s":"ok"}
{"c":2,"f":"r","v":1,"t0":4,"t1":5,"s":"ok"}
"#;
    home.write("lags.jsonl", lags);
    let same_client = lags.replace(r#""c":2"#, r#""c":1"#);
    home.write("own.jsonl", &same_client);
    let check = "check --model register --consistency-model";
    home.run("check --model register lags.jsonl").expect(1, &["stale"]);
    home.run(&format!("{check} causal,pram lags.jsonl")).expect(0, &["causal, pram hold"]);
    home.run(&format!("{check} monotonic-reads own.jsonl")).expect(0, &["PASS"]);
    home.run(&format!("{check} read-your-writes own.jsonl"))
        .expect(1, &["read-your-writes does not hold", "write k0 = 2"]);
    home.run(&format!("{check} serializable own.jsonl")).expect(2, &["session guarantees"]);
}

#[test]
fn logs_and_long_forks_are_checked() {
    let home = Home::new();
    let log = r#"{"c":1,"k":"x","f":"append","v":7,"off":0,"t0":1,"t1":2,"s":"ok"}
{"c":1,"k":"x","f":"append","v":8,"off":1,"t0":3,"t1":4,"s":"ok"}
{"c":2,"k":"x","f":"poll","vs":[[0,7],[1,8]],"t0":5,"t1":6,"s":"ok"}
"#;
    home.write("good.jsonl", log);
    home.write("lost.jsonl", &log.replace("[0,7],", ""));
    home.run("check --model log good.jsonl").expect(0, &["2 acknowledged messages"]);
    home.run("check --model log lost.jsonl").expect(1, &["lost-write", "line 1"]);
    let strictly = "check --model log --consistency-model linearizable";
    home.run(&format!("{strictly} good.jsonl"))
        .expect(2, &["good.jsonl: line 3: expected `append` or `read`"]);
    let read = r#""f":"read","from":1,"vs":[8]"#;
    home.write("read.jsonl", &log.replace(r#""f":"poll","vs":[[0,7],[1,8]]"#, read));
    home.run(&format!("{strictly} read.jsonl")).expect(0, &["3 operations on 1 log"]);
    home.write(
        "stale.jsonl",
        &log.replace(r#""f":"poll","vs":[[0,7],[1,8]]"#, r#""f":"read","from":1"#),
    );
    home.run(&format!("{strictly} stale.jsonl")).expect(1, &["line 2", "found the log shorter"]);
    let fork = "[{:type :ok :process 0 :value [[:r :x 1] [:r :y nil]]}
                 {:type :ok :process 1 :value [[:r :x nil] [:r :y 1]]}]";
    home.write("fork.edn", fork);
    home.run("check --model long-fork fork.edn").expect(1, &["long-fork", "process 1"]);
    home.write("order.edn", &fork.replace(":x nil", ":x 1"));
    home.run("check --model long-fork order.edn").expect(0, &["PASS"]);
}

#[test]
fn recorded_drill_can_be_checked_with_a_single_model() {
    let home = Home::new();
    let stale = "crates/check/tests/histories/fail/linearizable--stale-read-after-ack.jsonl";
    home.write("own.jsonl", &std::fs::read_to_string(stale).unwrap());
    home.run("check --model register own.jsonl").expect(1, &["linearizable", "stale"]);
    home.run("check --model register --format firedrill own.jsonl").expect(1, &["stale"]);
    home.run("check --model counter own.jsonl").expect(2, &["it judges counter"]);
    home.run("check --model stack own.jsonl")
        .expect(2, &["a firedrill record supports only register"]);
}

#[test]
fn unwritten_values_and_causal_cycles_fail_in_every_register_model() {
    let home = Home::new();
    let line = |process: u32, at: u64, steps: &str| {
        format!("{{\"p\":{process},\"t0\":{at},\"t1\":{at},\"s\":\"ok\",\"txn\":[{steps}]}}\n")
    };
    let thin = line(0, 0, r#"["w","x",1]"#) + &line(1, 2, r#"["r","x",2]"#);
    home.write("thin.jsonl", &thin);
    let written = line(1, 0, r#"["r","x",1],["w","y",1]"#);
    let cycle = written + &line(2, 2, r#"["r","y",1]"#) + &line(2, 4, r#"["w","x",1]"#);
    home.write("cycle.jsonl", &cycle);
    for model in ["rw-register", "txn"] {
        let check = format!("check --model {model}");
        home.run(&format!("{check} thin.jsonl")).expect(1, &["thin-air-read", "--initial"]);
        let causal = format!("{check} --consistency-model causal cycle.jsonl");
        home.run(&causal).expect(1, &["G1c-process"]);
    }
}

#[test]
fn history_without_success_is_inconclusive_and_unused_fields_are_reported() {
    let home = Home::new();
    home.write("faults.edn", "{:type :info, :f :start, :process :nemesis}\n");
    let models = "register lock queue bank stack set counter multi-register kv log txn";
    for model in models.split(' ').chain(["priority-queue", "list-append", "rw-register"]) {
        home.run(&format!("check --model {model} faults.edn")).expect(3, &["INCONCLUSIVE"]);
    }
    let line = |f: &str, at: u32| {
        format!(
            "{{\"process\":0,\"key\":1,\"f\":\"{f}\",\"value\":7,\"node\":\"a\",\"t0\":{at},\"t1\":{at},\"s\":\"ok\"}}\n"
        )
    };
    home.write("long.jsonl", &(line("w", 0) + &line("r", 2)));
    let output = home.run("check --model register long.jsonl").expect(0, &["PASS"]);
    assert_eq!(output.err.matches("long.jsonl:1: the field `node` is not used").count(), 1);
    assert_eq!(output.err.matches("is not used").count(), 1, "{}", output.err);
}

#[test]
fn address_space_limit_is_reported_instead_of_a_crash() {
    let home = Home::new();
    let line = |i: u64| {
        let key = i % 20;
        let at = i * 10;
        format!(
            "{{\"c\":{key},\"k\":{key},\"f\":\"w\",\"v\":{i},\"t0\":{at},\"t1\":{},\"s\":\"ok\"}}\n",
            at + 5
        )
    };
    home.write("big.jsonl", &(0..200_000).map(line).collect::<String>());
    // There is too little memory for the history, or for the stack of a thread.
    let starts = |limit: &u32| {
        let script = format!("ulimit -v {limit}; exec \"$0\" --version");
        let mut shell = std::process::Command::new("sh");
        shell
            .args(["-c", &script, env!("CARGO_BIN_EXE_firedrill")])
            .output()
            .unwrap()
            .status
            .success()
    };
    let least = (20_000..400_000).step_by(5_000).find(starts).unwrap();
    for (limit, stack) in [(least + 10_000, 2 << 20), (400_000, 1_000_000_000)] {
        let mut limited = std::process::Command::new("sh");
        let check = format!("ulimit -v {limit}; exec \"$0\" check --model register big.jsonl");
        limited.args(["-c", &check, env!("CARGO_BIN_EXE_firedrill")]).current_dir(home.path(""));
        limited.env("RUST_MIN_STACK", stack.to_string());
        home.run_command(limited).expect(3, &["more memory than `ulimit -v` allows"]);
    }
}

/// Judges a recorded drill by one check, and returns the data of the finding.
fn run_check(recording: &str, check: &str) -> Value {
    let home = Home::new();
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let path = root.join("crates/check/tests/histories/fail").join(recording);
    fs::copy(path, home.path("h.jsonl")).unwrap();
    let checks =
        SHORT.split_once("checks:").unwrap().0.to_string() + &format!("checks: [{check}]\n");
    home.write("s.yaml", &checks);
    home.run("check h.jsonl --scenario s.yaml --json j.json").expect(1, &["FAIL"]);
    let report: Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let case = cases.iter().find(|case| case["status"] == "fail").unwrap();
    let data = ["code", "object", "operations", "fault"];
    let data = data.iter().filter_map(|field| Some((field.to_string(), case.get(field)?.clone())));
    data.collect()
}

#[test]
fn json_report_contains_the_data_of_findings() {
    let stale = json!({"code": "stale-read", "object": "k0", "operations": [0, 1, 2], "fault": 1});
    assert_eq!(run_check("linearizable--stale-read-after-ack.jsonl", "linearizable"), stale);
    let lost = json!({"code": "lost-write", "object": "k0", "operations": [3, 5, 8, 10]});
    assert_eq!(run_check("lost-writes--three-of-a-set.jsonl", "lost-writes"), lost);
    let slow = json!({"code": "recovery-too-slow", "fault": 1});
    assert_eq!(run_check("recovery--back-too-late.jsonl", "{recovery: {within: 1s}}"), slow);

    // Other histories have lines instead of IDs.
    let home = Home::new();
    let event = |kind: &str, f: &str, value: &str| {
        format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n")
    };
    let calls = [("push", "1", "1"), ("pop", "nil", "2")];
    let events = calls.map(|(f, call, reply)| event("invoke", f, call) + &event("ok", f, reply));
    home.write("stack.edn", &events.concat());
    home.run("check --model stack stack.edn --json j.json").expect(1, &["FAIL"]);
    let report: Value = serde_json::from_str(&home.read("j.json")).unwrap();
    assert_eq!(report["runs"][0]["cases"][0]["operations"], json!([3]), "{report:#}");
}

/// Formats a JSON value as Jepsen does in EDN.
fn edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".into(),
        Value::String(name) => format!(":{name}"),
        Value::Array(all) => format!("[{}]", all.iter().map(edn).collect::<Vec<_>>().join(" ")),
        Value::Object(all) => {
            let key = |name: &str| name.parse().map_or(format!(":{name}"), |n: i64| n.to_string());
            let all = all.iter().map(|(name, value)| format!("{} {}", key(name), edn(value)));
            format!("{{{}}}", all.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

/// The texts in which tools write these events.
fn written(events: &[Value]) -> Vec<(&'static str, String)> {
    let lines = |line: &dyn Fn(&Value) -> String| events.iter().map(line).collect::<String>();
    let spread = |indent: &str| {
        let broken = |event: &Value| edn(event).replace(", :", &format!("\n{indent}{indent}:"));
        format!("[{}]\n", lines(&|event| format!("\n{indent}{}", broken(event))))
    };
    let pretty = serde_json::to_string_pretty(events).unwrap();
    vec![
        ("lines.jsonl", lines(&|event| format!("{event}\n"))),
        ("whole.json", json!(events).to_string()),
        ("tabs.json", pretty.replace("  ", "\t")),
        ("pretty.json", pretty),
        ("lines.edn", lines(&|event| edn(event) + "\n")),
        ("tagged.edn", lines(&|event| format!("#jepsen.history.Op{}\n", edn(event)))),
        ("spaces.edn", spread("  ")),
        ("tabs.edn", "; a comment\n".to_string() + &spread("\t")),
    ]
}

/// A text as editors save it, and compressed.
fn saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let wide = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect()
    };
    let mut gzip = flate2::write::GzEncoder::new(vec![], flate2::Compression::fast());
    gzip.write_all(text.as_bytes()).unwrap();
    vec![
        ("plain", text.into()),
        ("marked", ["\u{feff}", text].concat().into()),
        ("utf-16le", wide(u16::to_le_bytes)),
        ("utf-16be", wide(u16::to_be_bytes)),
        ("windows", text.replace('\n', "\r\n").into()),
        ("gzip", gzip.finish().unwrap()),
        ("zstd", zstd::encode_all(text.as_bytes(), 1).unwrap()),
    ]
}

#[test]
fn jepsens_histories_are_recognised_in_every_encoding() {
    let home = Home::new();
    let txn = |call: Value, done: Value| ("txn", call, done);
    let registers = [
        txn(json!([["w", "x", 1]]), json!([["w", "x", 1]])),
        txn(json!([["r", "x", null]]), json!([["r", "x", 1]])),
    ];
    let reads =
        txn(json!([["r", "x", null], ["r", "y", null]]), json!([["r", "x", 1], ["r", "y", null]]));
    let lists = [
        txn(json!([["append", "x", 1]]), json!([["append", "x", 1]])),
        txn(json!([["r", "x", null]]), json!([["r", "x", [1]]])),
    ];
    let both = |put: &'static str, take: &'static str, taken: Value| {
        [(put, json!(1), json!(1)), (take, json!(null), taken)]
    };
    let money = json!({"from": 0, "to": 1, "amount": 5});
    let models = [
        ("register", both("write", "read", json!(1))),
        ("cas-register", [("write", json!(1), json!(1)), ("cas", json!([1, 2]), json!([1, 2]))]),
        ("lock", both("acquire", "release", json!(null))),
        ("queue", both("enqueue", "dequeue", json!(1))),
        ("stack", both("push", "pop", json!(1))),
        ("priority-queue", both("insert", "poll", json!(1))),
        ("set", both("add", "read", json!([1]))),
        ("counter", both("add", "read", json!(1))),
        ("kv", both("put", "get", json!(1))),
        (
            "bank",
            [("transfer", money.clone(), money), ("read", json!(null), json!({"0": 5, "1": 9}))],
        ),
        (
            "log",
            [
                ("send", json!([["send", "x", 1]]), json!([["send", "x", [0, 1]]])),
                ("poll", json!([["poll"]]), json!([["poll", {"x": [[0, 1]]}]])),
            ],
        ),
        ("multi-register", registers.clone()),
        ("rw-register", registers.clone()),
        ("txn", registers.clone()),
        ("long-fork", [registers[0].clone(), reads]),
        ("list-append", lists),
    ];
    for (model, operations) in models {
        let mut events = vec![];
        for (f, call, done) in operations {
            for (kind, value) in [("invoke", call), ("ok", done)] {
                let at = events.len();
                events.push(json!({
                    "index": at, "time": at, "type": kind, "process": 0, "f": f, "value": value,
                }));
            }
        }
        if model == "kv" {
            events.iter_mut().for_each(|event| event["key"] = json!("k"));
        }
        let mut files = vec![];
        for (name, text) in written(&events) {
            for (how, bytes) in saved(&text) {
                let name = format!("{model}/{how}-{name}");
                fs::create_dir_all(home.path(model)).unwrap();
                fs::write(home.path(&name), bytes).unwrap();
                files.push(name);
            }
        }
        let output = home.run(&format!("check --model {model} {}", files.join(" ")));
        assert_eq!(
            output.out.matches("PASS").count(),
            files.len(),
            "{model}: {}{}",
            output.out,
            output.err
        );
        assert_eq!(output.code, Some(0), "{model}: {}", output.err);
    }
}
