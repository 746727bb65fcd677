//! Tests the verdict and the wording of each kind of caller.

use super::*;
use crate::{Budget, Finding, RunCheck};
use firedrill_record::history::calls::{Acceptance, Answer, CallFact};
use firedrill_record::history::run::NodeChange;
use firedrill_record::history::{Call, Record};
use firedrill_testkit::records::{add, done, kill, ms, record, whole};

const SECOND: Duration = Duration::from_secs(1);

/// A call after this many milliseconds, and its status. 0: the dependency accepts it, and the answer is lost.
type Attempt = (f64, u16);

/// Ten writes a second for 10 s. Those from 5 s to 6 s cause these calls, and the others one that succeeds.
fn run(attempts: &[Attempt], change: impl Fn(&mut DependencyCall, f64)) -> Record {
    let mut run = record("set");
    for element in 0..100 {
        let at = 100.0 * f64::from(element);
        let write = Call::Insert { key: 0, element: element.into() };
        add(&mut run, 0, write, ms(at), ms(at + 1.0), done());
        for (delay, status) in if (50..60).contains(&element) { attempts } else { &[(0.0, 200)] } {
            let mut call = DependencyCall::default();
            call.to = "push".into();
            call.at = ms(at + delay);
            call.ended = ms(at + delay);
            call.values = vec![vec![0, element.into()]];
            call.marks = 1;
            call.answer = if *status == 0 { Answer::None } else { Answer::Status(*status) };
            call.acceptance = if *status < 300 { Acceptance::Yes } else { Acceptance::No };
            call.retry_after = (*status == 429).then_some(SECOND);
            change(&mut call, *delay);
            run.calls.facts.push(("n1".into(), CallFact::Call(call)));
        }
    }
    whole(&mut run, 1e4);
    run.faults.push(kill(0, ms(5e3), ms(6e3)));
    run.calls.watches.insert("push".into(), None);
    run.calls.ended = Some(ms(2e4));
    run
}

