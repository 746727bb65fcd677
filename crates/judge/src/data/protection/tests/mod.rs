//! Tests of the checks of data protection.

mod backups;

use super::*;
use crate::{Budget, Case, Code, Finding, RunCheck, Spec, spec};
use firedrill_record::history::protection::{AccessCall, Observation, Source};
use firedrill_record::history::{Call, Outcome, Reply, Stage};
use firedrill_testkit::records::{done, kill, ms, put, record, unknown, whole};

fn at(second: f64) -> Time {
    ms(second * 1e3)
}

fn run_of(model: &str, faults: &[(&str, f64)]) -> Record {
    let mut record = record(model);
    whole(&mut record, 100e3);
    let fault = |(id, (name, from)): (u32, &(&str, f64))| FaultSpan {
        fault: name.to_string(),
        what: name.to_string(),
        ..kill(id, at(*from), at(from + 0.2))
    };
    record.faults = (0..).zip(faults).map(fault).collect();
    record
}

fn add(record: &mut Record, stage: Stage, second: f64, call: impl Into<Call>, outcome: Outcome) {
    put(record, 0, stage, call.into(), at(second), Some(at(second + 0.01)), outcome);
}

/// Element N is inserted at second N, from 1 to 80. The final read finds those that are `kept`.
fn set(faults: &[(&str, f64)], kept: impl Fn(i64) -> bool) -> Record {
    let mut run = run_of("set", faults);
    for element in 1..=80 {
        add(&mut run, Stage::Load, element as f64, Call::Insert { key: 0, element }, done());
    }
    add(&mut run, Stage::Final, 101.0, Call::Elements { key: 0 }, Outcome::Ok(values(80, kept)));
    run
}

fn values(last: i64, kept: impl Fn(i64) -> bool) -> Reply {
    Reply::Values((1..=last).filter(|element| kept(*element)).collect())
}

fn with(mut run: Record, observations: impl IntoIterator<Item = Observation>) -> Record {
    run.protection.extend(observations);
    run
}

fn read(source: Source, second: f64, reply: Reply) -> Observation {
    Observation::Read {
        source,
        from: at(second),
        to: at(second),
        call: Call::Elements { key: 0 },
        reply,
    }
}

fn backup(second: f64, error: Option<&str>) -> Observation {
    let error = error.map(String::from);
    let files = vec![("dump.gz".into(), 20)];
    Observation::Backup { from: at(second), to: at(second + 0.1), error, files }
}

fn removal(element: i64, second: f64, outcome: Outcome) -> Observation {
    Observation::Removal { key: 0, element, from: at(second), to: at(second), outcome }
}

const DISASTER: [(&str, f64); 1] = [("disaster", 70.5)];
const LOSS: Spec = Spec::DataLoss(DataLoss { at_most: Span::secs(30), backup_interval: None });
const WITHIN: Deadline = Deadline { within: Span::secs(5), places: vec![] };

fn losses() -> Vec<(Code, Finding)> {
    let lost = |range: std::ops::RangeInclusive<i64>| move |element| !range.contains(&element);
    let two = [("kill", 45.5), ("disaster", 70.5)];
    let destroyed = |has_writes| Observation::Destroyed {
        fault: 0,
        has_writes,
        archived_at: None,
        keeps: false,
    };
    let mut unreadable = set(&DISASTER, |_| true);
    unreadable.operations.truncate(70);
    let unread = unreadable.clone();
    add(
        &mut unreadable,
        Stage::Final,
        101.0,
        Call::Elements { key: 0 },
        Outcome::Fail("no table".into()),
    );
    let copy = |last| {
        with(
            set(&[("restore-copy", 70.5)], |_| true),
            [read(Source::Copy(0), 75.0, values(last, |_| true))],
        )
    };
    let cases = [
        (Code::Ok, with(set(&DISASTER, lost(61..=70)), [backup(60.5, None)])),
        (Code::DataLossTooHigh, with(set(&DISASTER, lost(31..=70)), [backup(60.5, None)])),
        (Code::TooUncertain, set(&DISASTER, lost(41..=70))),
        (Code::HoleInData, set(&DISASTER, lost(68..=68))),
        (Code::NothingRestored, set(&DISASTER, lost(1..=70))),
        // An empty backup is no pass, however short the drill is.
        (Code::TooShort, set(&[("disaster", 10.5)], lost(1..=10))),
        // Each fault has its own loss, if a read between them shows which one lost a write.
        (
            Code::Ok,
            with(
                set(&two, |e| e < 25 || (46..60).contains(&e) || e > 70),
                [read(Source::System, 47.5, values(47, lost(25..=45)))],
            ),
        ),
        (Code::TooUncertain, set(&two, lost(25..=70))),
        (
            Code::DataLossTooHigh,
            with(set(&two, lost(25..=70)), [read(Source::System, 47.5, values(47, |_| true))]),
        ),
        (
            Code::DataNotDestroyed,
            with(set(&DISASTER, |_| true), [backup(60.5, None), destroyed(false)]),
        ),
        (Code::Ok, with(set(&DISASTER, |_| true), [destroyed(true)])),
        (Code::RestoreFailed, unreadable),
        (Code::NotReadAtEnd, unread),
        (Code::Ok, copy(60)),
        (Code::DataLossTooHigh, copy(20)),
        (Code::NotReadAtEnd, set(&[("restore-copy", 70.5)], |_| true)),
        (Code::LostWrite, set(&[], lost(3..=3))),
        (Code::Ok, with(set(&DISASTER, lost(3..=3)), [removal(3, 9.0, unknown())])),
    ];
    cases.map(|(code, run)| (code, LOSS.check(&run))).into()
}

