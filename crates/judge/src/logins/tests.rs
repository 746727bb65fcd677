//! Tests of logouts, with a fault from 20 s to 25 s.

use super::*;
use crate::drill::doubts::decide;
use crate::normal::BackToNormalCheck;
use crate::{Analysis, Budget, Finding, RunCheck, Spec};
use firedrill_record::history::Record;
use firedrill_testkit::records::{kill, ms, record, whole};
use firedrill_text::quantity::Span;

/// Each logout has its time, its age, and the longest life of any session, in seconds.
fn run(logouts: &[[u32; 3]]) -> Record {
    let mut record = record("set");
    whole(&mut record, 90e3);
    record.faults.push(kill(0, ms(20e3), ms(25e3)));
    let logouts = logouts.iter().map(|logout| {
        let [at, age, longest_life] = logout.map(|seconds| Duration::from_secs(seconds.into()));
        Logout::new(Time::ZERO + at, age, longest_life)
    });
    let mut run = record;
    run.logins = Some(Logins::new(10, logouts.collect()));
    run
}

fn judge(record: &Record, at_most: usize) -> Finding {
    decide(
        &RunCheck::from(Spec::ForcedLogins(ForcedLoginsCheck { at_most })),
        Drill::of(record, &Analysis::new(record)),
    )
}

pub(crate) fn all() -> Vec<Finding> {
    vec![judge(&run(&[[26, 26, 40]]), 0)]
}

#[test]
fn logout_is_forced_if_another_session_became_older() {
    let forgetful = run(&[[26, 26, 40], [27, 27, 40]]);
    assert_eq!([1, 2].map(|limit| judge(&forgetful, limit).code), [Code::ForcedLogins, Code::Ok]);
    assert_eq!(
        judge(&forgetful, 0).summary,
        "2 logins forced, the first by fault 1: kill n1, allowed 0"
    );
    assert!(not_tested(&forgetful).is_some());
}

#[test]
fn sessions_that_expire_without_a_fault_are_not_counted() {
    for logouts in [[[10, 10, 10], [26, 16, 10]], [[26, 26, 25], [52, 26, 25]]] {
        assert_eq!(judge(&run(&logouts), 0).code, Code::Ok, "{logouts:?}");
        assert_eq!(not_tested(&run(&logouts)), None);
    }
    let both = run(&[[26, 10, 30], [57, 31, 30]]);
    assert_eq!(judge(&both, 0).code, Code::ForcedLogins);
}

#[test]
fn drill_waits_until_a_session_is_as_old_as_the_rejected_ones() {
    let time_left =
        |run: &Record| time_to_decide(run.logins.as_ref().unwrap(), &[&run.faults[0]], ms(35e3));
    let undecided = run(&[[26, 26, 19]]);
    assert_eq!(judge(&undecided, 0).code, Code::TooShort);
    assert!(time_left(&undecided) > Some(Duration::from_secs(20)));
    assert_eq!(time_left(&run(&[[26, 26, 29]])), None);
}

#[test]
fn sessions_that_are_used_too_seldom_get_a_remedy() {
    let finding = judge(&run(&[[26, 13, 10], [46, 20, 10]]), 0);
    assert_eq!(finding.code, Code::TooShort);
    assert!(finding.summary.contains("after 20 s; with fewer `workers`"), "{finding:?}");
}

#[test]
fn check_does_not_apply_without_a_login() {
    let mut anonymous = run(&[]);
    anonymous.logins = None;
    let check = RunCheck::from(Spec::ForcedLogins(ForcedLoginsCheck { at_most: 0 }));
    let other = RunCheck::from(Spec::BackToNormal(BackToNormalCheck::new(Span::secs(5))));
    let code = |checks: &[RunCheck]| {
        let cases = crate::judge(&anonymous, checks, Budget::default()).cases;
        cases.iter().find(|case| case.name == "forced-logins").unwrap().finding.code
    };
    assert_eq!(code(&[check.clone(), other]), Code::NotApplicable);
    assert_eq!(code(&[check]), Code::Undecided, "a drill that checks nothing does not pass");
}
