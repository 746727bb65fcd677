//! The rule by which a measurement becomes a verdict.
//!
//! | verdict | when |
//! |---|---|
//! | fail | even the best value that the record allows misses the limit |
//! | pass | even the worst value meets the limit, and the faults have witnesses |
//! | inconclusive | otherwise |
//!
//! A doubt widens the range or removes the witnesses. So it can prevent a pass. A violation becomes inconclusive only
//! if it may say nothing about the system: firedrill's own trouble explains it, or no fault was injected
//! (`Doubts::of_failure`).
//!
//! Invariant: no check names a pass itself, because only this module can create an [`Evaluation`] that is met.

use crate::{Check, Code, Finding, Names, Verdict};
use firedrill_record::history::Record;

/// What a record shows of a requirement: a violation, a doubt, or that it is met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Evaluation {
    verdict: Verdict,
    code: Code,
}

impl Evaluation {
    /// Runs a check that has its own rule.
    pub fn by(check: &dyn Check, record: &Record, names: &Names) -> (Evaluation, Finding) {
        let finding = check.check_named(record, names);
        (Evaluation { verdict: finding.verdict, code: finding.code }, finding)
    }

    pub fn code(self) -> Code {
        self.code
    }

    pub fn is_met(self) -> bool {
        self.verdict == Verdict::Pass
    }

    pub fn is_violation(self) -> bool {
        self.verdict == Verdict::Fail
    }

    /// Orders evaluations from the best to the worst.
    pub fn rank(self) -> Verdict {
        self.verdict
    }
}

/// A violation or a doubt. The code of a pass proves nothing without a claim.
impl From<Code> for Evaluation {
    fn from(code: Code) -> Evaluation {
        let code = if code.verdict() == Verdict::Pass { Code::Undecided } else { code };
        Evaluation { verdict: code.verdict(), code }
    }
}

impl PartialEq<Code> for Evaluation {
    fn eq(&self, code: &Code) -> bool {
        self.code == *code
    }
}

const MET: Evaluation = Evaluation { verdict: Verdict::Pass, code: Code::Ok };

/// Why the record allows no pass: a code whose verdict is inconclusive, and its sentence.
pub type Doubt = (Code, String);

/// A measured range with its upper limit. Lower values are better.
#[derive(Debug, Clone, Copy)]
#[must_use]
pub struct Claim<T> {
    best: T,
    /// `None`: the record gives no upper bound.
    worst: Option<T>,
    limit: T,
    /// Why the worst value is as bad as it is.
    doubt: Code,
    /// Why nothing would have shown a violation.
    without_witnesses: Option<Code>,
}

impl<T: PartialOrd + Copy> Claim<T> {
    /// Claims that a value, which lies between `best` and `worst`, is at most `limit`.
    pub fn new(best: T, worst: Option<T>, limit: T) -> Claim<T> {
        Claim { best, worst, limit, doubt: Code::TooUncertain, without_witnesses: None }
    }

    /// The same for a value that is known exactly.
    pub fn exact(value: T, limit: T) -> Claim<T> {
        Claim::new(value, Some(value), limit)
    }

    /// The same for a value without an upper bound, for this reason.
    pub fn at_least(best: T, limit: T, doubt: Code) -> Claim<T> {
        Claim { doubt, ..Claim::new(best, None, limit) }
    }

    /// Removes the upper bound, if there is a doubt. An earlier doubt that prevents a pass stays the reason.
    pub fn unbounded(self, doubt: Option<Code>) -> Claim<T> {
        match doubt {
            Some(doubt) if self.is_worst_within_limit() => Claim { worst: None, doubt, ..self },
            _ => self,
        }
    }

    fn is_worst_within_limit(&self) -> bool {
        self.worst.is_some_and(|worst| worst <= self.limit)
    }

    /// Removes the witnesses, if there is a doubt.
    pub fn without_witnesses(self, doubt: Option<Code>) -> Claim<T> {
        Claim { without_witnesses: self.without_witnesses.or(doubt), ..self }
    }

    /// Applies the rule. `violation`: the code if even the best value misses the limit.
    pub fn judge(self, violation: Code) -> Evaluation {
        if self.best > self.limit {
            return violation.into();
        }
        if !self.is_worst_within_limit() {
            return self.doubt.into();
        }
        if let Some(doubt) = self.without_witnesses {
            return doubt.into();
        }
        MET
    }
}

impl Claim<usize> {
    /// Claims that there was no violation, where the check has found this many.
    pub fn violations(count: usize) -> Claim<usize> {
        Claim::exact(count, 0)
    }
}

/// Combines the results of all faults: the first of the worst ones decides. Returns its evaluation, and the result
/// itself unless all are met.
pub fn combine<T>(results: &[T], evaluate: impl Fn(&T) -> Evaluation) -> (Evaluation, Option<&T>) {
    // Of equal elements, `max_by_key` returns the last one.
    match results.iter().rev().max_by_key(|result| evaluate(result).rank()) {
        Some(worst) if !evaluate(worst).is_met() => (evaluate(worst), Some(worst)),
        _ => (MET, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: Code = Code::RecoveryTooSlow;

    #[test]
    fn only_a_range_on_one_side_of_the_limit_decides() {
        let codes = [2, 3, 4, 5].map(|limit| Claim::new(3, Some(5), limit).judge(SLOW));
        assert_eq!(codes, [SLOW, Code::TooUncertain, Code::TooUncertain, Code::Ok]);
    }

    #[test]
    fn first_of_the_worst_results_decides() {
        let worst = |all: &[Evaluation]| combine(all, |one| *one).0;
        assert_eq!(
            worst(&[MET, Code::TooShort.into(), SLOW.into(), Code::NotRecovered.into()]),
            SLOW
        );
        assert_eq!(worst(&[MET]), Code::Ok);
    }

    #[test]
    fn check_cannot_name_a_pass() {
        assert_eq!([Code::Ok, Code::NotApplicable].map(Evaluation::from), [Code::Undecided; 2]);
    }

    #[test]
    fn doubt_prevents_a_pass_but_not_a_failure() {
        let doubt = Some(Code::EndedByHeal);
        for widen in [Claim::unbounded, Claim::without_witnesses] {
            let codes = [2, 4].map(|limit| widen(Claim::exact(3, limit), doubt).judge(SLOW));
            assert_eq!(codes, [SLOW, Code::EndedByHeal]);
            assert_eq!(widen(Claim::exact(3, 4), None).judge(SLOW), Code::Ok);
        }
    }
}
