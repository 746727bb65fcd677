//! Tests the verdict and the wording of each kind of caller.

use super::*;
use crate::fixtures::{add, done, kill, ms, record, whole};
use crate::{Budget, RunCheck};
use firedrill_record::history::Call;
use firedrill_record::history::calls::{Acceptance, Answer, CallFact};

/// A call after this many milliseconds, and its status. 0: the dependency accepts it, and the answer is lost.
type Attempt = (f64, u16);

/// Ten writes a second for 10 s. Those from 5 s to 6 s cause these calls, and the others one that succeeds.
fn run(attempts: &[Attempt], change: impl Fn(&mut DependencyCall, f64)) -> Run {
    let mut run = Run::from(record("set"));
    for element in 0..100 {
        let at = 100.0 * f64::from(element);
        let write = Call::Insert { key: 0, element: element.into() };
        add(&mut run.record, 0, write, ms(at), ms(at + 1.0), done());
        for (delay, status) in if (50..60).contains(&element) { attempts } else { &[(0.0, 200)] } {
            let mut call = DependencyCall::default();
            (call.to, call.at, call.ended) = ("push".into(), ms(at + delay), ms(at + delay));
            (call.values, call.marks) = (vec![vec![0, element.into()]], 1);
            call.answer = if *status == 0 { Answer::None } else { Answer::Status(*status) };
            call.acceptance = if *status < 300 { Acceptance::Yes } else { Acceptance::No };
            call.retry_after = (*status == 429).then_some(Duration::from_secs(1));
            change(&mut call, *delay);
            run.calls.facts.push(("n1".into(), CallFact::Call(call)));
        }
    }
    whole(&mut run.record, 1e4);
    run.record.faults.push(kill(0, ms(5e3), ms(6e3)));
    run.calls.watches.insert("push".into(), None);
    run.calls.ended = Some(ms(2e4));
    run
}

fn judge(fields: &str, run: &Run) -> Finding {
    let check = serde_json::from_str(&format!(r#"{{"calls": {{"to": "push", {fields}}}}}"#));
    let checks: [RunCheck; 1] = [check.unwrap()];
    crate::judge_all(run, &checks, Budget::default(), &|_| None).cases.pop().unwrap().finding
}

pub(crate) fn all() -> Vec<Finding> {
    let (once, waits) = (r#""guarantee": "exactly-once""#, r#""retry_after": true"#);
    let plain = |attempts: &[Attempt]| run(attempts, |_, _| ());
    let retried = [(0.0, 429), (1e3, 200)];
    let mut unseen = plain(&[]);
    unseen.calls.facts.push(("n1".into(), CallFact::Gap { from: ms(5e3), until: ms(6e3) }));
    let mut validated = plain(&[(0.0, 503)]);
    let validations =
        run(&[(0.0, 200)], |call, _| (call.hash, call.paths) = (1, vec!["/a".into()]));
    validated.calls.facts.extend(validations.calls.facts);
    vec![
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
    insta::assert_snapshot!(Vec::from_iter(lines).join("\n"), @"");
}
