//! Finds the runs at which a figure moved to a new level, and stayed.
//!
//! The search takes the runs in their order, as a team gets them. So a change is first seen at one certain run, and a
//! later run never becomes the reference for an earlier level.
//!
//! It splits a series where Student's t is largest. It compares the medians of logarithms, because the
//! noise of a time grows with the time, and it limits the weight of outliers (Yuen's test).

use firedrill_judge::statistics::median;

/// A level has at least this many runs.
const LEVEL_RUNS_MIN: usize = 3;
/// The first level needs more, because it is all that shows the noise.
const FIRST_LEVEL_RUNS_MIN: usize = 5;
/// Fewer runs cannot have a change.
pub const RUNS_MIN: usize = FIRST_LEVEL_RUNS_MIN + LEVEL_RUNS_MIN;
/// The first runs of a level are its reference, so that a slow drift shows too.
const REFERENCE_RUNS: usize = 60;
/// How many of the latest runs may be the start of a new level.
const SEARCHED_RUNS: usize = 20;
/// Two levels differ by at least this factor.
const FACTOR_MIN: f64 = 1.2;
/// The value that t must exceed. It is so high because each night tests each figure of each drill.
const T_MIN: f64 = 5.0;
/// With this many degrees of freedom, t must be twice as high.
const FREEDOM_OF_DOUBLED_T: f64 = 6.0;
/// Two levels need no such t if each has this many runs, and their closest runs differ by this factor.
const APART_RUNS_MIN: usize = 5;
const APART_FACTOR: f64 = 2.0;
/// The least standard deviation of the logarithms, for runs with equal values.
const NOISE_MIN: f64 = 0.02;
/// One of this many runs at each end of a level counts only as much as its neighbour.
const RUNS_PER_OUTLIER: usize = 10;
/// Stands for a time that never ended.
const COST_MAX: f64 = 1e9;

/// A move to a new level. Runs are positions in the series.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Change {
    /// The first run of the new level.
    pub since: usize,
    /// The run that revealed it.
    pub seen_at: usize,
    /// The median of the level before.
    pub from: f64,
    /// The median of the new level.
    pub to: f64,
}

/// A stretch of runs with about the same cost. It ends where the next one starts.
struct Level {
    /// Its first run.
    start: usize,
    /// The run that revealed it.
    seen_at: usize,
}

/// The changes of a series of costs, the oldest first. Two levels differ by more than `allowance`.
pub fn changes(costs: &[f64], allowance: f64) -> Vec<Change> {
    let levels = find_levels(costs, &Scale { allowance });
    let median_of = |index: usize| {
        let end = levels.get(index + 1).map_or(costs.len(), |next| next.start);
        middle(reference(&costs[levels[index].start..end]))
    };
    (1..levels.len())
        .map(|index| Change {
            since: levels[index].start,
            seen_at: levels[index].seen_at,
            from: median_of(index - 1),
            to: median_of(index),
        })
        .collect()
}

/// Finds the levels run by run, as they would have appeared on each day.
fn find_levels(costs: &[f64], scale: &Scale) -> Vec<Level> {
    let logs: Vec<_> = costs.iter().map(|cost| scale.log(*cost)).collect();
    let mut levels = vec![Level { start: 0, seen_at: 0 }];
    for run in 0..logs.len() {
        let seen = &logs[..=run];
        revise_last_level(&mut levels, seen, scale);
        let last_start = levels.last().map_or(0, |level| level.start);
        if let Some(start) = scale.next_level(seen, last_start) {
            levels.push(Level { start, seen_at: run });
        }
    }
    levels
}

/// Moves the start of a recent level to the run that now fits best, or removes the level if it was chance. `seen`: the
/// logarithms of all runs so far.
fn revise_last_level(levels: &mut Vec<Level>, seen: &[f64], scale: &Scale) {
    let [.., previous, last] = &mut levels[..] else { return };
    if seen.len() - last.start > SEARCHED_RUNS {
        return;
    }
    let previous_median = middle(reference(&seen[previous.start..last.start]));
    if scale.differ(previous_median, middle(&seen[last.start..])) {
        last.start = best_start(seen, previous.start, last.start);
    } else {
        levels.pop();
    }
}

