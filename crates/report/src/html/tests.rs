//! Tests of the page of a run. `tests/cli/pages.rs` opens pages in a browser.

use super::*;
use crate::logs::{Line, Search};
use crate::{CaseReport, Headline, Limit, Status, fixtures};
use firedrill_core::exchange::Exchange;
use firedrill_record::history::{
    LoadSpan, Operation, Outcome, Record, Sample, SampleValue, Stage, Time,
};

fn render_run(report: &RunReport, record: &Record, diagnosis: Option<&Diagnosis>) -> String {
    page(Page { report, run: Some(record), thresholds: &[], diagnosis, warnings: &[] }).unwrap()
}

#[test]
fn texts_of_users_and_servers_stay_text() {
    let text = "</script></pre><img src=x onerror=\"alert('x')\">{{ 7*7 }}\u{1b}[31m";
    firedrill_core::secret::remember("p<a>ss&word-1");
    let mut record = fixtures::record();
    record.operations[2].outcome = Outcome::Fail(text.into());
    record.faults[0].what = text.into();
    let at = Time(3_000_000_000);
    let value = SampleValue::Fails(text.into());
    record.samples.push(Sample { probe: text.into(), at, returned: at, value });
    let mut report = RunReport { description: text.into(), ..fixtures::failed() };
    report.cases.iter_mut().for_each(|case| case.summary = text.into());
    let run = record;
    let mut found = Diagnosis::default();
    let lines = [text, "login with p<a>ss&word-1"]
        .map(|text| Line { at: Time(11_000_000_000), text: text.as_bytes() });
    found.logs.add(text, &lines, &Search::new(&run, vec![]));
    let [value, request, answer, trace] = [text; 4].map(String::from);
    found.exchanges = [(2, Exchange { value, request, answer, trace })].into();
    found.trace_url = Some("https://t/{trace}".into());
    let page = render_run(&report, &run, Some(&found));
    for forbidden in ["<img src=x", "onerror=\"", "\u{1b}", "word-1"] {
        assert!(!page.contains(forbidden), "{forbidden}");
    }
    assert_eq!(page.matches("</script>").count(), 1);
    assert!(page.contains("login with &lt;redacted&gt;") && page.contains("{{ 7*7 }}"));
}

#[test]
fn large_run_fits_the_limit() {
    let mut record = fixtures::record();
    let first = record.operations[2].clone();
    let operation = |id: u64| {
        let at = Time(2_000_000_000 + id * 90_000_000);
        let outcome = Outcome::Fail(format!("error {id}").into());
        Operation { id, intended: at, invoked: at, outcome, ..first.clone() }
    };
    record.operations = (0..20_000).map(operation).collect();
    let mut report = fixtures::failed();
    report.faults[0].injected.as_mut().unwrap().proof = vec!["x".repeat(500); 300];
    report.faults = vec![report.faults[0].clone(); 60];
    let page = render_run(&report, &record, None);
    assert!(page.len() <= SIZE_MAX && page.contains("and 180 more"), "{}", page.len());
    assert!(page.contains("other errors <b>19,996</b>"));
}

