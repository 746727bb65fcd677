//! JUnit XML for Jenkins and GitLab: one suite per run, one test case per result. There is no official schema. This
//! follows the conventions collected at <https://github.com/testmoapp/junitxml>; `tests/fixtures/junit.xsd` defines
//! the subset that firedrill guarantees.
//!
//! Invariants: (classname, name) is unique in a file, because GitLab drops duplicates. Neither contains a seed or a
//! time, because both tools match a test case with earlier runs by these names.
//!
//! The dependency `junit-report` is quick-junit, because the original has neither properties nor custom attributes.

use std::time::Duration;

use junit_report::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::plain::one_line;
use super::run::{CaseReport, RunReport, Status};
use super::{ReportError, explain, plain, suite_names, text, unique};
use firedrill_judge::Code;

/// Renders all runs as one file, in order.
pub fn render(runs: &[RunReport]) -> Result<String, ReportError> {
    let mut report = Report::new("firedrill");
    report.set_time(runs.iter().map(|run| duration(run.seconds)).sum());
    let numbered = |name: &str, n| format!("{name} #{n}");
    // Names must stay unique after line breaks and dots are replaced.
    let names: Vec<String> = suite_names(runs).iter().map(|name| label(name)).collect();
    let names = unique(&names, numbered);
    let classes: Vec<String> = names.iter().map(|name| classname(name)).collect();
    let classes = unique(&classes, numbered);
    for ((run, name), class) in runs.iter().zip(&names).zip(&classes) {
        report.add_test_suite(suite(run, name, class));
    }
    Ok(report.to_string()?)
}

fn suite(run: &RunReport, name: &str, class: &str) -> TestSuite {
    let mut suite = TestSuite::new(name);
    suite.set_time(duration(run.seconds));
    // Set as an extra attribute, because the typed setter requires another crate's time type. Omitted if invalid.
    let started_at =
        run.began.as_deref().and_then(|started_at| started_at.parse::<jiff::Timestamp>().ok());
    if let Some(started_at) = started_at {
        suite.extra.insert("timestamp".into(), started_at.to_string().into());
    }
    suite.extra.insert("file".into(), label(&run.file).into());
    for (name, value) in properties(run) {
        suite.add_property((name.as_str(), one_line(&value).as_str()));
    }
    let names: Vec<String> = run.cases.iter().map(|case| label(&case.name)).collect();
    for (case, name) in run.cases.iter().zip(unique(&names, |name, n| format!("{name} ({n})"))) {
        suite.add_test_case(test_case(run, case, class, &name));
    }
    // GitLab shows only test cases.
    for entry in &run.not_tested {
        let mut status = TestCaseStatus::skipped();
        status.set_message(label(&entry.summary)).set_description(plain(&entry.describe()));
        let mut case = TestCase::new(format!("not tested: {}", label(&entry.code)), status);
        case.set_classname(class).set_time(duration(0.0));
        suite.add_test_case(case);
    }
    // Jenkins does not show the properties.
    let not_tested = run.not_tested.iter().map(|entry| {
        let hint = explain::find(&entry.code).map(|entry| entry.hint("  ").join("\n") + "\n");
        format!("not tested: {}\n{}", entry.describe(), hint.unwrap_or_default())
    });
    let mut output: String = not_tested.collect();
    for text in crate::sentences::describe_dead_nodes(run).iter().chain(&run.not_back) {
        output += &format!("not back: {text}\n");
    }
    for line in &run.last_log_lines {
        output += &format!("at the end of the logs: {line}\n");
    }
    suite.set_system_out(plain(&(output + &text::timeline(run))));
    suite
}

/// A single non-empty line. The tools show names in tables, and drop test cases without a name.
fn label(text: &str) -> String {
    let line = one_line(text);
    if line.is_empty() { "(unnamed)".into() } else { line }
}

/// Jenkins treats everything before the last dot as the package, so dots in the name are replaced.
fn classname(suite: &str) -> String {
    format!("drills.{}", suite.replace('.', "_"))
}

fn test_case(run: &RunReport, case: &CaseReport, classname: &str, name: &str) -> TestCase {
    let known = run.known_failure.as_ref().filter(|_| run.is_known_case(case));
    let mut status = match case.status {
        _ if known.is_some() => TestCaseStatus::skipped(),
        Status::Pass => TestCaseStatus::success(),
        Status::Fail => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Status::Inconclusive => TestCaseStatus::non_success(NonSuccessKind::Error),
        Status::Skipped => TestCaseStatus::skipped(),
    };
    let details = plain(&details(run, case));
    if let Some(mark) = known {
        status.set_message(label(&format!("known failure: {}", mark.describe())));
        status.set_type(Status::Skipped.name());
    } else {
        status.set_message(label(&case.summary));
        status.set_type(case.status.name());
    }
    status.set_description(details.as_str());
    let mut output = vec![];
    if case.status == Status::Pass {
        output.push(details);
    }
    let failed = matches!(case.status, Status::Fail | Status::Inconclusive);
    if failed && let Some(path) = &run.attachment {
        output.push(format!("[[ATTACHMENT|{}]]", one_line(path)));
    }
    let mut test_case = TestCase::new(name, status);
    test_case.set_classname(classname).set_time(duration(case.seconds));
    test_case.extra.insert("file".into(), label(&run.file).into());
    if let Some(line) = case.line {
        test_case.extra.insert("line".into(), line.to_string().into());
    }
    if !output.is_empty() {
        test_case.set_system_out(output.join("\n"));
    }
    test_case
}

