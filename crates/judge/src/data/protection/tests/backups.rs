//! Tests of the contents of backups, and of the losses of restores.

use super::*;
use crate::Code;

#[test]
fn erased_elements_must_be_gone_from_a_place_in_which_others_are_visible() {
    let code = |second, removed: &[i64], others| {
        let removed = removed.iter().map(|element| (0, *element, "dump".into())).collect();
        let search = Observation::Remains {
            place: Place::Backups,
            from: at(second),
            removed,
            others,
            skipped: vec![],
        };
        let run = with(set(&[], |element| element != 3), [removal(3, 50.0, done()), search]);
        Spec::Erasure(Deadline { places: vec![Place::Backups], ..WITHIN }).check(&run).code
    };
    assert_eq!([code(60.0, &[], 58), code(60.0, &[3], 58)], [Code::Ok, Code::ErasedDataFound]);
    assert_eq!([code(54.0, &[3], 52), code(60.0, &[], 30)], [Code::TooShort, Code::NotExamined]);
}

#[test]
fn restore_may_lose_only_the_grants_after_its_backup() {
    let check = |refused: &[u32]| {
        let mut run = with(run_of("access", &DISASTER), [backup(60.0, None)]);
        for (key, second) in [(1, 1.0), (2, 2.0), (3, 3.0), (4, 65.0), (5, 80.0)] {
            add(&mut run, Stage::Load, second, AccessCall::Grant(key), done());
        }
        add(&mut run, Stage::Load, 62.0, AccessCall::Revoke(2), done());
        for key in 0..=5 {
            let answer = AccessCall::answer(![0, 2].contains(&key) && !refused.contains(&key));
            add(&mut run, Stage::Final, 101.0, AccessCall::Use(key), answer);
        }
        let finding = Spec::Revocation(WITHIN).check(&run);
        (finding.code, finding.figures["granted_credentials_after_backup"])
    };
    assert_eq!(check(&[4]), (Code::Ok, 1.0));
    assert_eq!([check(&[3, 4]), check(&[5])], [(Code::AccessLost, 1.0), (Code::AccessLost, 0.0)]);
}

#[test]
fn read_during_a_restore_is_left_out_of_set() {
    let verdict = |second| {
        let step = |name: &str, from, to| Observation::RestoreStep {
            fault: 0,
            name: name.into(),
            from: at(from),
            to: at(to),
            error: None,
        };
        let mut run = with(
            set(&DISASTER, |_| true),
            [step("start", 70.52, 70.55), step("load", 70.55, 70.7)],
        );
        add(
            &mut run,
            Stage::Load,
            second,
            Call::Elements { key: 0 },
            Outcome::Ok(values(9, |_| true)),
        );
        let check = RunCheck::from(Spec::Set);
        let cases = crate::judge(&run, &[check], Budget::default()).cases;
        cases.into_iter().find(|case| case.name == "set").unwrap().finding.code
    };
    assert_eq!([70.6, 71.5].map(verdict), [Code::Ok, Code::StaleRead]);
}

#[test]
fn backup_that_never_changes_bounds_no_loss() {
    let code = |last_kept: i64| {
        let run = set(&DISASTER, |element| element <= last_kept || element > 70);
        let growing = [(60.5, 100), (63.5, 200), (66.5, 300), (69.5, 400)].map(|(second, size)| {
            let files = vec![("backup.log".into(), size)];
            Observation::Backup { from: at(second), to: at(second + 0.1), error: None, files }
        });
        let spec = DataLoss { at_most: Span::secs(30), backup_interval: Some(Span::secs(3)) };
        Spec::DataLoss(spec).check(&with(run, growing)).code
    };
    assert_eq!([69, 60].map(code), [Code::Ok, Code::TooUncertain]);
}
