//! Findings about the drill, its faults and the service.

use super::{evidence_lines, summaries};
use crate::drill::validity;
use crate::judgement::injection;
use crate::judgement::judge_tests::{judge, passing_record};
use crate::service_levels::redundancy_tests::{
    absent, add_poll, check as redundancy, drill as members, failed_restart,
};
use crate::spec::{self, Availability, Exec, Latency, NodeDeaths, Recovery, When};
use crate::{Finding, RunCheck, Spec};
use firedrill_record::history::{
    MemberStatus, NodeEvent, NodeEventKind, Outcome, Record, Sample, SampleValue, Time,
};
use firedrill_testkit::records::{kill, ms, unknown};
use firedrill_text::quantity::{Level, Ratio, Span};

/// Returns a good drill after a change.
fn changed(change: impl FnOnce(&mut Record)) -> Record {
    let mut record = passing_record();
    change(&mut record);
    record
}

fn died(record: &mut Record) {
    let kind = NodeEventKind::Died("signal 6".into());
    record.nodes.push(NodeEvent { at: ms(4000.0), node: "n2".into(), kind });
}

/// All operations in this interval fail.
fn down(from: f64, to: f64) -> Record {
    changed(|record| {
        let is_down = |at: Time| at >= ms(from) && at < ms(to);
        let all = record.operations.iter_mut().filter(|o| is_down(o.invoked));
        all.for_each(|o| o.outcome = Outcome::Fail("no leader".into()));
    })
}

fn drill_findings() -> Vec<Finding> {
    let steady = |change: fn(&mut Record)| validity::steady(&changed(change));
    let ended = |change: fn(&mut Record)| validity::completion(&changed(change));
    let work = |change: fn(&mut Record)| validity::work(&crate::Analysis::new(&changed(change)));
    vec![
        steady(|_| {}),
        steady(|r| r.steady.as_mut().unwrap().held = false),
        steady(|r| r.steady = None),
        steady(|r| (r.steady, r.faults) = (None, vec![])),
        ended(|_| {}),
        ended(|r| r.end = None),
        ended(|r| r.end.as_mut().unwrap().aborted = Some("SIGTERM".into())),
        ended(|r| r.end.as_mut().unwrap().left_behind.push("n1".into())),
        validity::nodes(&passing_record(), false),
        validity::nodes(&changed(died), false),
        validity::nodes(&changed(died), true),
        work(|_| {}),
        work(|r| r.operations.clear()),
        work(|r| r.operations.iter_mut().for_each(|o| o.outcome = unknown())),
        work(|r| r.operations.retain(|o| o.invoked < ms(5000.0))),
        work(|r| {
            for o in &mut r.operations {
                o.process %= 10;
                o.intended = Time(o.invoked.0.saturating_sub(150_000_000));
            }
        }),
    ]
}