fn judge(fields: &str, record: &Record) -> Finding {
    let check = serde_json::from_str(&format!(r#"{{"calls": {{"to": "push", {fields}}}}}"#));
    let checks: [RunCheck; 1] = [check.unwrap()];
    crate::judge(record, &checks, Budget::default()).cases.pop().unwrap().finding
}

pub(crate) fn all() -> Vec<Finding> {
    let once = r#""guarantee": "exactly-once""#;
    let waits = r#""retry_after": true"#;
    let plain = |attempts: &[Attempt]| run(attempts, |_, _| ());
    let retried = [(0.0, 429), (1e3, 200)];
    let mut unseen = plain(&[]);
    unseen.calls.facts.push(("n1".into(), CallFact::Gap { from: ms(5e3), until: ms(6e3) }));
    let mut validated = plain(&[(0.0, 503)]);
    let validations =
        run(&[(0.0, 200)], |call, _| (call.hash, call.paths) = (1, vec!["/a".into()]));
    validated.calls.facts.extend(validations.calls.facts);
    let flushed = |has_values: bool| {
        run(&[(0.0, 200)], |call, _| {
            call.at = ms((call.at.as_secs_f64() / 2.8).floor() * 2_800.0 + 2_750.0);
            call.ended = call.at;
            call.values = if has_values { call.values.clone() } else { vec![] };
        })
    };
    let mut mentioned = plain(&retried);
    let second = run(&[], |call, _| call.hash = 1).calls.facts.swap_remove(7);
    mentioned.calls.facts.push(second);
    let delayed = run(&[(0.0, 200)], |call, _| {
        (call.at, call.ended) = (call.at + 3 * SECOND, call.at + 3 * SECOND)
    });
    vec![
        judge(once, &mentioned),
        judge(r#""at_most": "1.5x""#, &flushed(true)),
        judge(r#""at_most": "1.5x""#, &flushed(false)),
        judge(r#""at_most": "1.5x""#, &delayed),
        judge(once, &plain(&retried)),
        judge(once, &plain(&[(0.0, 503)])),
        judge(once, &plain(&[(0.0, 0), (1e3, 200)])),
        judge(r#""guarantee": "at-least-once""#, &plain(&[(0.0, 0), (1e3, 200)])),
        judge(once, &plain(&[(0.0, 0)])),
        judge(once, &unseen),
        judge(once, &validated),
        judge(&format!(r#"{once}, "path": "/a""#), &validated),
        judge(once, &run(&retried, |call, delay| call.marks += u32::from(delay > 0.0))),
        judge(waits, &plain(&retried)),
        judge(waits, &plain(&[(0.0, 429), (950.0, 200)])),
        judge(waits, &run(&[(0.0, 429), (950.0, 200)], |call, _| call.values.clear())),
        judge(waits, &run(&[(0.0, 429)], |call, _| call.values.clear())),
        judge(waits, &plain(&[(0.0, 200)])),
        judge(r#""at_most": "3x""#, &plain(&[(0.0, 503), (1.0, 503), (2.0, 503), (3.0, 503)])),
    ]
}

#[test]
fn each_caller_has_its_verdict() {
    let lines = all().into_iter().map(|finding| format!("{}: {}", finding.code, finding.summary));
    insta::assert_snapshot!(lines.into_iter().collect::<Vec<_>>().join("\n"), @r"
    calls-unreadable: a write can cause several different calls, so a lost or repeated one would not show; select one with `path`, or let each write have one recipient
    ok: 1.00x the calls of the steady state during and after fault 1: kill n1: 28 in place of 28, limit 1.5x
    too-uncertain: between 0.0x and 3.5x the calls of the steady state during and after fault 1: kill n1, limit 1.5x; a higher rate, or a longer time before the fault, narrows that
    ok: 1.00x the calls of the steady state during and after fault 1: kill n1: 80 in place of 80, limit 1.5x
    ok: each of 100 acknowledged writes had one accepted call within 10s
    lost-call: of 100 acknowledged writes, 10 had no accepted call within 10s
    duplicate-call: of 100 acknowledged writes, 10 had several accepted calls
    ok: of 100 acknowledged writes, 10 had several accepted calls, which the guarantee allows
    too-short: the drill ended while a call could still come
    calls-missed: n1 may have made calls after its start, before firedrill could see them; move the faults that restart it to a drill without `calls`
    calls-unreadable: a write can cause several different calls, so a lost or repeated one would not show; select one with `path`, or let each write have one recipient
    ok: each of 100 acknowledged writes had one accepted call within 10s
    calls-unreadable: a call had the value of a write more often than any call before the faults; check whether the caller adds a write to a batch twice
    ok: 10 calls had to wait, and 10 came again, all after the wait
    retried-too-early: 10 of 10 calls that had to wait came again too early: the first at 5.95 s, after 950 ms in place of 1.00 s
    too-uncertain: no call could be recognized as the repetition of another, so an early one would not show; set `path`, or `idempotency_key` to a header or field that a retry keeps
    ok: 10 calls had to wait, and none was repeated during its wait
    no-calls: no answer of push told a caller to wait; give a fault `status: 429` and `headers: {Retry-After: 2}`
    too-many-calls: 3.64x the calls of the steady state during and after fault 1: kill n1: 40 in place of 11, limit 3x
    ");
}

#[test]
fn stall_before_a_fault_prevents_a_pass_unless_it_is_tolerated() {
    let mut run = run(&[(0.0, 200)], |_, _| ());
    let once = r#""guarantee": "exactly-once""#;
    assert_eq!(judge(once, &run).code, Code::Ok);
    let resumed = run.faults[0].injected.as_ref().unwrap().issued;
    let stopped = resumed - Duration::from_millis(600);
    for late in run.operations.iter_mut().filter(|o| (stopped..resumed).contains(&o.invoked)) {
        late.invoked = resumed;
        late.returned = Some(resumed + Duration::from_millis(1));
    }
    for (tolerated, code) in [(0, Code::RunnerBusy), (500, Code::RunnerBusy), (600, Code::Ok)] {
        run.tolerated_stall = Duration::from_millis(tolerated);
        let finding = judge(once, &run);
        assert_eq!(finding.code, code, "{finding:?}");
        assert!(format!("{finding:?}").contains("stood still for 0.6 s"), "{finding:?}");
    }
}

#[test]
fn connections_count_where_there_is_no_http() {
    // A pool that opens `count` connections, one after each `pause` since the fault.
    let pool = |count: u32, pause: f64, has_data: bool| {
        let mut run = run(&[], |_, _| ());
        let times = (0..count).map(|n| 5e3 + f64::from(n) * pause).chain([0.0]);
        let connection = |at| CallFact::Connection { to: "push".into(), at: ms(at), has_data };
        run.calls.facts = times.map(|at| ("n1".into(), connection(at))).collect();
        run
    };
    let limit = r#""at_most": "20/s""#;
    let storm = judge(limit, &pool(500, 10.0, true));
    assert_eq!((storm.code, storm.figures["per_second"]), (Code::TooManyCalls, 100.0));
    assert_eq!(judge(limit, &pool(50, 0.0, true)).code, Code::Ok);
    assert_eq!(judge(limit, &pool(50, 0.0, false)).code, Code::NoCalls);

    let factor = r#""at_most": "3x""#;
    let mut run = pool(500, 1.0, true);
    assert!(judge(factor, &run).summary.contains("or give a rate"));
    // Without a pool, each operation opens a connection.
    for operation in &run.operations {
        let to = "push".into();
        let at = operation.invoked;
        run.calls.facts.push(("n1".into(), CallFact::Connection { to, at, has_data: true }));
    }
    assert_eq!(judge(factor, &run).code, Code::TooManyCalls);
}

#[test]
fn failed_writes_are_counted_apart() {
    let mut run = run(&[(0.0, 200), (500.0, 200)], |_, _| ());
    for operation in &mut run.operations[50..60] {
        operation.outcome = firedrill_testkit::records::unknown();
    }
    let summary = judge(r#""guarantee": "exactly-once""#, &run).summary;
    let failed = "10 writes that failed or timed out";
    assert!(
        summary.starts_with(&format!("of {failed}, 10 had several accepted calls")),
        "{summary}"
    );
    assert!(
        summary.ends_with(&format!("push carried out 10 of {failed} all the same")),
        "{summary}"
    );
}

#[test]
fn no_pass_for_the_time_in_which_a_dependency_had_no_name() {
    let mut run = run(&[], |_, _| ());
    run.faults = vec![kill(0, ms(4e3), ms(5.9e3))];
    let node = run.faults[0].nodes[0].clone();
    let state = Some(NodeState::Down);
    run.changes.push(NodeChange::new(0, node.clone(), state, String::new()));
    let limit = r#""at_most": "20/s""#;
    assert_eq!(judge(limit, &run).code, Code::Ok);
    run.calls.named_nodes.insert("push".into(), vec![node]);
    assert_eq!(judge(limit, &run).code, Code::CallsMissed);
}

#[test]
fn similar_host_is_named() {
    let mut run = run(&[], |_, _| ());
    let similar = CallFact::SimilarHost { to: "push".into(), host: "eu.push.test".into() };
    run.calls.facts = vec![("n1".into(), similar)];
    assert!(judge(r#""at_most": "20/s""#, &run).summary.contains("but one to eu.push.test"));
}