fn details(run: &RunReport, case: &CaseReport) -> String {
    let mut lines = vec![case.summary.clone()];
    lines.extend(case.blame.iter().flat_map(|blame| blame.sentences()));
    lines.extend(case.evidence.iter().chain(&case.facts).cloned());
    if case.status == Status::Fail {
        lines.extend(run.log_lines.iter().map(|line| format!("new in the logs: {line}")));
    }
    if case.status > Status::Pass
        && case.code != Code::Other
        && let Some(entry) = explain::find(case.code.name())
    {
        lines.extend(entry.hint(""));
    }
    lines.join("\n")
}

fn properties(run: &RunReport) -> Vec<(String, String)> {
    let mut all = vec![("verdict".to_string(), run.verdict.name().to_string())];
    let mut add = |name: &str, value: Option<String>| {
        all.extend(value.map(|value| (name.to_string(), value)));
    };
    add("seed", run.seed.map(|seed| seed.to_string()));
    add("target", run.target.clone());
    add("environment", run.environment.clone());
    add("known_failure", run.known_failure_note());
    add("got_worse", run.trend_note());
    add("version", Some(run.version.clone()));
    add("commit", run.origin.as_ref().map(|o| o.commit.clone()).filter(|text| !text.is_empty()));
    add("plan_digest", run.plan_digest.clone());
    add("run", run.run.clone());
    add("folder", run.folder.clone());
    add("client", run.workload.as_ref().map(|w| w.client.clone()));
    add("model", run.workload.as_ref().map(|w| w.model.clone()));
    for note in &run.notes {
        add("note", Some(note.clone()));
    }
    for entry in &run.not_tested {
        add(&format!("not_tested.{}", label(&entry.code)), Some(entry.summary.clone()));
    }
    add("nodes", Some(run.nodes.len()).filter(|n| *n > 0).map(|n| n.to_string()));
    add("aborted", run.aborted.clone());
    for left in &run.left_behind {
        add("left_behind", Some(left.clone()));
    }
    for undelivered in &run.undelivered {
        add("undelivered", Some(undelivered.clone()));
    }
    if let Some(operations) = &run.operations {
        add("operations.invoked", Some(operations.invoked.to_string()));
        add("operations.ok", Some(operations.ok.to_string()));
        add("operations.dropped", Some(operations.dropped.to_string()));
        add("operations.availability", operations.availability().map(|a| format!("{a:.6}")));
        add("operations.p50_ms", operations.latency_ms.map(|l| format!("{:.3}", l.p50)));
        add("operations.p99_ms", operations.latency_ms.map(|l| format!("{:.3}", l.p99)));
        for kind in &operations.kinds {
            add(&format!("operations.{}.invoked", kind.name), Some(kind.invoked.to_string()));
            add(&format!("operations.{}.ok", kind.name), Some(kind.ok.to_string()));
        }
    }
    for (name, value) in &run.labels {
        add(&format!("label.{}", label(name)), Some(value.clone()));
    }
    for (name, value) in &run.figures {
        add(&label(name), Some(value.to_string()));
    }
    all
}