#[test]
fn drill_is_described() {
    insta::assert_snapshot!(summaries(&drill_findings()), @r"
    ok: 100% of the operations succeeded, 100.0 returned a second, from 0.00 s to 1.00 s
    steady-state-not-held: the steady state did not hold: 100% of the operations succeeded, 100.0 returned a second, from 0.00 s to 1.00 s
    steady-state-not-measured: the steady state was not measured: the drill ended before the first fault
    not-applicable: not measured, since the plan has no fault
    ok: ended at 11.00 s
    no-end: the record has no end: the runner died during the drill
    aborted: aborted at 11.00 s: SIGTERM
    not-restored: 1 change could not be restored
    ok: no node died unexpectedly
    node-died: node n2 died (signal 6) at 4.00 s, during fault 1: kill n1
    ok: 1 node death, which the check `node-deaths` judges
    ok: 1000 of 1000 operations succeeded
    no-operations: the clients invoked no operation
    no-success: none of 1000 operations succeeded
    not-enough-work: not enough work: after fault 1: kill n1: 0 operations succeeded, about 500 were offered
    runner-busy: the runner's machine was too busy: 989 of 990 operations began more than 100 ms late; lower `rate`, or stop other programs on it
    ");
}

fn faults() -> Vec<Finding> {
    let check = |change: fn(&mut Record)| {
        let run = changed(change);
        injection::cases(&run, &run.faults[0], &[], true)
            .into_iter()
            .map(|case| case.finding)
            .collect::<Vec<_>>()
    };
    let all = [
        check(|_| {}),
        check(|r| (r.faults[0].injected, r.faults[0].healed) = (None, None)),
        check(|r| r.faults[0].healed = None),
        check(|r| r.faults[0].injected.as_mut().unwrap().unproven = Some("still answers".into())),
        check(|r| r.faults[0].healed.as_mut().unwrap().evidence.clear()),
    ];
    all.concat()
}

#[test]
fn faults_are_described() {
    insta::assert_snapshot!(summaries(&faults()), @r#"
    ok: kill n1: injected in 0.0 ms
    ok: kill n1: healed in 0.0 ms
    fault-not-injected: kill n1: it was never injected
    fault-not-injected: kill n1: never injected, so never healed
    ok: kill n1: injected in 0.0 ms
    fault-not-healed: kill n1: it was never healed
    fault-not-proven: kill n1: not proven: still answers
    ok: kill n1: healed in 0.0 ms
    ok: kill n1: injected in 0.0 ms
    fault-not-measured: kill n1: nothing was measured
    "#);
}

fn service() -> Vec<Finding> {
    let latency = |max| Spec::Latency(Latency { max, ..Latency::default() });
    let available = Spec::Availability(Availability {
        at_least: Ratio::new(0.9),
        when: When::All,
        of: None,
        region: None,
    });
    let deaths = |max| Spec::NodeDeaths(NodeDeaths { max }).check(&changed(died));
    vec![
        latency(Some(Span::secs(1))).check(&passing_record()),
        latency(Some(Span(std::time::Duration::from_millis(1)))).check(&passing_record()),
        latency(None).check(&passing_record()),
        available.check(&passing_record()),
        available.check(&down(3000.0, 5500.0)),
        available.check(&changed(|r| r.faults = vec![kill(0, ms(3001.0), ms(3002.0))])),
        deaths(1),
        deaths(0),
    ]
}

#[test]
fn service_is_described() {
    insta::assert_snapshot!(summaries(&service()), @r#"
    ok: latency max 2.0 ms, allowed 1s
    latency-too-high: latency max 2.0 ms, allowed 1ms
    no-limit: no bound was given; give p50, p90, p99, p999 or max
    ok: availability 100% (1000 of 1000), required 90%
    availability-too-low: availability 75% (750 of 1000), required 90%
    no-witness: availability 100% (1000 of 1000), required 90%; but no operation met fault 1: raise `rate`, or let the fault last longer
    ok: 1 node death that firedrill did not cause, allowed 1
    too-many-node-deaths: 1 node death that firedrill did not cause, allowed 0
    "#);
}

fn recoveries() -> Vec<Finding> {
    let within = |seconds, record: &Record| {
        Spec::Recovery(Recovery::within(Span::secs(seconds))).check(record)
    };
    let mut late = down(9000.0, 10_000.0);
    late.faults = vec![kill(0, ms(9000.0), ms(9900.0))];
    let mut slow = down(3000.0, 3400.0);
    slow.faults[0].injected.as_mut().unwrap().issued = ms(1000.0);
    slow.operations.retain(|one| !(ms(1000.0)..ms(3000.0)).contains(&one.invoked));
    vec![
        within(5, &down(3000.0, 4000.0)),
        within(1, &down(3000.0, 4500.0)),
        within(1, &down(3000.0, 4000.0)),
        within(1, &slow),
        within(1, &down(3000.0, 10_000.0)),
        within(5, &late),
        within(5, &changed(|r| r.faults.clear())),
        within(5, &down(3000.0, 6500.0)),
    ]
}

#[test]
fn recovery_is_described() {
    insta::assert_snapshot!(summaries(&recoveries()), @r"
ok: outage 1.00 s (990 ms to 1.00 s), allowed 5s
recovery-too-slow: fault 1: kill n1: outage 1.50 s (1.49 s to 1.50 s), allowed 1s
too-uncertain: fault 1: kill n1: outage 1.00 s (990 ms to 1.00 s), allowed 1s; that is too uncertain for a verdict, because too few operations show its end: raise `rate`, or lower `timeout`
too-uncertain: fault 1: kill n1: outage 400 ms (390 ms to 2.40 s), allowed 1s; that is too uncertain for a verdict, because no operation shows what happened in 2.00 s of the injection
not-recovered: fault 1: kill n1: not back after 7.00 s, when the load ended, allowed 1s
too-short: fault 1: kill n1: not back after 1.00 s, when the load ended, allowed 5s; that is too short for a verdict
no-fault: no fault in the plan: nothing to recover from
ended-by-heal: fault 1: kill n1: still down after 2.00 s, when firedrill restarted n1; back 1.50 s later, allowed 5s; the system may never recover by itself: let that fault last longer than 5s, or use `from: heal`
");
}

fn redundancy_findings() -> Vec<Finding> {
    let full = MemberStatus::Full;
    let lost = || members(&[(4500.0, absent())], 13_500.0);
    let mut degraded = lost();
    degraded.nodes.retain(|e| e.node.as_str() != "n1" || e.at > ms(4000.0));
    let mut not_polled = lost();
    not_polled.nodes.clear();
    let mut unknown = not_polled.clone();
    add_poll(&mut unknown, 100.0, "n1", MemberStatus::Unknown("the client cannot ask".into()));
    let mut exec_client = unknown.clone();
    exec_client.header.workload.client = "exec".into();
    let mut http_client = unknown.clone();
    http_client.header.workload.client = "http".into();
    let mut unproven = lost();
    unproven.faults[0].healed.as_mut().unwrap().unproven = Some("n1: not ready".into());
    let mut again = members(&[(4500.0, absent()), (11_000.0, full.clone())], 30_000.0);
    again.faults.push(kill(1, ms(9000.0), ms(10_000.0)));
    let mut overlapping = lost();
    overlapping.faults.push(kill(1, ms(6000.0), ms(7000.0)));
    overlapping.faults[1].healed = None;
    vec![
        redundancy(&members(&[(4500.0, absent()), (9500.0, full.clone())], 12_000.0)),
        redundancy(&members(&[(4500.0, absent()), (13_700.0, full)], 14_000.0)),
        redundancy(&lost()),
        redundancy(&degraded),
        redundancy(&not_polled),
        redundancy(&unknown),
        redundancy(&overlapping),
        redundancy(&members(&[(4500.0, absent())], 10_000.0)),
        redundancy(&failed_restart()),
        redundancy(&exec_client),
        redundancy(&http_client),
        redundancy(&unproven),
        redundancy(&again),
    ]
}

#[test]
fn redundancy_is_described() {
    insta::assert_snapshot!(summaries(&redundancy_findings()), @r#"
    ok: all members caught up 1.50 s (900 ms to 2.10 s) after the heal, allowed 5s
    redundancy-too-slow: fault 1: kill n1: all members caught up 5.70 s (5.10 s to 6.30 s) after the heal, allowed 5s; the last was n1, absent: no connection: Connection refused
    member-not-restored: fault 1: kill n1: n1 is not back 5.50 s after the heal, allowed 5s: absent (no connection: Connection refused), not full since 4.50 s
    already-degraded: fault 1: kill n1: n1 is not back 5.50 s after the heal, allowed 5s: absent (no connection: Connection refused), not full since 4.50 s; not full before the first fault either
    members-not-polled: the states of the members were not recorded: the drill had no check `redundancy`, or ended before the load
    member-state-unknown: fault 1: kill n1: the state of n3 is unknown: it was not polled; use a client that can poll members (docs/checks.md#redundancy)
    faults-overlap: fault 1: kill n1: another fault was active until the end
    too-short: fault 1: kill n1: no figure, with only 2.00 s until the last poll of the members
    member-not-restored: fault 1: kill n1: n1 is not back 5.50 s after the heal, allowed 5s: absent (no connection: Connection refused), not full since 4.50 s, its process died at 8.40 s: exit code 1
    member-state-unknown: fault 1: kill n1: the state of n3 is unknown: it was not polled; let your client answer the question `standings` (docs/exec-client.md)
    member-state-unknown: fault 1: kill n1: the state of n3 is unknown: it was not polled; this client cannot poll members, so name their `group` (docs/groups.md#check-a-group)
    fault-not-proven: fault 1: kill n1: n1 is not back 5.50 s after the heal, allowed 5s: absent (no connection: Connection refused), not full since 4.50 s; the heal is not proven: the fault may still affect it
    ok: all members caught up 1.00 s (400 ms to 1.60 s) after the heal, allowed 5s
    "#);
}

#[test]
fn evidence_of_redundancy() {
    insta::assert_snapshot!(evidence_lines(&redundancy_findings()), @r#"
    fault 1: kill n1: all members caught up 1.50 s (900 ms to 2.10 s) after the heal, allowed 5s; the last was n1, absent: no connection: Connection refused
    0.10 s  n1: full
    4.50 s  n1: absent: no connection: Connection refused
    13.70 s  n1: full
    14.00 s  n1: last poll: unchanged
    0.10 s  n1: full
    4.50 s  n1: absent: no connection: Connection refused
    13.50 s  n1: last poll: unchanged
    4.50 s  n1: absent: no connection: Connection refused
    13.50 s  n1: last poll: unchanged
    fault 2: kill n1: it was not healed
    0.10 s  n1: full
    4.50 s  n1: absent: no connection: Connection refused
    8.10 s  n1: its process is started
    8.40 s  n1: its process died: exit code 1
    13.50 s  n1: last poll: unchanged
    0.10 s  n1: full
    4.50 s  n1: absent: no connection: Connection refused
    13.50 s  n1: last poll: unchanged
    fault 1: kill n1: all members caught up at most 3.00 s after the heal
    fault 2: kill n1: all members caught up 1.00 s (400 ms to 1.60 s) after the heal, allowed 5s; the last was n1, absent: no connection: Connection refused
    "#);
}

fn probe_findings() -> Vec<Finding> {
    let spec = || spec::Probe {
        name: "errors".into(),
        at_most: Some(Level::Fraction(0.01)),
        ..spec::Probe::default()
    };
    let within = |seconds| spec::Probe { within: Some(Span::secs(seconds)), ..spec() };
    let check = |spec: spec::Probe, value: fn(f64) -> SampleValue| {
        let record = changed(|record| {
            for at in (0..100).map(|n| f64::from(n) * 100.0) {
                let probe = "errors".into();
                let value = value(at);
                let sample = Sample { probe, at: ms(at), returned: ms(at + 5.0), value };
                record.samples.push(sample);
            }
        });
        Spec::Probe(spec).check(&record)
    };
    let dip = |at| SampleValue::Number(if (3200.0..4500.0).contains(&at) { 0.2 } else { 0.0 });
    vec![
        check(spec(), |_| SampleValue::Number(0.002)),
        check(spec(), dip),
        check(spec(), |_| SampleValue::Unknown("no data".into())),
        check(within(3), dip),
        check(within(1), dip),
    ]
}

#[test]
fn probes_are_described() {
    insta::assert_snapshot!(summaries(&probe_findings()), @r#"
    ok: errors: 0.2% in 100 samples, resolution 95 ms; required at most 1%
    probe-failed: errors: 20% at 3.20 s, during fault 1: kill n1, resolution 95 ms; required at most 1%
    probe-without-data: errors: 100 of 100 samples have no result, the first at 0.00 s: no data; required at most 1%
    ok: errors: back after 1.50 s (1.40 s to 1.61 s); required at most 1% within 3s of the injection
    probe-too-slow: fault 1: kill n1: errors back after 1.50 s (1.40 s to 1.61 s); the last bad sample was 20% at 4.40 s; required at most 1% within 1s of the injection
    "#);
}

fn alert_findings() -> Vec<Finding> {
    let spec = |resolves| spec::Alert {
        name: "Down".into(),
        prometheus: Some("http://p".into()),
        fires: Some(Span::secs(1)),
        resolves: Some(Span::secs(resolves)),
        no_other_alerts: true,
        ..spec::Alert::default()
    };
    let check = |resolves, from: f64, to: f64, others: SampleValue| {
        let spec = spec(resolves);
        let record = changed(|record| {
            let [alert_name, other, _] = spec.samples();
            for at in (0..100).map(|n| f64::from(n) * 100.0) {
                let firing = SampleValue::Number(f64::from(u8::from(at >= from && at < to)));
                let others = if at > 4000.0 { others.clone() } else { SampleValue::Holds };
                for (probe, value) in [(alert_name.clone(), firing), (other.clone(), others)] {
                    let sample = Sample { probe, at: ms(at), returned: ms(at + 5.0), value };
                    record.samples.push(sample);
                }
            }
        });
        let until = if to == 4000.0 { crate::AlertUntil::Heal } else { crate::AlertUntil::Any };
        let analysis = crate::Analysis::new(&record);
        crate::monitoring::alert::Alert(spec::Alert { until, ..spec })
            .measure(&analysis)
            .into_finding()
    };
    let none = SampleValue::Holds;
    let silent = spec(9);
    vec![
        check(9, 3500.0, 6000.0, none.clone()),
        check(9, 3500.0, 4500.0, none.clone()),
        check(9, 3500.0, 4000.0, none.clone()),
        check(1, 3500.0, 8000.0, none.clone()),
        check(1, 0.0, 0.0, none.clone()),
        check(1, 2000.0, 6000.0, none),
        check(9, 3500.0, 6000.0, SampleValue::Fails("DiskFull".into())),
        Spec::Alert(silent).check(&passing_record()),
    ]
}

#[test]
fn alerts_are_described() {
    insta::assert_snapshot!(summaries(&alert_findings()), @r#"
    ok: Down fired 505 ms (400 ms to 610 ms) after the injection, allowed 1s; was resolved 1.00 s (900 ms to 1.11 s) after the heal, allowed 9s
    ok: Down fired 505 ms (400 ms to 610 ms) after the injection, allowed 1s; was not firing at the heal
    alert-cleared-early: Down fired 505 ms (400 ms to 610 ms) after the injection, allowed 1s; was not firing at the heal; but it gave the all-clear 995 ms before the heal of fault 1: kill n1
    alert-too-slow: fault 1: kill n1: Down was resolved 3.00 s (2.90 s to 3.11 s) after the heal, allowed 1s
    alert-missing: fault 1: kill n1: Down did not fire within 2.00 s of the injection, allowed 1s
    alert-already-firing: fault 1: kill n1: Down was already firing before the fault
    other-alert: DiskFull fired at 4.10 s, during fault 1: kill n1; allowed only Down
    alert-unknown: fault 1: kill n1: Down has an unknown state: no sample
    "#);
}

fn skipped_findings() -> Vec<Finding> {
    let refusal = Some("its program is of unknown origin".to_string());
    let checks = [RunCheck { refusal, ..Spec::Linearizable.into() }];
    let refused = crate::judge(&passing_record(), &checks, crate::Budget::default());
    let misfit = judge(&passing_record(), &[(Spec::Bank, None)]);
    let exec = |command: &[&str], timeout| {
        let command = command.iter().map(ToString::to_string).collect();
        Spec::Exec(Exec { command, timeout, name: None }).check(&passing_record())
    };
    let programs = vec![
        exec(&[], Span::secs(50)),
        exec(&["/nonexistent/program"], Span::secs(50)),
        exec(&["sleep", "50"], Span::millis(50)),
        exec(&["sh", "-c", "exit 3"], Span::secs(50)),
        exec(&["echo", "{}"], Span::secs(50)),
    ];
    let last = [refused, misfit].map(|judgement| judgement.cases.last().unwrap().finding.clone());
    [last.to_vec(), programs].concat()
}

#[test]
fn checks_that_did_not_run_are_described() {
    insta::assert_snapshot!(summaries(&skipped_findings()), @r#"
    check-refused: its program is of unknown origin
    model-unsupported: check `bank` cannot judge a workload of model `register`; it judges bank
    check-program-failed: the check has no command
    check-program-failed: check program `/nonexistent/program`: cannot be started: No such file or directory (os error 2)
    check-program-failed: check program `sleep`: no answer within 50ms, killed
    check-program-failed: check program `sh`: ended with exit status: 3
    check-program-failed: check program `echo`: its answer is not a verdict: missing field `verdict` at line 1 column 2
    "#);
}

pub fn all() -> Vec<Finding> {
    [
        drill_findings(),
        faults(),
        service(),
        recoveries(),
        redundancy_findings(),
        probe_findings(),
        alert_findings(),
        skipped_findings(),
    ]
    .concat()
}
