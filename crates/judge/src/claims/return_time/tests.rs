//! Tests the rules that all times until something is back share.

use std::time::Duration;

use super::{Period, Seen};
use crate::Code;
use crate::spec::Since;
use firedrill_testkit::records::{kill, ms, record};

/// Judges the first of these faults with a limit of 1 s. The system is down until `back`: from the start, or, if the
/// time counts from the heal, from the injection of the second fault.
fn judge(faults: &[(f64, f64)], since: Since, back: f64) -> (Code, Option<Duration>) {
    judge_outage(faults, since, if since == Since::Heal { faults[1].0 } else { 0.0 }, back)
}

fn judge_outage(
    faults: &[(f64, f64)],
    since: Since,
    down: f64,
    back: f64,
) -> (Code, Option<Duration>) {
    let mut record = record("register");
    record.faults =
        (0..).zip(faults).map(|(id, (from, to))| kill(id, ms(*from), ms(*to))).collect();
    let period = Period::after(&record, &record.faults[0], since, ms(60e3)).unwrap();
    let time = period.time_until_back(Duration::from_secs(1), |from, end| {
        if end <= ms(down) {
            Seen::back(from, from, ())
        } else if ms(back) < end {
            Seen::back(ms(back), ms(back), ())
        } else {
            Seen::not_back(end, Code::TooShort, ())
        }
    });
    (time.claim.judge(Code::RecoveryTooSlow).code(), time.most)
}

#[test]
fn time_counts_from_the_heal_of_a_fault_that_keeps_it_down() {
    let faults = [(1e3, 3e3), (2e3, 9e3)];
    let code = |back| judge(&faults, Since::Heal, back).0;
    let slow = Code::RecoveryTooSlow;
    assert_eq!([3.5e3, 5e3, 9.5e3, 10.5e3].map(code), [Code::Ok, slow, Code::Ok, slow]);
}

#[test]
fn time_with_a_later_fault_can_pass_but_not_fail() {
    let faults = [(1e3, 9e3), (1.5e3, 9e3)];
    assert_eq!(judge(&faults, Since::Injection, 1.8e3).0, Code::Ok);
    assert_eq!(judge(&faults, Since::Injection, 5e3), (Code::TooShort, None));
}

#[test]
fn long_fault_excuses_no_outage_that_ends_before_its_heal() {
    let faults = [(1e3, 3e3), (0.5e3, 50e3), (10e3, 11e3)];
    assert_eq!(judge(&faults, Since::Heal, 12e3).0, Code::RecoveryTooSlow);
}

#[test]
fn time_counts_from_the_end_of_a_chain_of_overlapping_faults() {
    let faults = [(1e3, 3e3), (2e3, 5e3), (4e3, 9e3)];
    let codes = [9.5e3, 10.5e3].map(|back| judge(&faults, Since::Heal, back).0);
    assert_eq!(codes, [Code::CauseUnknown, Code::RecoveryTooSlow]);
}

#[test]
fn fault_that_did_not_start_the_outage_gives_no_pass() {
    let code = |other, back| judge_outage(&[(1e3, 3e3), other], Since::Heal, 1e3, back).0;
    assert_eq!(code((2e3, 9e3), 9.5e3), Code::CauseUnknown);
    assert_eq!(code((0.2e3, 9e3), 9.5e3), Code::CauseUnknown);
    assert_eq!(code((2e3, 3.2e3), 3.7e3), Code::Ok, "it is in time from both heals");
}
