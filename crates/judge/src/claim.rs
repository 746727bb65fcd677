//! The rule by which a measurement becomes a verdict.
//!
//! | verdict | when |
//! |---|---|
//! | fail | even the best value that the record allows misses the limit |
//! | pass | even the worst value meets the limit, and the faults have witnesses |
//! | inconclusive | otherwise |
//!
//! A doubt widens the range or removes the witnesses. So it can prevent a pass, but never hides a violation.
//!
//! Invariant: no check of this crate names a pass itself. `tests/tidy` enforces that, and lists the exceptions.

use super::{Code, Finding, Verdict};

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
        let doubt = doubt.filter(|_| self.worst.is_some_and(|worst| worst <= self.limit));
        doubt.map_or(self, |doubt| Claim { worst: None, doubt, ..self })
    }

    /// Removes the witnesses, if there is a doubt.
    pub fn without_witnesses(self, doubt: Option<Code>) -> Claim<T> {
        Claim { without_witnesses: self.without_witnesses.or(doubt), ..self }
    }

    /// Returns `violation`, [`Code::Ok`], or the code of the doubt.
    pub fn judge(self, violation: Code) -> Code {
        match self.worst {
            _ if self.best > self.limit => violation,
            Some(worst) if worst <= self.limit => self.without_witnesses.unwrap_or(Code::Ok),
            _ => self.doubt,
        }
    }
}

impl Claim<usize> {
    /// Claims that there was no violation, where the check has found this many.
    pub fn violations(count: usize) -> Claim<usize> {
        Claim::exact(count, 0)
    }

    /// Returns the finding with this summary.
    pub fn finding(self, violation: Code, summary: String) -> Finding {
        Finding::new(self.judge(violation), summary)
    }
}

/// Combines the results of all faults: the first one with the worst verdict decides. Returns its code, and the result
/// itself unless all have passed.
pub fn combine<T>(results: &[T], code: impl Fn(&T) -> Code) -> (Code, Option<&T>) {
    let deciding = results.iter().rev().max_by_key(|result| code(result).verdict());
    let deciding = deciding.filter(|result| code(result).verdict() != Verdict::Pass);
    (deciding.map_or(Code::Ok, code), deciding)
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
        let code = |all: &[Code]| combine(all, |code| *code).0;
        assert_eq!(code(&[Code::Ok, Code::TooShort, SLOW, Code::NotRecovered]), SLOW);
        assert_eq!(code(&[Code::Ok]), Code::Ok);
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
