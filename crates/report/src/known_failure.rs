//! What a scenario's `known_failure` means for one run.
//!
//! Invariant: the mark never changes a verdict or a case. It only says whether a failure was expected, and depends on
//! nothing but the report, so that it means the same whenever the run is read.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;

use crate::context::{KnownFailureReport, KnownFailureState};
use crate::plain::one_line;
use crate::{CaseReport, RunReport, Status};
use firedrill_judge::Code;

/// After this many passes in a row, the mark can go. A defect that shows in four runs of five survives that once in 125
/// times.
const PASSES_TO_REMOVE: usize = 3;

impl KnownFailureReport {
    /// Whether a run with this start is too late for the mark. In doubt it is.
    fn is_expired(&self, began: Option<&str>) -> bool {
        let Some(until) = &self.until else { return false };
        let started_at = began.and_then(|time| time.parse::<Timestamp>().ok());
        match (started_at, until.parse::<Date>()) {
            (Some(started_at), Ok(until)) => Offset::UTC.to_datetime(started_at).date() > until,
            _ => true,
        }
    }

    /// Whether the mark names this case.
    fn names(&self, case: &CaseReport) -> bool {
        self.cases.contains(&case.name)
    }

    /// The reason, and the date if there is one.
    pub(crate) fn describe(&self) -> String {
        match &self.until {
            Some(until) => one_line(&format!("{} (until {until})", self.reason)),
            None => one_line(&self.reason),
        }
    }
}

impl RunReport {
    /// Applies a scenario's mark. `cases`: the names of the cases that may fail.
    #[must_use]
    pub fn with_known_failure(
        mut self,
        cases: Vec<String>,
        reason: &str,
        until: Option<Date>,
    ) -> RunReport {
        self.known_failure = Some(KnownFailureReport {
            state: KnownFailureState::DoesNotApply,
            cases,
            reason: reason.into(),
            until: until.map(|date| date.to_string()),
            passes_in_a_row: None,
        });
        self.update_known_failure();
        self
    }

    /// Whether the run failed only as its scenario expects. Then it counts as passed, although its verdict is `fail`.
    pub fn is_known_failure(&self) -> bool {
        self.known_failure_state() == Some(KnownFailureState::Applies)
    }

    /// Whether this case is one of those that make the run a known failure.
    pub(crate) fn is_known_case(&self, case: &CaseReport) -> bool {
        case.status > Status::Pass && self.is_known_failure()
    }

    /// Whether a case lacks its final reads, because the service has not returned as the mark expects.
    fn follows_from_mark(&self, mark: &KnownFailureReport, case: &CaseReport) -> bool {
        let stays_down = |other: &CaseReport| other.code == Code::NotRecovered && mark.names(other);
        case.code == Code::NotReadAtEnd && self.cases.iter().any(stays_down)
    }

    /// The verdict for a pipeline. A known failure is a pass, and a skipped drill is inconclusive unless the user has
    /// allowed that.
    pub fn effective_verdict(&self) -> Status {
        match self.verdict {
            Status::Fail if self.is_known_failure() => Status::Pass,
            Status::Skipped if !self.is_skip_allowed => Status::Inconclusive,
            verdict => verdict,
        }
    }

    /// Makes the stored state match the cases and what was left behind.
    pub fn update_known_failure(&mut self) {
        let state = self.known_failure_state();
        if let (Some(mark), Some(state)) = (&mut self.known_failure, state) {
            mark.state = state;
        }
    }

    /// What the mark means for the report as it is now. `None`: there is no mark.
    pub(crate) fn known_failure_state(&self) -> Option<KnownFailureState> {
        let mark = self.known_failure.as_ref()?;
        let is_marked_failure = |case: &CaseReport| case.status == Status::Fail && mark.names(case);
        let has_marked_failure = self.cases.iter().any(is_marked_failure);
        let is_expected =
            |case: &CaseReport| is_marked_failure(case) || self.follows_from_mark(mark, case);
        let has_other_problem = !self.left_behind.is_empty()
            || self.cases.iter().any(|case| case.status > Status::Pass && !is_expected(case));
        // A check that was not applied has not shown that the defect is gone.
        let has_marked_pass = self.cases.iter().any(|case| {
            let is_applied = case.code != Code::NotApplicable;
            mark.names(case) && case.status == Status::Pass && is_applied
        });
        Some(if has_marked_failure && mark.is_expired(self.began.as_deref()) {
            KnownFailureState::Expired
        } else if has_other_problem {
            KnownFailureState::DoesNotApply
        } else if self.verdict == Status::Fail && has_marked_failure {
            KnownFailureState::Applies
        } else if self.verdict == Status::Pass && has_marked_pass {
            KnownFailureState::Passed
        } else {
            KnownFailureState::DoesNotApply
        })
    }

