//! After a heal, a few operations keep failing for a while. The load goes on until it has shown their end.

use std::sync::Arc;

use firedrill::check::Code;

use super::scripted::{Outcome, Script, Trouble, run};
use crate::simulator::Millis;

/// The service is down during a fault of 5 s. After the heal, one in `every` operations fails for this time.
fn drill(every: u64, time: Millis) -> Outcome {
    let partial = Trouble { every, ..Trouble::errors(5_000.0..5_000.0 + time) };
    let troubles = vec![Trouble::errors(0.0..5_000.0), partial];
    let rest = "faults: [{at: 5s, for: 5s, inject: {kill: {nodes: n1}}}]
checks: [recovery: {within: 30s, from: heal}]";
    run(&Arc::new(Script { troubles, ..Script::default() }), rest)
}

#[test]
fn load_goes_on_until_it_can_decide() {
    for every in [5, 10, 20, 30] {
        for time in [4_000.0, 7_000.0, 9_000.0, 12_000.0] {
            let outcome = drill(every, time);
            let finding = outcome.recovery();
            assert_eq!(finding.code, Code::Ok, "{every} {time}: {}", finding.summary);
            assert!(outcome.load_length() < 10_000.0 + time + 11_000.0, "{every} {time}");
        }
    }
}

#[test]
fn errors_that_go_on_fail() {
    for every in [5, 20, 30] {
        let outcome = drill(every, 600_000.0);
        let finding = outcome.recovery();
        let is_failure = matches!(finding.code, Code::NotRecovered | Code::RecoveryTooSlow);
        assert!(is_failure, "{every}: {}", finding.summary);
        assert!(outcome.load_length() < 75_000.0, "{every}");
    }
}

#[test]
fn clean_recovery_gets_no_further_load() {
    assert!(drill(1, 2_000.0).load_length() < 20_500.0);
}
