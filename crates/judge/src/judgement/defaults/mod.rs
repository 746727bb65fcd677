//! Judges the checks that a scenario has not asked for.
//!
//! Invariant: such a check fails only on damage that it has seen, and never costs a drill that would pass its verdict.

mod text;

use super::regions;
use crate::claims::requirement::{Drill, Requirement, Subject};
use crate::delivery::reception;
use crate::times::outages::{Outage, Rule};
use crate::{Analysis, Code, Finding, RunCheck, Verdict};

/// Judges a drill by a default check.
pub(super) fn decide(check: &RunCheck, drill: Drill) -> Finding {
    if check.spec.needs_fault() && drill.run.faults.is_empty() {
        return Finding::new(Code::NotApplicable, text::NO_FAULT);
    }
    if let Some(reason) = check.spec.why_not_applicable(drill.run) {
        return Finding::new(Code::NotApplicable, reason);
    }
    let finding = regions::decide(check, drill);
    // The scenario has no limit of time, so only an outage or a loss that lasts to the end counts.
    let is_back = finding.code == Code::LateMessage
        || check.subject() == Subject::Service && !ends_in_outage(drill);
    match finding.verdict {
        Verdict::Pass => finding,
        _ if is_back => Finding::new(Code::NotApplicable, finding.summary),
        Verdict::Fail => {
            let evidence = [vec![text::removal(check.spec.name())], finding.evidence].concat();
            Finding { summary: finding.summary + text::IS_DEFAULT, evidence, ..finding }
        }
        Verdict::Inconclusive => Finding::new(Code::NotJudged, finding.summary),
    }
}

/// Whether the load has ended before the service was back.
fn ends_in_outage(drill: Drill) -> bool {
    let end_to_end = reception::end_to_end(drill.run);
    let with_subscribers = end_to_end.as_ref().map(Analysis::new);
    let analysis = with_subscribers.as_ref().unwrap_or(drill.whole);
    let outages = analysis.extended().outages(Rule::default());
    outages.is_some_and(|outages| outages.noticeable().any(Outage::is_open))
}

#[cfg(test)]
mod tests {
    use crate::Spec;
    use crate::judgement::judge_tests::passing_record;
    use crate::judgement::not_tested::{self, NotTestedCode};
    use crate::{Analysis, Budget, Code, Judgement, RunCheck, Verdict};
    use firedrill_record::history::Record;
    use firedrill_record::history::{Call, Stage};
    use firedrill_testkit::records::{add, done, ms, put, value};

    fn checks(own: &[&str]) -> Vec<RunCheck> {
        let parse = |json: &str| RunCheck::from(serde_json::from_str::<Spec>(json).unwrap());
        let default = RunCheck { is_default: true, ..parse(r#"{"lost-writes": {}}"#) };
        own.iter().copied().map(parse).chain([default]).collect()
    }

    const OWN: [&str; 1] = [r#"{"availability": {"at_least": "50%"}}"#];

    /// A drill that has written 7 to a further register, whose final read finds this. `None`: it has no such read.
    fn run(found: Option<Option<i64>>) -> Record {
        let mut record = passing_record();
        add(&mut record, 0, Call::Write { key: 1, value: 7 }, ms(1.0), ms(2.0), done());
        let reads = [(0, Some(Some(998))), (1, found)];
        for (key, found) in reads.into_iter().filter_map(|(key, found)| Some((key, found?))) {
            let end = Some(ms(11_001.0));
            put(&mut record, 1, Stage::Final, Call::Read { key }, ms(11e3), end, value(found));
        }
        record
    }

    fn judge(record: &Record, own: &[&str]) -> Judgement {
        crate::judge(record, &checks(own), Budget::default())
    }

    #[test]
    fn damage_fails_and_names_the_line_that_allows_it() {
        for own in [&OWN[..], &[]] {
            let judgement = judge(&run(Some(None)), own);
            let finding = &judgement.cases.last().unwrap().finding;
            assert_eq!((judgement.verdict, finding.code), (Verdict::Fail, Code::LostWrite));
            assert!(finding.summary.ends_with("this is a default check"), "{finding:?}");
            assert!(finding.evidence[0].ends_with("lost-writes: null"), "{finding:?}");
        }
    }

    #[test]
    fn missing_evidence_is_listed_and_keeps_the_verdict() {
        let run = run(None);
        let judgement = judge(&run, &OWN);
        assert_eq!(judgement.verdict, Verdict::Pass);
        let gaps = not_tested::list(&run, &Analysis::new(&run), &checks(&OWN), &judgement);
        let gaps: Vec<_> = gaps.iter().map(|gap| (gap.code, gap.objection)).collect();
        assert_eq!(gaps, [(NotTestedCode::DefaultCheck, None)]);
    }

    #[test]
    fn defaults_alone_are_no_pass() {
        let run = run(Some(Some(7)));
        assert_eq!(judge(&run, &OWN).verdict, Verdict::Pass);
        assert_eq!(judge(&run, &[]).verdict, Verdict::Inconclusive);
    }
}