#[test]
fn worst_moment_of_the_backup_interval_counts() {
    let code = |last_kept: i64, interval| {
        let run = set(&DISASTER, |element| element <= last_kept || element > 70);
        let spec =
            DataLoss { at_most: Span::secs(30), backup_interval: Some(Span::secs(interval)) };
        Spec::DataLoss(spec).check(&with(run, [backup(60.5, None)])).code
    };
    let codes = [20, 30, 60].map(|interval| code(60, interval));
    assert_eq!(codes, [Code::Ok, Code::TooUncertain, Code::DataLossTooHigh]);
    assert_eq!(code(45, 20), Code::DataLossTooHigh, "the backup was 15 s behind");
    let idle = Observation::Backup { from: at(40.0), to: at(40.5), error: None, files: vec![] };
    let run = with(set(&DISASTER, |e| e <= 60 || e > 70), [idle, backup(60.5, None)]);
    let spec = DataLoss { at_most: Span::secs(30), backup_interval: Some(Span::secs(20)) };
    let finding = Spec::DataLoss(spec).check(&run);
    assert_eq!(finding.code, Code::TooUncertain, "a backup wrote nothing");
    let hung = Observation::BackupInterrupted { from: at(62.0), to: at(70.5) };
    let run = with(set(&DISASTER, |e| e <= 60 || e > 70), [backup(60.5, None), hung]);
    let spec = DataLoss { at_most: Span::secs(30), backup_interval: Some(Span::secs(2)) };
    assert_eq!(Spec::DataLoss(spec).check(&run).code, Code::TooUncertain, "one hung");
    let saved = Observation::BackupInterrupted { from: at(69.5), to: at(70.5) };
    let run = with(set(&DISASTER, |e| e != 70), [backup(9.5, None), saved]);
    let spec = DataLoss { at_most: Span::secs(30), backup_interval: Some(Span::secs(60)) };
    let finding = Spec::DataLoss(spec).check(&run);
    assert_eq!(finding.code, Code::TooUncertain, "an interrupted backup may have the data");
    assert_eq!(code(69, 60), Code::Ok, "an archive has newer data than the backup");
}

#[test]
fn backups_that_may_have_saved_nothing_lengthen_the_interval() {
    let code = |sizes: [u64; 3]| {
        let backups = [0, 1, 2].map(|index| {
            let from = 20.5 + 20.0 * index as f64;
            let files = vec![("dump".into(), sizes[index])];
            Observation::Backup { from: at(from), to: at(from + 0.1), error: None, files }
        });
        let spec = DataLoss { at_most: Span::secs(30), backup_interval: Some(Span::secs(20)) };
        let run = with(set(&DISASTER, |element| element <= 60 || element > 70), backups);
        Spec::DataLoss(spec).check(&run).code
    };
    assert_eq!([[1000, 2000, 3000], [4096; 3], [9000, 100, 110]].map(code), [Code::Ok; 3]);
    let doubtful = [[1000, 2, 3000], [1000, 1000, 3000], [1000, 1030, 3000]];
    assert_eq!(doubtful.map(code), [Code::TooUncertain; 3]);
}

#[test]
fn write_during_the_injection_of_a_disaster_is_no_loss_of_an_earlier_fault() {
    let mut run = set(&[("kill", 20.5), ("disaster", 70.0)], |e| !(61..=70).contains(&e));
    run.faults[0] = kill(0, at(20.5), at(90.0));
    let finding = LOSS.check(&run);
    assert_eq!((finding.code, finding.figures["data_loss_ms"].round()), (Code::Ok, 9e3));
}