    /// One sentence on what the mark means for this run. `None`: there is no mark, or nothing to say.
    pub fn known_failure_note(&self) -> Option<String> {
        let mark = self.known_failure.as_ref()?;
        let reason = one_line(&mark.reason);
        let has_failed = |case: &CaseReport| case.status == Status::Fail && mark.names(case);
        match self.known_failure_state()? {
            KnownFailureState::Applies => Some(format!("known failure: {}", mark.describe())),
            KnownFailureState::Passed => {
                let passes = mark.passes_in_a_row.unwrap_or(1);
                if passes < PASSES_TO_REMOVE {
                    return Some(format!(
                        "the drill passed, but keep its `known_failure` until it has passed \
                         {PASSES_TO_REMOVE} times in a row: {reason}"
                    ));
                }
                let place =
                    self.environment.as_ref().map(|name| format!(" for {}", one_line(name)));
                let place = place.unwrap_or_default();
                Some(format!(
                    "the drill has passed {passes} times in a row, so its `known_failure` can \
                     go{place}: {reason}"
                ))
            }
            KnownFailureState::Expired => {
                let until = one_line(mark.until.as_deref().unwrap_or_default());
                Some(format!("`known_failure` expired after {until}: {reason}"))
            }
            KnownFailureState::DoesNotApply if self.cases.iter().any(has_failed) => Some(format!(
                "`known_failure` does not apply, because the run has another problem: {reason}"
            )),
            KnownFailureState::DoesNotApply => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::html::{self, Page};
    use crate::runs::RunSummary;
    use crate::runs::history::{self, Options};
    use crate::text::{self, Colour, Detail};
    use crate::{annotations, fixtures, json, junit, markdown, metrics};
    use KnownFailureState::{Applies, DoesNotApply, Expired, Passed};

    fn marked(run: RunReport, until: Option<&str>) -> RunReport {
        let until = until.map(|date| date.parse().unwrap());
        run.with_known_failure(vec!["recovery".into()], "SHOP-142 <b>", until)
    }

    fn state(run: &RunReport) -> KnownFailureState {
        let text = json::render(std::slice::from_ref(run), 0).unwrap();
        let document: json::Document = serde_json::from_str(&text).unwrap();
        assert_eq!(document.runs[0].is_known_failure(), run.is_known_failure());
        document.runs[0].known_failure.as_ref().unwrap().state
    }

    #[test]
    fn mark_applies_only_without_any_other_problem() {
        let known = fixtures::known_failure();
        assert_eq!((state(&known), known.verdict), (Applies, Status::Fail));
        for status in [Status::Fail, Status::Inconclusive] {
            let run = known.clone().with_case(CaseReport::new("other", status, ""));
            assert_eq!((state(&run), run.effective_verdict()), (DoesNotApply, Status::Fail));
        }
        let left_behind = vec!["docker start db".into()];
        assert_eq!(state(&RunReport { left_behind, ..known.clone() }), DoesNotApply);
        let other_check = known.clone().with_known_failure(vec!["linearizable".into()], "", None);
        assert_eq!(state(&other_check), DoesNotApply);
        assert_eq!(state(&marked(RunReport::aborted("s", "s.yaml", "no"), None)), DoesNotApply);

        let mut undecided = known;
        undecided.cases[4].status = Status::Inconclusive;
        undecided.verdict = Status::Inconclusive;
        assert_eq!(state(&undecided), DoesNotApply);
    }

    #[test]
    fn service_that_stays_down_explains_unread_data() {
        let unread = CaseReport::new("lost-writes", Status::Inconclusive, "");
        let mut run =
            fixtures::known_failure().with_case(CaseReport { code: Code::NotReadAtEnd, ..unread });
        run.cases[4].code = Code::RecoveryTooSlow;
        assert_eq!(run.known_failure_state(), Some(DoesNotApply));
        run.cases[4].code = Code::NotRecovered;
        assert_eq!(run.known_failure_state(), Some(Applies));
        assert!(run.is_known_case(run.cases.last().unwrap()));
    }

    #[test]
    fn mark_holds_through_its_last_day_in_utc() {
        let started = |began: Option<&str>| {
            let run = RunReport { began: began.map(String::from), ..fixtures::known_failure() };
            marked(run, Some("2027-03-01"))
        };
        assert_eq!(state(&started(Some("2027-03-01T23:59:59Z"))), Applies);
        assert_eq!(state(&started(None)), Expired);
        let late = started(Some("2027-03-02T00:00:00Z"));
        assert_eq!((state(&late), late.effective_verdict()), (Expired, Status::Fail));
        let text = text::render(&[late], Detail::Problems, Colour::No);
        assert!(
            text.contains("expired after 2027-03-01") && text.contains("FAIL  leader"),
            "{text}"
        );
    }

    #[test]
    fn third_pass_says_that_the_mark_can_go() {
        let after = |passes| {
            let mut run = marked(fixtures::passed(), Some("2020-01-01"));
            run.known_failure.as_mut().unwrap().passes_in_a_row = passes;
            run
        };
        for passes in [None, Some(2)] {
            assert!(after(passes).known_failure_note().unwrap().contains("keep its"));
        }
        let summary = crate::suite::text(&[after(Some(3)), fixtures::known_failure()], Colour::No);
        assert!(!summary.contains("NOTE"), "{summary}");

        let runs = [after(Some(3))];
        assert_eq!(state(&runs[0]), Passed);
        for output in [
            text::render(&runs, Detail::Problems, Colour::No),
            crate::suite::text(&runs, Colour::No),
            markdown::render(&runs),
            annotations::render(&runs),
        ] {
            assert!(output.contains("3 times in a row, so"), "{output}");
        }
        let mut unchecked = runs[0].clone();
        unchecked.cases[3].code = Code::NotApplicable;
        assert_eq!(unchecked.known_failure_note(), None);
    }

    #[test]
    fn each_format_shows_the_reason_and_no_failure() {
        let runs = [fixtures::known_failure()];
        let page =
            Page { report: &runs[0], run: None, thresholds: &[], diagnosis: None, warnings: &[] };
        let page = html::page(page).unwrap();
        assert!(page.contains("<title>KNOWN FAILURE") && page.contains("SHOP-142 &lt;b&gt;"));
        let wiki = html::wiki_page(&runs[0], false, "", "").unwrap();
        assert!(wiki.contains("result: known failure") && wiki.contains("SHOP-142"), "{wiki}");
        let text = text::render(&runs, Detail::Problems, Colour::No);
        assert!(text.contains("KNOWN FAILURE  leader") && text.contains("SHOP-142"), "{text}");
        let junit = junit::render(&runs).unwrap();
        assert!(junit.contains("<skipped message=\"known failure: SHOP-142"), "{junit}");
        assert!(!junit.contains("<failure") && !junit.contains("<error"), "{junit}");
        let notes = annotations::render(&runs);
        assert!(notes.starts_with("::notice ") && notes.lines().count() == 1, "{notes}");
        let document: json::Document =
            serde_json::from_str(&json::render(&runs, 0).unwrap()).unwrap();
        assert_eq!((document.verdict, document.runs[0].verdict), (Status::Pass, Status::Fail));
    }

    #[test]
    fn known_failure_is_no_pass_in_metrics_and_history() {
        let run = fixtures::known_failure();
        let text = metrics::render(std::slice::from_ref(&run), "");
        let raised: Vec<&str> = text.lines().filter(|line| line.ends_with("\"} 1")).collect();
        assert!(raised.len() == 1 && raised[0].contains("verdict=\"known-failure\""), "{text}");
        assert!(!text.contains("last_pass"), "{text}");
        assert!(!metrics::render(&[fixtures::failed()], &text).contains("known-failure"));

        let now = Timestamp::UNIX_EPOCH;
        let options = Options { now, stale: std::time::Duration::MAX, last: 1 };
        let text = history::text(&[RunSummary::from(&run)], &options);
        assert!(text.contains("no pass among them") && text.contains("known-failure"), "{text}");
    }
}