/// Turns costs into logarithms. The allowance is added first, so that costs near zero are close to each other.
struct Scale {
    allowance: f64,
}

impl Scale {
    fn log(&self, cost: f64) -> f64 {
        (cost.clamp(0.0, COST_MAX) + self.allowance).ln()
    }

    /// Whether two logarithms are far enough apart for two levels.
    fn differ(&self, a: f64, b: f64) -> bool {
        (a - b).abs() >= FACTOR_MIN.ln() && (a.exp() - b.exp()).abs() > self.allowance
    }

    /// The run at which the level that began at `start` has clearly ended.
    fn next_level(&self, logs: &[f64], start: usize) -> Option<usize> {
        let runs_min = if start == 0 { FIRST_LEVEL_RUNS_MIN } else { LEVEL_RUNS_MIN };
        let first = (start + runs_min).max(logs.len().saturating_sub(SEARCHED_RUNS));
        let last = logs.len().checked_sub(LEVEL_RUNS_MIN)?;
        let splits = (first..=last).filter_map(|split| {
            Some((split, self.significant_t(reference(&logs[start..split]), &logs[split..])?))
        });
        splits.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(split, _)| split)
    }

    /// `None`: the later runs are no new level.
    fn significant_t(&self, before: &[f64], after: &[f64]) -> Option<f64> {
        let (old, new) = (middle(before), middle(after));
        let is_at_new_level = |log: &f64| (log - new).abs() < (log - old).abs();
        let mut ends = after.iter().take(1).chain(after.iter().rev().take(LEVEL_RUNS_MIN));
        if !self.differ(old, new) || !ends.all(is_at_new_level) {
            return None;
        }
        let [(squares_a, freedom_a), (squares_b, freedom_b)] = [before, after].map(variation);
        let freedom = freedom_a + freedom_b;
        let noise = ((squares_a + squares_b) / freedom).sqrt().max(NOISE_MIN);
        let error = noise * (1.0 / before.len() as f64 + 1.0 / after.len() as f64).sqrt();
        let t = (new - old).abs() / error;
        let is_high = t > T_MIN * (1.0 + FREEDOM_OF_DOUBLED_T / freedom);
        (is_high || are_apart(before, after)).then_some(t)
    }
}

/// Whether a wide gap separates all runs of one level from all of the other. Then their noise does not matter.
fn are_apart(before: &[f64], after: &[f64]) -> bool {
    let lowest = |logs: &[f64]| logs.iter().copied().fold(f64::INFINITY, f64::min);
    let highest = |logs: &[f64]| logs.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    let gap = f64::max(lowest(after) - highest(before), lowest(before) - highest(after));
    before.len().min(after.len()) >= APART_RUNS_MIN && gap >= APART_FACTOR.ln()
}

/// The start of the latest level for which the runs are closest to their levels. `before`: the start of the level
/// before it.
fn best_start(logs: &[f64], before: usize, since: usize) -> usize {
    let (old, new) = (middle(reference(&logs[before..since])), middle(&logs[since..]));
    let first = (before + LEVEL_RUNS_MIN).max(since.saturating_sub(LEVEL_RUNS_MIN));
    let distance = |split: &usize| -> f64 {
        let level = |at: usize| if at < *split { old } else { new };
        (first..logs.len()).map(|at| (logs[at] - level(at)).powi(2)).sum()
    };
    let splits = first..=logs.len() - LEVEL_RUNS_MIN;
    splits.min_by(|a, b| distance(a).total_cmp(&distance(b))).unwrap_or(since)
}

fn reference(level: &[f64]) -> &[f64] {
    &level[..level.len().min(REFERENCE_RUNS)]
}