#[test]
fn data_from_after_the_backups_gives_no_pass() {
    let destroyed = |keeps| Observation::Destroyed {
        fault: 0,
        has_writes: true,
        archived_at: Some(at(60.0)),
        keeps,
    };
    let codes = [false, true]
        .map(|keeps| LOSS.check(&with(set(&DISASTER, |_| true), [destroyed(keeps)])).code);
    assert_eq!(codes, [Code::DataNotDestroyed, Code::Ok]);
    let copy = |second| {
        let start = Observation::RestoreStep {
            fault: 0,
            name: "start".into(),
            from: at(second),
            to: at(second),
            error: None,
        };
        let run = set(&[("restore-copy", 40.5)], |_| true);
        LOSS.check(&with(run, [start, read(Source::Copy(0), second, values(45, |_| true))])).code
    };
    assert_eq!([50.0, 90.0].map(copy), [Code::Ok, Code::TooUncertain]);
}

#[test]
fn links_must_carry_the_writes() {
    let check = Spec::NoPlaintext(NoPlaintext { places: vec![Place::Links] });
    let scan =
        |bytes| Observation::Scan { place: Place::Links, bytes, found: vec![], skipped: vec![] };
    let codes =
        [126, 9_000].map(|bytes| check.check(&with(set(&[], |_| true), [scan(bytes)])).code);
    assert_eq!(codes, [Code::NotExamined, Code::Ok]);
}

fn erasures() -> Vec<(Code, Finding)> {
    let erased =
        |outcome, is_back| with(set(&DISASTER, |e| e != 3 || is_back), [removal(3, 65.0, outcome)]);
    let on_replica = |second| Observation::ErasureRead {
        source: Source::Replica("n2".into()),
        from: at(second),
        key: 0,
        found: vec![3],
    };
    let cases = [
        (Code::Ok, erased(done(), false)),
        (Code::ErasedDataFound, erased(done(), true)),
        (Code::NoSuccess, erased(unknown(), true)),
        (Code::Ok, with(erased(done(), false), [on_replica(69.9)])),
        (Code::ErasedDataFound, with(erased(done(), false), [on_replica(70.1)])),
        (Code::TooShort, with(set(&DISASTER, |e| e != 3), [removal(3, 75.0, done())])),
        (Code::NotReadAtEnd, with(erased(done(), false), [removal(4, 99.0, done())])),
        (
            Code::TooUncertain,
            with(erased(done(), false), [read(Source::System, 90.0, Reply::Values(vec![0]))]),
        ),
        (Code::NoSuccess, with(set(&DISASTER, |e| e > 70), [removal(3, 65.0, done())])),
        (Code::NoSuccess, with(erased(done(), false), [4, 5].map(|e| removal(e, 75.0, unknown())))),
    ];
    cases.map(|(code, run)| (code, Spec::Erasure(WITHIN).check(&run))).into()
}

fn revocations() -> Vec<(Code, Finding)> {
    // Credential 1 stays granted, and 2 is revoked at 10 s. `accepted`: the last answers, from no credential to 2.
    let access = |revocation: Outcome, accepted: &[bool]| {
        let mut run = run_of("access", &[("kill", 20.0)]);
        add(&mut run, Stage::Load, 1.0, AccessCall::Grant(1), done());
        add(&mut run, Stage::Load, 2.0, AccessCall::Grant(2), done());
        add(&mut run, Stage::Load, 10.0, AccessCall::Revoke(2), revocation);
        add(&mut run, Stage::Load, 14.9, AccessCall::Use(2), AccessCall::answer(true));
        for (key, is_accepted) in (0..).zip(accepted) {
            add(
                &mut run,
                Stage::Final,
                101.0,
                AccessCall::Use(key),
                AccessCall::answer(*is_accepted),
            );
        }
        Spec::Revocation(WITHIN).check(&run)
    };
    vec![
        (Code::Ok, access(done(), &[false, true, false])),
        (Code::AnonymousAccess, access(done(), &[true, true, false])),
        (Code::RevokedAccess, access(done(), &[false, true, true])),
        (Code::AccessLost, access(done(), &[false, false, false])),
        (Code::NoSuccess, access(unknown(), &[false, true, true])),
        (Code::NoSuccess, access(done(), &[false, true])),
    ]
}

