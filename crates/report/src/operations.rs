//! Renders the operations of a run as text: their counts, their latency and their most frequent errors.

use super::layout::{COLUMNS, count, millis, number, wrap};
use super::plain::one_line;
use super::run::Operations;
use firedrill_text::shorten;

/// Renders at most one line for each error, so that long ones do not hide the others.
pub(super) fn lines(operations: &Operations) -> Vec<String> {
    let parts = [
        format!("{} due", count(operations.invoked + operations.dropped)),
        format!("{} ok", count(operations.ok)),
        format!("{} failed", count(operations.failed)),
        format!("{} unknown", count(operations.unknown)),
        format!("{} dropped", count(operations.dropped)),
    ];
    // Rounds down, as the check does.
    let percent = |share: f64| number((share * 1e5 + 1e-6).floor() / 1e3);
    let available = operations.availability().map(|a| format!("; {}% successful", percent(a)));
    let text = format!("{}{}", parts.join(", "), available.unwrap_or_default());
    let mut lines = wrap("operations  ", &text);
    for kind in &operations.kinds {
        let ok = count(kind.ok);
        let all = count(kind.invoked);
        let p99 = kind.latency_ms.map(|l| format!(", p99 {}", millis(l.p99))).unwrap_or_default();
        lines.extend(wrap(
            &" ".repeat(12),
            &format!("{}: {ok} of {all} ok{p99}", one_line(&kind.name)),
        ));
    }
    if operations.warm_up > 0 {
        let text = format!("{} earlier operations are not counted", count(operations.warm_up));
        lines.extend(wrap("warm-up     ", &text));
    }
    if let Some(l) = operations.latency_ms {
        let [p50, p99, max] = [l.p50, l.p99, l.max].map(millis);
        lines.push(format!("latency     p50 {p50}, p99 {p99}, max {max} (successful operations)"));
    }
    let error = |(n, (reason, times)): (usize, &(String, u64))| {
        let label = if n == 0 { "errors" } else { "" };
        let line = format!("{label:<12}{}: {}", count(*times), one_line(reason));
        if line.chars().count() > COLUMNS { shorten::text(&line, COLUMNS - 3) } else { line }
    };
    lines.extend(operations.reasons.iter().enumerate().map(error));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RunReport, fixtures};
    use firedrill_judge::Judgement;
    use firedrill_record::history::{Operation, Outcome, Time};

    #[test]
    fn most_frequent_errors_are_counted() {
        let mut record = fixtures::record();
        let failed = record.operations[2].clone();
        let mut add = |outcome: Outcome, count: usize| {
            let operation = Operation { outcome, ..failed.clone() };
            record.operations.extend(std::iter::repeat_n(operation, count));
        };
        add(Outcome::Fail("n1: status 502".into()), 1_500);
        add(Outcome::Fail("n2: status 502".into()), 500);
        add(Outcome::Unknown("time-out after 1s; sent to n1; no leader".into()), 30);
        add(Outcome::Unknown("time-out after 1s; sent to n2".into()), 10);
        add(Outcome::Unknown("x".repeat(100).into()), 2);
        let run = RunReport::from_record(&record, &Judgement::of(vec![]), None);
        let rendered = lines(&run.operations.unwrap());
        let long = format!("            2: {}...", "x".repeat(62));
        let errors = ["errors      2,000: status 502", "            40: time-out after 1s", &long];
        assert_eq!(rendered[rendered.len() - 3..], errors);
    }

    #[test]
    fn warm_up_is_not_counted() {
        let mut record = fixtures::record();
        let before =
            RunReport::from_record(&record, &Judgement::of(vec![]), None).operations.unwrap();
        let early = Operation { invoked: Time::ZERO, ..record.operations[2].clone() };
        record.operations.extend([early.clone(), early]);
        record.dropped.push(Time::ZERO);
        let after =
            RunReport::from_record(&record, &Judgement::of(vec![]), None).operations.unwrap();
        assert_eq!(after, Operations { warm_up: 3, ..before });
        assert_eq!(lines(&after)[1], "warm-up     3 earlier operations are not counted");
    }

    #[test]
    fn errors_of_each_request_are_shown() {
        let mut record = fixtures::record();
        let failed = record.operations[2].clone();
        record.operations.clear();
        for (reason, count) in [
            ("n1: GET /timeline: status 502", 40),
            ("n1: GET /timeline: time-out", 30),
            ("n2: GET /timeline: Connection refused", 20),
            ("n2: GET /timeline: status 500", 10),
            ("n2: POST /messages: no \"id\" in the answer", 5),
        ] {
            let outcome = Outcome::Fail(reason.into());
            let operation = Operation { outcome, ..failed.clone() };
            record.operations.extend(std::iter::repeat_n(operation, count));
        }
        let run = RunReport::from_record(&record, &Judgement::of(vec![]), None);
        let rendered = lines(&run.operations.unwrap());
        let errors = [
            "errors      40: GET /timeline: status 502",
            "            30: GET /timeline: time-out",
            "            20: GET /timeline: Connection refused",
            "            5: POST /messages: no \"id\" in the answer",
        ];
        assert_eq!(rendered[rendered.len() - 4..], errors);
    }
}