/// Converts seconds. Invalid values (negative, NaN, too large) become zero.
fn duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    fn parsed(runs: &[RunReport]) -> Report {
        Report::deserialize_from_str(&render(runs).unwrap()).unwrap()
    }

    fn case_named<'a>(report: &'a Report, name: &str) -> &'a TestCase {
        let mut cases = report.test_suites.iter().flat_map(|s| &s.test_cases);
        cases.find(|c| c.name.as_str() == name).unwrap_or_else(|| panic!("no case {name}"))
    }

    #[test]
    fn failed_check_is_a_failure_with_evidence() {
        let report = parsed(&[fixtures::failed()]);
        let case = case_named(&report, "recovery");
        let TestCaseStatus::NonSuccess { kind, message, description, .. } = &case.status else {
            panic!("not a failure: {:?}", case.status)
        };
        assert_eq!(*kind, NonSuccessKind::Failure);
        assert_eq!(message.as_deref(), Some("outage 41.2 s, allowed 30 s"));
        let text = description.as_deref().unwrap();
        assert!(text.starts_with("outage 41.2 s, allowed 30 s\n"), "{text}");
        assert!(text.contains("no write was acknowledged from 10.012 s to 51.2 s"), "{text}");
        assert_eq!(case.classname.as_deref(), Some("drills.leader-datacenter-loss"));
        assert_eq!(case.extra["file"].as_str(), "scenarios/leader-datacenter-loss.yaml");
        assert_eq!(case.extra["line"].as_str(), "31");
        let output = case.system_out.as_deref().unwrap();
        assert_eq!(output, "[[ATTACHMENT|reports/r1/history.jsonl.zst]]");
    }

    #[test]
    fn inconclusive_is_an_error_and_unsupported_is_skipped() {
        let report = parsed(&[fixtures::failed()]);
        let inconclusive = &case_named(&report, "latency").status;
        let error = NonSuccessKind::Error;
        assert!(matches!(inconclusive, TestCaseStatus::NonSuccess { kind, .. } if *kind == error));
        let skipped_case = &case_named(&report, "fault 3 clock-skew").status;
        assert!(matches!(skipped_case, TestCaseStatus::Skipped { .. }));
        let suite = &report.test_suites[0];
        assert_eq!((suite.failures, suite.errors, suite.skipped, suite.tests), (1, 1, 1, 7));
    }

    #[test]
    fn properties_describe_the_run() {
        let report = parsed(&[fixtures::failed()]);
        let properties = &report.test_suites[0].properties;
        let value = |name: &str| {
            let found = properties.iter().find(|p| p.name.as_str() == name);
            found.map(|p| p.value.as_str().to_string())
        };
        assert_eq!(value("seed").as_deref(), Some("42"));
        assert_eq!(value("target").as_deref(), Some("local"));
        assert_eq!(value("plan_digest").as_deref(), Some("0123456789abcdef"));
        assert_eq!(value("recovery.recovery_ms").as_deref(), Some("41200"));
        assert_eq!(value("label.tier").as_deref(), Some("nightly"));
        assert_eq!(value("operations.availability").as_deref(), Some("0.500000"));
    }

    #[test]
    fn repetitions_are_separate_suites_with_unique_cases() {
        let mut twice = fixtures::passed();
        twice.cases.push(twice.cases[0].clone());
        let report = parsed(&[twice.clone(), twice, fixtures::failed()]);
        let names: Vec<&str> = report.test_suites.iter().map(|s| s.name.as_str()).collect();
        let first = "leader-datacenter-loss";
        assert_eq!(names, [first, &format!("{first} #2"), &format!("{first} #3")]);
        let cases = report.test_suites.iter().flat_map(|s| &s.test_cases);
        let mut keys: Vec<_> = cases.map(|c| (c.classname.clone(), c.name.clone())).collect();
        let all = keys.len();
        keys.sort();
        keys.dedup();
        assert_eq!(keys.len(), all, "GitLab would drop a case");
    }

    #[test]
    fn names_do_not_depend_on_seed_or_time() {
        let mut other = fixtures::failed();
        let run = fixtures::failed();
        other.seed = Some(7);
        other.began = Some("2030-01-01T00:00:00Z".into());
        let names = |run| parsed(&[run]).test_suites[0].test_cases.clone();
        let key = |c: TestCase| (c.classname, c.name);
        let keys = |run| names(run).into_iter().map(key).collect::<Vec<_>>();
        assert_eq!(keys(other), keys(run));
    }

    #[test]
    fn failed_start_is_a_suite_with_one_error() {
        let reason =
            "node n1: did not become ready within 10 s\nlast lines of its log:\n  disk full";
        let report = parsed(&[RunReport::aborted("x", "x.yaml", reason).with_seed(3)]);
        let case = case_named(&report, "drill begins");
        let TestCaseStatus::NonSuccess { kind, message, description, .. } = &case.status else {
            panic!("not an error: {:?}", case.status)
        };
        assert_eq!(*kind, NonSuccessKind::Error);
        assert_eq!(message.as_deref(), Some("node n1: did not become ready within 10 s"));
        assert!(description.as_deref().unwrap().contains("disk full"));
    }

    #[test]
    fn special_characters_keep_the_file_valid() {
        let hostile =
            "]]> <x a=\"b\"> & \u{1b}[31mred\u{1b}]0;t \0\u{b}\u{fffe}\u{ffff}\u{85} \u{1f525}\n'";
        let mut run = fixtures::failed();
        for case in &mut run.cases {
            case.name = format!("{}{hostile}", case.name);
            case.summary = hostile.into();
            case.evidence = vec![hostile.into()];
        }
        run.scenario = hostile.into();
        run.file = hostile.into();
        run.seconds = f64::NAN;
        let report = parsed(&[run]);
        assert_eq!(report.test_suites[0].test_cases.len(), 7);
    }
}
