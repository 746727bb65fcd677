//! Tests of the page of a run. `tests/cli/pages.rs` opens pages in a browser.

use super::*;
use crate::fixtures;
use firedrill_record::history::{Operation, Outcome, Sample, SampleValue, Time};

fn render_run(report: &RunReport, run: &Run, logs: &[LogExcerpt]) -> String {
    page(Page { report, run: Some(run), thresholds: &[], logs, warnings: &[] }).unwrap()
}

#[test]
fn texts_of_users_and_servers_stay_text() {
    let text = "</script></pre><img src=x onerror=\"alert('x')\">{{ 7*7 }}\u{1b}[31m";
    firedrill_core::secret::remember("p<a>ss&word-1");
    let mut record = fixtures::record();
    record.operations[2].outcome = Outcome::Fail(text.into());
    record.faults[0].what = text.into();
    let (at, value) = (Time(3_000_000_000), SampleValue::Fails(text.into()));
    record.samples.push(Sample { probe: text.into(), at, returned: at, value });
    let mut report = RunReport { description: text.into(), ..fixtures::failed() };
    report.cases.iter_mut().for_each(|case| case.summary = text.into());
    let lines = vec![text.into(), "login with p<a>ss&word-1".into()];
    let page =
        render_run(&report, &record.into(), &[LogExcerpt { fault: 0, node: text.into(), lines }]);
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
        let (at, outcome) =
            (Time(2_000_000_000 + id * 90_000_000), Outcome::Fail(format!("error {id}").into()));
        Operation { id, intended: at, invoked: at, outcome, ..first.clone() }
    };
    record.operations = (0..20_000).map(operation).collect();
    let mut report = fixtures::failed();
    report.faults[0].injected.as_mut().unwrap().proof = vec!["x".repeat(500); 300];
    report.faults = vec![report.faults[0].clone(); 60];
    let page = render_run(&report, &record.into(), &[]);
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
    The system failed the check “recovery”: service came back, but later than the limit.
    There is no verdict: etcd: no such program.
    ");
}
