//! Compares the verdicts of two sets of runs. A check can fail without changing any key figure.

use serde::Serialize;

use super::comparison::Difference;
use crate::run::Status;

/// The chance of a false difference in each direction, as for a figure.
const TAIL: f64 = 0.005;

/// The runs of a set, by verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Counts {
    /// The runs that passed.
    pub pass: usize,
    /// The runs that failed.
    pub fail: usize,
    /// The runs with an inconclusive check.
    pub inconclusive: usize,
}

impl Counts {
    fn of(verdicts: &[Status]) -> Counts {
        let count = |status| verdicts.iter().filter(|verdict| **verdict == status).count();
        let [pass, fail, inconclusive] =
            [Status::Pass, Status::Fail, Status::Inconclusive].map(count);
        Counts { pass, fail, inconclusive }
    }

    fn total(self) -> usize {
        self.pass + self.fail + self.inconclusive
    }
}

/// The comparison of the verdicts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Verdicts {
    /// The result.
    pub result: Difference,
    /// The first set.
    pub a: Counts,
    /// The second set.
    pub b: Counts,
}

impl Verdicts {
    /// Compares two sets. Runs without a verdict, as in a baseline, are [`Status::Skipped`] and do not count.
    pub fn compare(a: &[Status], b: &[Status]) -> Verdicts {
        let (a, b) = (Counts::of(a), Counts::of(b));
        let is_more_frequent = |in_a: usize, in_b: usize| {
            in_b > 0 && (in_a == 0 || in_b * a.total() > in_a * b.total())
        };
        let result = if chance_of_failures(a, b) <= TAIL {
            Difference::Worse
        } else if is_more_frequent(a.fail, b.fail)
            || is_more_frequent(a.total() - a.pass, b.total() - b.pass)
        {
            Difference::TooFewRuns
        } else if chance_of_failures(b, a) <= TAIL {
            Difference::Better
        } else {
            Difference::NoDifferenceSeen
        };
        Verdicts { result, a, b }
    }

    /// Describes the difference. `None`: none was seen.
    pub fn describe(&self) -> Option<String> {
        let [a, b] = [self.a, self.b].map(|counts| match counts {
            _ if counts.total() == 0 => "no verdicts".into(),
            Counts { pass, fail, inconclusive: 0 } => {
                format!("{pass} passed and {fail} failed runs")
            }
            Counts { pass, fail, inconclusive } => {
                format!("{pass} passed, {fail} failed and {inconclusive} inconclusive runs")
            }
        });
        let result = match self.result {
            Difference::NoDifferenceSeen => return None,
            Difference::TooFewRuns => "may be worse",
            Difference::Worse => "is worse",
            Difference::Better => "is better",
        };
        Some(format!("B {result} in its verdicts: A has {a}, B has {b}"))
    }
}

/// The chance that `b` has at least its number of all failures if both sets fail equally often (Fisher's exact test).
fn chance_of_failures(a: Counts, b: Counts) -> f64 {
    let ln_choose =
        |n: usize, k: usize| (0..k).map(|i| ((n - i) as f64 / (i + 1) as f64).ln()).sum::<f64>();
    let failures = a.fail + b.fail;
    let all = ln_choose(a.total() + b.total(), failures);
    let chance =
        |in_b| (ln_choose(b.total(), in_b) + ln_choose(a.total(), failures - in_b) - all).exp();
    (b.fail..=failures.min(b.total())).map(chance).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_failures_are_never_no_difference() {
        use Difference::{Better, NoDifferenceSeen, TooFewRuns, Worse};
        let status = |letter| match letter {
            'p' => Status::Pass,
            'f' => Status::Fail,
            'i' => Status::Inconclusive,
            _ => Status::Skipped,
        };
        for (a, b, expected) in [
            ("ppppp", "fffff", Worse),
            ("pppppppppp", "pppfffffff", Worse),
            ("pppp", "ffff", TooFewRuns),
            ("ppppp", "ppppf", TooFewRuns),
            ("ppppp", "iiiii", TooFewRuns),
            ("-----", "fffff", TooFewRuns),
            ("-----", "ppppp", NoDifferenceSeen),
            ("ppppp", "-----", NoDifferenceSeen),
            ("pppff", "pppff", NoDifferenceSeen),
            ("fffff", "ppppp", Better),
        ] {
            let [of_a, of_b] =
                [a, b].map(|letters| letters.chars().map(status).collect::<Vec<_>>());
            assert_eq!(Verdicts::compare(&of_a, &of_b).result, expected, "{a} {b}");
        }
    }
}