fn scans() -> Vec<(Code, Finding)> {
    let scan = |bytes, found: &[&str], skipped: &[&str]| {
        let [found, skipped] =
            [found, skipped].map(|all| all.iter().map(|name| name.to_string()).collect());
        let run = with(
            set(&[], |_| true),
            [Observation::Scan { place: Place::Backups, bytes, found, skipped }],
        );
        Spec::NoPlaintext(NoPlaintext { places: vec![Place::Backups] }).check(&run)
    };
    vec![
        (Code::Ok, scan(50_000, &[], &[])),
        (Code::PlaintextFound, scan(50_000, &["dump.gz"], &[])),
        (Code::NotExamined, scan(0, &[], &[])),
        (Code::NotExamined, scan(9, &[], &["dump.gz: permission denied"])),
    ]
}

fn commands() -> Vec<(Code, Finding)> {
    let error = Some("`restore.sh` exited with 1\nno such file".to_string());
    let step = Observation::RestoreStep {
        fault: 0,
        name: "unpack".into(),
        from: at(71.0),
        to: at(72.0),
        error,
    };
    let run =
        with(set(&DISASTER, |_| true), [backup(20.0, None), backup(40.0, Some("disk full")), step]);
    let findings = restores::cases(&run).into_iter().map(|case| case.finding);
    [Code::BackupFailed, Code::RestoreFailed].into_iter().zip(findings).collect()
}

fn expected() -> Vec<(Code, Finding)> {
    [losses(), erasures(), revocations(), scans(), commands()].concat()
}

pub(crate) fn all() -> Vec<Finding> {
    expected().into_iter().map(|(_, finding)| finding).collect()
}

