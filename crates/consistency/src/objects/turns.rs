//! Lets the objects of a history take turns.

use super::Answer;
use crate::Budget;
use firedrill_record::parallel;

/// The steps of an object in its first turn: enough for an easy search, which takes a few for each operation.
const FIRST_TURN_STEPS: u64 = 20_000;
const FIRST_TURN_STEPS_PER_OP: u64 = 32;
/// Each turn starts again, with this many times the steps. So the earlier turns cost little next to the last one.
const TURN_GROWTH: u64 = 16;

/// Judges objects in turns with more and more steps, until all are decided or one is broken. So a hard object does
/// not delay a verdict that another one makes certain. `size`: the number of its operations.
/// Returns each answer with the rest of the whole budget.
pub(crate) fn in_turns<T: Send>(
    budget: Budget,
    objects: &mut [T],
    size: impl Fn(&T) -> usize + Sync,
    judge: impl Fn(&mut T, &mut Budget) -> Answer + Sync,
) -> Vec<(Answer, Budget)> {
    let mut results = vec![(Answer::GaveUp(0), budget); objects.len()];
    let mut open: Vec<_> = objects.iter_mut().zip(&mut results).collect();
    let mut factor = if open.len() == 1 { u64::MAX } else { 1 };
    while !open.is_empty() {
        let turns = parallel::each(open, |(object, result)| {
            let steps = FIRST_TURN_STEPS + FIRST_TURN_STEPS_PER_OP * size(object) as u64;
            let granted = budget.up_to(steps.saturating_mul(factor));
            let mut left = granted;
            let answer = judge(object, &mut left);
            let is_cut =
                left.steps == 0 && granted.steps < budget.steps && !left.is_past_deadline();
            left.steps += if left.steps > 0 || is_cut { budget.steps - granted.steps } else { 0 };
            *result = (answer, left);
            (is_cut && !matches!(answer, Answer::Yes | Answer::No(_)), object, result)
        });
        let is_broken = turns.iter().any(|(.., result)| matches!(result.0, Answer::No(_)));
        let cut = turns.into_iter().filter(|(is_cut, ..)| *is_cut && !is_broken);
        open = cut.map(|(_, object, result)| (object, result)).collect();
        factor = factor.saturating_mul(TURN_GROWTH);
    }
    results
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges objects that need this many steps for their answers. Returns the answers, and the steps that all took.
    fn judge_all<const N: usize>(objects: [(u64, Answer); N]) -> (Vec<Answer>, u64) {
        let mut objects = objects.map(|(needed, answer)| (needed, answer, 0));
        let results = in_turns(
            Budget::default(),
            &mut objects,
            |_| 0,
            |(needed, answer, used), left| {
                let steps = left.steps.min(*needed);
                left.steps -= steps;
                *used += steps;
                if steps == *needed { *answer } else { Answer::GaveUp(0) }
            },
        );
        (
            results.into_iter().map(|(answer, _)| answer).collect(),
            objects.iter().map(|one| one.2).sum(),
        )
    }

    #[test]
    fn hard_object_is_decided_unless_another_one_is_broken() {
        let hard = (1_000_000, Answer::Yes);
        assert_eq!(judge_all([hard, (10, Answer::Yes)]).0, [Answer::Yes; 2]);
        let (answers, steps) = judge_all([hard, (10, Answer::No(3))]);
        assert_eq!(
            (answers, steps),
            (vec![Answer::GaveUp(0), Answer::No(3)], FIRST_TURN_STEPS + 10)
        );
    }
}