#[test]
fn verdict_is_one_sentence() {
    let aborted = RunReport::aborted("s", "s.yaml", "etcd: no such program");
    let sentences =
        [fixtures::passed(), fixtures::failed(), aborted].map(|report| sentence(&report));
    insta::assert_snapshot!(sentences.join("\n"), @r"
    The system met 1 requirement under 1 fault.
    The system failed the check “recovery”. The service comes back, but users wait longer than allowed.
    There is no verdict: etcd: no such program.
    ");
}

/// 50 operations/s from 2.1 s to 12.5 s. Those from 6 s to 9 s are answered at 9 s.
fn frozen_run() -> Record {
    let mut record = fixtures::record();
    let first = record.operations.iter().find(|o| o.outcome.is_ok()).unwrap().clone();
    let operation = |id: u64| {
        let ms = 2_100 + id * 20;
        let returned = if (6_000..9_000).contains(&ms) { 9_001 } else { ms + 1 };
        let at = Time(ms * 1_000_000);
        let returned = Some(Time(returned * 1_000_000));
        Operation { id, intended: at, invoked: at, returned, stage: Stage::Load, ..first.clone() }
    };
    record.operations = (0..=520).map(operation).collect();
    record.header.workload.rate = "50/s".parse().unwrap();
    record.load = Some(LoadSpan { began: Time(2_100_000_000), ended: Some(Time(12_500_000_000)) });
    record.faults = vec![];
    record.dropped = vec![];
    record.steady = None;
    record
}

#[test]
fn chart_shows_a_known_outage_and_no_other_drop() {
    let report = fixtures::passed();
    let run = frozen_run();
    let page =
        Page { report: &report, run: Some(&run), thresholds: &[], diagnosis: None, warnings: &[] };
    let timeline = json!(timeline::timeline(page, &run, 9, false));
    let number = |value: &serde_json::Value| value.as_f64().unwrap();
    let [from, step, intervals] =
        ["from", "step", "intervals"].map(|n| number(&timeline["axis"][n]));
    let values = timeline["rows"][0]["series"][0]["values"].as_str().unwrap();
    let values: Vec<Option<f64>> = serde_json::from_str(values).unwrap();
    for (interval, value) in values.iter().enumerate() {
        let expected = match from + interval as f64 * step {
            6.0..9.0 => Some(0.0),
            9.0..9.5 => Some(350.0),
            // It also has the operation at its end.
            12.0.. => Some(52.0),
            _ => Some(50.0),
        };
        assert_eq!(value.map(f64::round), expected, "interval {interval} of {values:?}");
    }
    let [outage] = &timeline["outages"].as_array().unwrap()[..] else { panic!("{timeline}") };
    let ends = [0, 1].map(|end| from + number(&outage[end]) / 100.0 * step * intervals);
    assert!((ends[0] - 6.0).abs() < 0.05 && (ends[1] - 9.0).abs() < 0.05, "{ends:?}");
}

#[test]
fn first_tile_is_the_failed_check() {
    let limit = Limit {
        measured: None,
        status: Status::Fail,
        text: "limit 30s".into(),
        case: Some("recovery".into()),
    };
    let headline = |label: &str, limits| Headline {
        label: label.into(),
        value: "1".into(),
        note: String::new(),
        served_percent: None,
        limits,
    };
    let headlines = vec![headline("Data loss", vec![]), headline("Outage", vec![limit])];
    let mut report = RunReport { headlines, ..fixtures::failed() };
    let labels =
        |report: &RunReport| tiles::tiles(report).into_iter().map(|t| t.label).collect::<Vec<_>>();
    assert_eq!(labels(&report), ["Recovery time", "Data loss"]);
    report.cases.insert(0, CaseReport::new("linearizable", Status::Fail, "stale"));
    assert_eq!(labels(&report), ["linearizable", "Data loss", "Recovery time"]);
}

#[test]
fn first_screen_says_when_the_service_was_bad() {
    let mut run = frozen_run();
    run.dropped = vec![Time(7_000_000_000), Time(8_500_000_000)];
    let finding = firedrill_judge::Finding::new(firedrill_judge::Code::AvailabilityTooLow, "bad");
    let name = "service".into();
    let kind = firedrill_judge::CaseKind::Check;
    let case = firedrill_judge::Case { name, kind, line: None, finding, seconds: 0.0 };
    let report =
        RunReport::judged(&run, &[], &[], None, |_| firedrill_judge::Judgement::of(vec![case]));
    let page =
        Page { report: &report, run: Some(&run), thresholds: &[], diagnosis: None, warnings: &[] };
    // The load begins at 2.1 s.
    let when = summary::summary(page, 9)["cases"][0]["when"].to_string();
    assert!(when == r#"[["errors","from 4.9 s to 6.4 s"]]"#, "{when}");
}

#[test]
fn first_tile_of_late_messages_has_their_number() {
    let case = CaseReport {
        code: firedrill_judge::Code::LateMessage,
        ..CaseReport::new("delivery", Status::Fail, "12 messages later than 1s at 3 users; in all")
    };
    let limit = Limit {
        measured: None,
        status: Status::Fail,
        text: "limit 0".into(),
        case: Some("delivery".into()),
    };
    let loss = Headline {
        label: "Data loss".into(),
        value: "0 messages".into(),
        note: String::new(),
        served_percent: None,
        limits: vec![limit],
    };
    let report = RunReport { headlines: vec![loss], cases: vec![case], ..fixtures::failed() };
    let [first, loss] = &tiles::tiles(&report)[..] else { panic!() };
    assert_eq!(first.value, "12 messages later than 1s");
    assert_ne!(loss.limits[0].status, Status::Fail);
}

#[test]
fn timeline_shows_a_slow_injection_and_a_failed_step_at_their_times() {
    use firedrill_record::history::runbook::{Phase, StepRecord, StepState};
    let second = |second: u64| Time(second * 1_000_000_000);
    let mut record = fixtures::record();
    record.faults[0].injected.as_mut().unwrap().effective = second(17);
    let mut step = StepRecord::new(0, Phase::Failback, 1, "rejoin".into());
    step.state = StepState::Failed("exit code 1".into());
    step.from = Some(second(26));
    step.to = Some(second(28));
    record.runbooks.steps.push(step);
    let finding = firedrill_judge::Finding::new(firedrill_judge::Code::RunbookFailed, "failed")
        .during(record.faults.first());
    let kind = firedrill_judge::CaseKind::Drill;
    let case =
        firedrill_judge::Case { name: "step".into(), kind, line: None, finding, seconds: 0.0 };
    let report =
        RunReport::judged(&record, &[], &[], None, |_| firedrill_judge::Judgement::of(vec![case]));
    assert_eq!(summary::time_of(&report.cases[0], &report, &record), Some((26.0, 28.0)));
    let page = render_run(&report, &record, None);
    assert!(page.contains("injection under way: 8 s to 15 s"), "{page}");
}