fn middle(values: &[f64]) -> f64 {
    median(values).map_or(0.0, |median| median.value)
}

/// The winsorized sum of squared deviations, and its degrees of freedom.
fn variation(values: &[f64]) -> (f64, f64) {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let outliers = sorted.len() / RUNS_PER_OUTLIER;
    let (low, high) = (sorted[outliers], sorted[sorted.len() - 1 - outliers]);
    let limited = || sorted.iter().map(|value| value.clamp(low, high));
    let mean = limited().sum::<f64>() / sorted.len() as f64;
    let squares = limited().map(|value| (value - mean).powi(2)).sum();
    (squares, (sorted.len() - 2 * outliers - 1) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Levels with their numbers of runs, and a noise of 4 %.
    fn series(levels: &[(f64, usize)]) -> Vec<f64> {
        let values = levels.iter().flat_map(|(level, runs)| vec![*level; *runs]);
        values.zip([1.0, 0.96, 1.0, 1.04].iter().cycle()).map(|(v, noise)| v * noise).collect()
    }

    fn found(levels: &[(f64, usize)]) -> Vec<(usize, usize)> {
        changes(&series(levels), 250.0).iter().map(|one| (one.since, one.seen_at)).collect()
    }

    #[test]
    fn tripled_figure_shows_by_its_third_run_and_stays() {
        for earlier in [5, 25, 200] {
            assert_eq!(found(&[(2e3, earlier), (6e3, 2)]), []);
            for later in [3, 13, 200] {
                assert_eq!(found(&[(2e3, earlier), (6e3, later)]), [(earlier, earlier + 2)]);
            }
        }
        assert_eq!(found(&[(150.0, 5), (450.0, 3)]), [(5, 7)]);
        assert_eq!(found(&[(2e3, 9), (f64::INFINITY, 3)]), [(9, 11)]);
    }

    #[test]
    fn repair_is_a_second_change() {
        let all = changes(&series(&[(2e3, 12), (6e3, 4), (2e3, 8)]), 250.0);
        let levels: Vec<_> = all.iter().map(|one| (one.since, one.from, one.to)).collect();
        assert_eq!(levels, [(12, 2e3, 6e3), (16, 6e3, 2e3)]);
    }

    #[test]
    fn bad_nights_and_small_moves_are_no_change() {
        assert_eq!(found(&[(2e3, 20), (2e4, 2), (2e3, 20)]), []);
        assert_eq!(found(&[(20.0, 20), (200.0, 20)]), []);
        assert_eq!(found(&[(2e4, 20), (2.2e4, 20)]), []);
    }

    #[test]
    fn earlier_outlier_hides_no_change() {
        assert_eq!(found(&[(2e3, 5), (6e4, 1), (2e3, 6), (6e3, 3)]), [(12, 14)]);
    }

    #[test]
    fn wide_gap_between_noisy_levels_is_a_change() {
        // The shares of failed operations, in percent.
        let good = [0.2, 4.8, 1.1, 0.0, 3.9, 0.5, 2.7];
        let bad = [14.2, 19.0, 15.1, 27.5, 16.3];
        let starts = |levels: &[&[f64]]| -> Vec<usize> {
            changes(&levels.concat(), 0.25).iter().map(|one| one.since).collect()
        };
        assert_eq!(starts(&[&good, &bad]), [7]);
        assert_eq!(starts(&[&good, &bad, &good, &good]), [7, 12]);
        assert_eq!(starts(&[&good, &bad[..2], &good]), [0; 0]);
    }

    #[test]
    fn slow_drift_shows() {
        let drift: Vec<_> = (0..200).map(|night| (2e3 * 1.004_f64.powi(night), 1)).collect();
        let all = changes(&series(&drift), 250.0);
        assert!(!all.is_empty() && all.iter().all(|one| one.to > one.from), "{all:?}");
    }
}