#[test]
fn each_history_has_its_verdict() {
    let mut lines = String::new();
    for (number, (code, finding)) in expected().into_iter().enumerate() {
        assert_eq!(finding.code, code, "{number}: {finding:?}");
        lines += &format!("{code}: {}\n", finding.summary);
    }
    insta::assert_snapshot!(lines, @r"
    ok: 9.49 s of data lost (10 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 1: disaster
    data-loss-too-high: 39.49 s of data lost (40 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 1: disaster
    too-uncertain: 29.49 s of data lost (30 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 1: disaster
    hole-in-data: a hole: `insert 68 into k0` is missing, but the later `insert 70 into k0` outlasted fault 1: disaster; 1 acknowledged write lost
    nothing-restored: all 70 acknowledged writes lost, of at least 69.49 s, allowed 30s, by fault 1: disaster
    too-short: all 10 acknowledged writes lost, of at least 9.49 s, allowed 30s, by fault 1: disaster
    ok: 20.49 s of data lost (21 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 1: kill
    too-uncertain: 24.49 s of data lost (25 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 2: disaster
    data-loss-too-high: 45.49 s of data lost (46 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 2: disaster
    data-not-destroyed: writes that are newer than every backup outlasted fault 1: disaster, so the restore may be untested: do other nodes or other storage keep the data?
    ok: no acknowledged write lost, allowed 30s, by fault 1: disaster
    restore-failed: no operation succeeded after the restore of fault 1: disaster; the last error: no table
    not-read-at-end: k0 was not read after fault 1: disaster
    ok: 9.49 s of data lost (10 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 1: restore-copy
    data-loss-too-high: 49.49 s of data lost (50 acknowledged writes, resolution 1.00 s), allowed 30s, by fault 1: restore-copy
    not-read-at-end: the copy of fault 1: restore-copy was never read
    lost-write: `insert 3 into k0` was acknowledged at 3.01 s, and lost without any fault
    ok: no acknowledged write lost, allowed 30s, by fault 1: disaster
    ok: none of 1 erased element was read later than 5s after its removal; only the API was asked, so storage and backups may still have them, as after a soft delete: `in: [data, backups]` searches those
    erased-data-found: 1 of 1 erased element read later than 5s: element 3 of k0, erased at 65.00 s, was read 36.00 s later, after fault 1: disaster
    no-success: no removal was acknowledged; the last error: timed out
    ok: none of 1 erased element was read later than 5s after its removal; only the API was asked, so storage and backups may still have them, as after a soft delete: `in: [data, backups]` searches those
    erased-data-found: 1 of 1 erased element read later than 5s: element 3 of k0, erased at 65.00 s, was read on n2 5.10 s later, before any fault
    too-short: no earlier removal was tested after fault 1: disaster; start it later, or shorten `within`
    not-read-at-end: k0 was not read after the time limit of its last removal
    too-uncertain: an answer has one of the drill's values in another form, or under another key; it may be an erased one
    no-success: the restore brought back no element, so it does not show that erased ones stay erased
    no-success: no removal succeeded after the last heal; the last error: timed out
    ok: refused 1 request later than 5s after 1 revocation, and 1 request without a credential; accepted all 1 granted credential at the end
    anonymous-access: the system accepted a request without a credential at 101.00 s, after fault 1: kill
    revoked-access: 1 revoked credential accepted later than 5s: the system accepted credential 2, revoked at 10.01 s, 90.99 s later, after fault 1: kill
    access-lost: 1 of 1 granted credential still refused at the end: the system refused credential 1, after fault 1: kill
    no-success: no revocation succeeded; the last error: timed out
    no-success: no revoked credential was accepted or refused after the time limit
    ok: found none of the drill's values in 50 kB of backups; this does not prove encryption: firedrill sees only common encodings, gzip and zstd, and not whether disks are encrypted
    plaintext-found: the drill's values are in clear text in backups (dump.gz)
    not-examined: there was nothing to examine in backups
    not-examined: not all backups could be examined: dump.gz: permission denied
    backup-failed: the backup at 40.00 s failed: disk full
    restore-failed: step `unpack` failed: `restore.sh` exited with 1
    ");
}

#[test]
fn loss_is_measured_from_the_oldest_missing_write() {
    let figures = &losses()[0].1.figures;
    assert_eq!((figures["data_loss_ms"].round(), figures["lost_writes"]), (9_490.0, 10.0));
}

fn last_case(record: &Record, spec: Spec, others: &[Spec]) -> Case {
    let others = others.iter().map(|check| RunCheck::from(check.clone()));
    let checks: Vec<_> = others.chain([RunCheck::from(spec)]).collect();
    crate::judge(record, &checks, Budget::default()).cases.pop().unwrap()
}

#[test]
fn other_checks_skip_only_losses_that_data_loss_judges() {
    let kept = |element| !(61..=70).contains(&element);
    for spec in [Spec::Set, Spec::LostWrites(spec::LostWrites { max: 0, wait: None })] {
        let code = |run: &Record, others| last_case(run, spec.clone(), others).finding.code;
        assert_eq!(code(&set(&DISASTER, kept), &[LOSS]), Code::Ok);
        assert_eq!(code(&set(&DISASTER, kept), &[]), Code::LostWrite);
        assert_eq!(code(&set(&[("kill", 70.5)], kept), &[LOSS]), Code::LostWrite);
        assert_eq!(code(&with(set(&[], |e| e != 3), [removal(3, 9.0, done())]), &[]), Code::Ok);
    }
}

#[test]
fn recovery_of_a_copy_counts_until_it_answers() {
    let run = with(
        set(&[("restore-copy", 70.5)], |_| true),
        [read(Source::Copy(0), 90.0, values(60, |_| true))],
    );
    let case = last_case(&run, Spec::Recovery(spec::Recovery::within(Span::secs(10))), &[]);
    assert_eq!(case.finding.code, Code::RecoveryTooSlow);
}

#[test]
fn restore_that_tests_nothing_gives_no_pass() {
    let unloaded = with(set(&DISASTER, |_| true), [Observation::NothingLoaded { fault: 0 }]);
    assert_eq!(LOSS.check(&unloaded).code, Code::DataNotDestroyed);
    let copy = |second| {
        let copied = Observation::Copied { fault: 0, archived_at: at(second) };
        let run = set(&[("restore-copy", 70.5)], |_| true);
        LOSS.check(&with(run, [copied, read(Source::Copy(0), 75.0, values(60, |_| true))])).code
    };
    assert_eq!([60.5, 20.0].map(copy), [Code::Ok, Code::DataNotDestroyed]);
    let erasure = |second| {
        let run =
            with(set(&DISASTER, |e| e != 3), [removal(3, 65.0, done()), backup(second, None)]);
        Spec::Erasure(WITHIN).check(&run).code
    };
    assert_eq!([60.0, 70.0].map(erasure), [Code::Ok, Code::TooShort]);
}

#[test]
fn recovery_lasts_until_the_last_step_of_the_restore() {
    let code = |name: &str| {
        let name = name.into();
        let from = at(71.0);
        let to = at(77.0);
        let step = Observation::RestoreStep { fault: 0, name, from, to, error: None };
        let mut run = with(set(&DISASTER, |_| true), [step]);
        run.faults[0].healed.as_mut().unwrap().effective = to;
        let rule = spec::Recovery::within(Span::secs(3));
        restores::add_times(&run, &rule, crate::judgement::judge_tests::met()).evaluation.code()
    };
    assert_eq!(["start", "load the dump"].map(code), [Code::Ok, Code::RecoveryTooSlow]);
}

#[test]
fn answer_from_a_cache_is_no_loss_before_the_fault() {
    let stale = read(Source::System, 69.5, values(67, |_| true));
    let run = with(set(&DISASTER, |element| !(61..=70).contains(&element)), [stale]);
    assert_eq!(LOSS.check(&run).code, Code::Ok);
}
