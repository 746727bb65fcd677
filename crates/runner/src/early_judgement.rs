//! Judges a run before its end, for the cleanup, and keeps what the report would have to read and judge again.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use firedrill_judge::{Budget, Judgement, RunCheck, Verdict, analyze, judge_analyzed};
use firedrill_record::history::file::{Beginning, HistoryError};
use firedrill_record::history::{End, Record};

/// The judgement of a run after its last operation, if one was needed. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct EarlyJudgement(Arc<Mutex<Option<Judged>>>);

#[derive(Debug)]
struct Judged {
    history: Beginning,
    /// Whether the drill had been aborted, which some checks consider.
    was_aborted: bool,
    judgement: Judgement,
}

impl EarlyJudgement {
    /// Judges a run as if it had this end. Only the first call does the work. Blocks.
    pub(crate) fn verdict(
        &self,
        history: &Path,
        checks: &[RunCheck],
        end: End,
    ) -> Result<Verdict, HistoryError> {
        if let Some(judged) = &*self.0.lock() {
            return Ok(judged.judgement.verdict);
        }
        let was_aborted = end.aborted.is_some();
        let (judgement, history) = Record::read_beginning(history, |run| {
            run.end = Some(end);
            analyze(run, |analysis| judge_analyzed(analysis, checks, Budget::default(), &[]))
        })?;
        let verdict = judgement.verdict;
        *self.0.lock() = Some(Judged { history, was_aborted, judgement });
        Ok(verdict)
    }

    /// Reads the whole run. Also returns the early judgement, unless the drill was aborted after it.
    pub(crate) fn read(&self, history: &Path) -> Result<(Record, Option<Judgement>), HistoryError> {
        let Some(judged) = self.0.lock().take() else { return Ok((Record::read(history)?, None)) };
        let run = Record::read_rest(history, judged.history)?;
        let is_aborted = run.end.as_ref().map(|end| end.aborted.is_some());
        let still_holds = is_aborted == Some(judged.was_aborted);
        Ok((run, still_holds.then_some(judged.judgement)))
    }
}
