//! A failover with `heal_when: recovered` must have the verdict and the outages of one without it.

use std::sync::Arc;

use firedrill::check::{Code, Verdict};

use super::scripted::{Outcome, Script, Trouble, run};
use crate::simulator::Millis;
use crate::simulator::dice::Dice;

/// The longest duration of the fault.
const WHOLE: Millis = 65_000.0;

fn failover(script: &Arc<Script>, field: &str, checks: &str) -> Outcome {
    let faults = format!("[{{at: 5s, for: 65s, {field} inject: {{kill: {{nodes: n1}}}}}}]");
    run(script, &format!("faults: {faults}\nchecks: [recovery: {{within: 30s}}, {checks}]"))
}

/// Drills the system with and without the field, and compares the results. Returns that with it.
fn compare(troubles: &[Trouble]) -> Outcome {
    let script = Arc::new(Script { troubles: troubles.to_vec(), ..Script::default() });
    let whole = failover(&script, "", "");
    let early = failover(&script, "heal_when: recovered,", "");
    let context = format!("{troubles:?}\n{:?}\n{:?}", early.recovery(), whole.recovery());
    assert_eq!(early.judgement.verdict, whole.judgement.verdict, "{context}");
    assert_eq!(early.recovery().code, whole.recovery().code, "{context}");
    assert_eq!(early.outages(), whole.outages(), "{context}");
    early
}

fn assert_lasts(outcome: &Outcome, expected: Millis) {
    let length = outcome.fault_length(0);
    assert!((expected..expected + 1_000.0).contains(&length), "{length} ms, not {expected}");
}

#[test]
fn fault_ends_when_the_service_has_been_back_for_as_long_as_it_was_down() {
    for (trouble, expected) in [
        (Trouble::errors(0.0..3_000.0), 13_000.0),
        (Trouble::errors(0.0..14_000.0), 28_000.0),
        (Trouble::hang(0.0..14_000.0), 28_000.0),
        (Trouble::errors(30_000.0..34_000.0), 44_000.0),
    ] {
        let outcome = compare(&[trouble]);
        assert_eq!(outcome.judgement.verdict, Verdict::Pass);
        assert_lasts(&outcome, expected);
        assert!(outcome.load_length() < 5_000.0 + expected + 12_000.0);
    }
}

#[test]
fn fault_without_a_clear_outage_lasts_its_whole_time() {
    assert_lasts(&compare(&[]), WHOLE);
    // The connections of the first moment break, and a lease expires much later.
    let late = compare(&[Trouble::errors(0.0..120.0), Trouble::errors(50_000.0..60_000.0)]);
    assert_lasts(&late, WHOLE);
}

#[test]
fn slow_or_missing_failover_still_fails() {
    let slow = compare(&[Trouble::errors(0.0..31_000.0)]);
    assert_eq!(slow.recovery().code, Code::RecoveryTooSlow);
    let missing = compare(&[Trouble::errors(0.0..WHOLE)]);
    assert_eq!(missing.recovery().code, Code::NotRecovered);
}

#[test]
fn systems_that_flap_keep_their_verdicts_and_outages() {
    let mut verdicts = vec![];
    for seed in 0..40 {
        let mut dice = Dice::new(seed);
        let mut troubles = vec![];
        let mut at = 0.0;
        for _ in 0..=dice.index(7) {
            let time = at..(at + dice.between(500.0, 9_000.0)).min(WHOLE - 1_000.0);
            if time.is_empty() {
                break;
            }
            // The next outage comes before the service has been back for long enough.
            at = time.end + dice.between(300.0, time.end.max(10_000.0) - 500.0);
            troubles.push(if dice.chance(0.7) || time.end - time.start < 2_000.0 {
                Trouble::errors(time)
            } else {
                Trouble::hang(time)
            });
        }
        verdicts.push(compare(&troubles).judgement.verdict);
    }
    assert!(verdicts.contains(&Verdict::Pass) && verdicts.contains(&Verdict::Fail));
}

#[test]
fn errors_of_a_few_operations_keep_the_fault_active() {
    let some = Trouble { every: 12, ..Trouble::errors(3_000.0..WHOLE) };
    let outcome = compare(&[Trouble::errors(0.0..3_000.0), some]);
    assert_lasts(&outcome, WHOLE);
    assert_eq!(outcome.judgement.verdict, Verdict::Fail);
}

#[test]
fn average_or_overlap_needs_the_whole_fault() {
    let troubles = vec![Trouble::errors(0.0..3_000.0)];
    let script = Arc::new(Script { troubles, ..Script::default() });
    let average = failover(&script, "heal_when: recovered,", "availability: {at_least: 95%}");
    assert_lasts(&average, WHOLE);
    assert_eq!(average.judgement.verdict, Verdict::Pass);

    let overlap = "faults:
  - {at: 5s, for: 65s, heal_when: recovered, inject: {kill: {nodes: n1}}}
  - {at: 50s, for: 5s, inject: {latency: {nodes: n2, latency: 10ms}}}
checks: [recovery: {within: 30s}]";
    assert_lasts(&run(&script, overlap), WHOLE);
}

#[test]
fn next_step_follows_the_heal_unless_it_has_a_time() {
    let troubles = vec![Trouble::errors(0.0..3_000.0)];
    let script = Arc::new(Script { troubles, ..Script::default() });
    for (when, expected) in [("after: previous", 18_000.0..26_000.0), ("at: 80s", 8e4..81e3)] {
        let rest = format!(
            "faults:
  - {{at: 5s, for: 65s, heal_when: recovered, inject: {{kill: {{nodes: n1}}}}}}
  - {{{when}, for: 5s, inject: {{kill: {{nodes: n2}}}}}}
checks: [recovery: {{within: 4s}}]"
        );
        let outcome = run(&script, &rest);
        let start = outcome.injected_at(1);
        assert!(expected.contains(&start), "{when}: {start}");
        assert!(outcome.load_length() < start + 17_000.0, "{when}");
        assert_eq!(outcome.judgement.verdict, Verdict::Pass, "{when}");
    }
}
