//! The order of a search: single faults, pairs, and then random mixes without end. Only the seed decides the
//! position of a trial, so shards agree on it without talking to each other. Each shard takes its own positions by
//! their priority, which depends on the traffic that it has measured.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::schedule::{Schedule, Step};
use crate::{Proposal, Space, Stage};
use firedrill_scenario::fault::SeededRng;
use firedrill_text::quantity::Span;

/// How many pairs are tried for each single fault. All pairs would leave no time for mixes.
const PAIRS_PER_FAULT: usize = 2;
/// The highest rank of the single faults that come before the first pairs: kills and partitions.
const FIRST_RANK: u8 = 1;
/// Pairs consist of this many faults of the lowest ranks.
const PAIRED_MAX: usize = 100;
/// The fewest and the most faults of a mix.
const MIX_SIZES: (u64, u64) = (3, 6);

/// For any two groups, the pairs of faults that affect both at once.
type PairQueues<'a> = BTreeMap<[&'a str; 2], VecDeque<Schedule>>;

pub(crate) struct Order<'a> {
    space: &'a Space<'a>,
    seed: u64,
    /// The single faults and the pairs.
    listed: Vec<Schedule>,
    /// The positions of the first pair for any two groups.
    first_pairs: std::ops::Range<usize>,
}

impl<'a> Order<'a> {
    /// Lists the single faults by their ranks, then pairs that affect two groups at once, and then other pairs.
    pub fn new(space: &'a Space<'a>, seed: u64) -> Order<'a> {
        let cells = &space.matrix.cells;
        let mut draw = SeededRng::new(seed, "explore/order");
        let mut singles: Vec<usize> = (0..cells.len()).collect();
        draw.shuffle(&mut singles);
        singles.sort_by_key(|cell| cells[*cell].rank);
        let mut pairs = all_pairs(space, &singles[..singles.len().min(PAIRED_MAX)]);
        draw.shuffle(&mut pairs);
        pairs.sort_by_key(|pair| pair.iter().map(|step| cells[step.cell].rank).sum::<u8>());

        let mut listed = vec![];
        for cell in singles {
            let steps = vec![longest_step(space, cell, false)];
            listed.push(Schedule { steps, seed: draw.below(1 << 32) });
        }
        let mut queues = PairQueues::new();
        let mut others = vec![];
        for steps in pairs {
            let pair = Schedule { steps, seed: draw.below(1 << 32) };
            match groups_at_once(space, &pair) {
                Some(groups) => queues.entry(groups).or_default().push_back(pair),
                None => others.push(pair),
            }
        }

        // Any two groups get a pair before some get a second one.
        listed.extend(take_round(space, &mut queues));
        let first_pairs = cells.len()..listed.len();
        // Further rounds get two thirds of the remaining room, and the other pairs get the rest.
        let end = (1 + PAIRS_PER_FAULT) * cells.len();
        let rounds_end = listed.len() + end.saturating_sub(listed.len()) * 2 / 3;
        while listed.len() < rounds_end {
            let round = take_round(space, &mut queues);
            if round.is_empty() {
                break;
            }
            listed.extend(round);
        }
        listed.truncate(rounds_end);
        let room = end.saturating_sub(listed.len());
        listed.extend(others.into_iter().filter(|pair| is_worthwhile(space, pair)).take(room));
        Order { space, seed, listed, first_pairs }
    }

    /// Positions of a lower priority are tried earlier. `calls`: the groups that have called others, each with such a
    /// group.
    pub fn priority(&self, position: usize, calls: &BTreeSet<&(String, String)>) -> (u8, u8) {
        let Some(schedule) = self.listed.get(position) else { return (4, 0) };
        if let [single] = schedule.steps[..] {
            return (
                if self.space.matrix.cells[single.cell].rank <= FIRST_RANK { 0 } else { 2 },
                0,
            );
        }
        let Some([a, b]) = groups_at_once(self.space, schedule) else { return (3, 3) };
        let has = |caller: &str, server: &str| {
            calls.iter().any(|call| call.0 == caller && call.1 == server)
        };
        // A caller of both may use one in place of the other.
        let has_common_caller = calls
            .iter()
            .any(|(caller, _)| caller != a && caller != b && has(caller, a) && has(caller, b));
        let is_linked = has(a, b) || has(b, a) || calls.is_empty();
        let distance = if has_common_caller { 0 } else { 2 - u8::from(is_linked) };
        (if distance < 2 && self.first_pairs.contains(&position) { 1 } else { 3 }, distance)
    }

    pub fn get(&self, position: usize) -> Proposal {
        let (stage, schedule) = match self.listed.get(position) {
            Some(single) if single.steps.len() == 1 => (Stage::Single, single.clone()),
            Some(pair) => (Stage::Pair, pair.clone()),
            None => (Stage::Mix, self.mix(position)),
        };
        Proposal { stage, position: Some(position), schedule }
    }

    /// Each mix has only some kinds of faults, so that one kind can recur often, and none always hides another.
    fn mix(&self, position: usize) -> Schedule {
        let Space { matrix, lengths, .. } = self.space;
        let mut draw = SeededRng::new(self.seed, &format!("explore/mix/{position}"));
        let mut rows: Vec<usize> = matrix.cells.iter().map(|cell| cell.row).collect();
        rows.dedup();
        draw.shuffle(&mut rows);
        rows.truncate(1 + draw.below(rows.len().min(4) as u64) as usize);
        let cells: Vec<usize> = (0..matrix.cells.len())
            .filter(|cell| rows.contains(&matrix.cells[*cell].row))
            .collect();
        let mut mix = Schedule { steps: vec![], seed: draw.below(1 << 32) };
        for _ in 0..MIX_SIZES.0 + draw.below(MIX_SIZES.1 - MIX_SIZES.0 + 1) {
            let Some(&cell) = draw.one_of(&cells) else { break };
            let length = rounded(draw.span(*lengths)).max(lengths.low);
            let may_overlap =
                draw.below(2) == 0 && mix.steps.last().is_some_and(|last| !last.overlaps);
            for overlaps in [may_overlap, false] {
                mix.steps.push(Step { cell, length, overlaps });
                if is_worthwhile(self.space, &mix) {
                    break;
                }
                mix.steps.pop();
            }
        }
        mix
    }
}

/// The fault of a cell, with the greatest length.
fn longest_step(space: &Space, cell: usize, overlaps: bool) -> Step {
    Step { cell, length: space.lengths.high, overlaps }
}

/// Each ordered pair of these cells: one after the other, and overlapping.
fn all_pairs(space: &Space, cells: &[usize]) -> Vec<Vec<Step>> {
    let mut pairs = vec![];
    for &first in cells {
        for &second in cells {
            for overlaps in [false, true] {
                pairs.push(vec![
                    longest_step(space, first, false),
                    longest_step(space, second, overlaps),
                ]);
            }
        }
    }
    pairs
}

/// Takes the next worthwhile pair from each queue, and drops those before it.
fn take_round(space: &Space, queues: &mut PairQueues) -> Vec<Schedule> {
    let mut round = vec![];
    for queue in queues.values_mut() {
        while let Some(pair) = queue.pop_front() {
            if is_worthwhile(space, &pair) {
                round.push(pair);
                break;
            }
        }
    }
    round
}

/// The groups of two faults that overlap, if each is on one node of another group.
fn groups_at_once<'a>(space: &'a Space, pair: &Schedule) -> Option<[&'a str; 2]> {
    let [first, second @ Step { overlaps: true, .. }] = &pair.steps[..] else { return None };
    let group = |step: &Step| {
        let subject = Some(space.subject(step.cell)).filter(|subject| subject.size() == 1)?;
        let has_all =
            |nodes: &Vec<_>| subject.alternatives.iter().flatten().all(|node| nodes.contains(node));
        space
            .topology
            .groups
            .iter()
            .find(|(_, nodes)| has_all(nodes))
            .map(|(name, _)| name.as_str())
    };
    let (a, b) = (group(first)?, group(second)?);
    (a != b).then_some([a.min(b), a.max(b)])
}

/// Rounds down to tenths of a second.
pub(crate) fn rounded(length: Span) -> Span {
    Span::millis(length.0.as_millis() as u64 / 100 * 100)
}

/// Whether a schedule is allowed, and no fault starts on nodes that certainly have another one, which could hide it.
fn is_worthwhile(space: &Space, schedule: &Schedule) -> bool {
    let is_covered = |two: &[Step]| {
        let [a, b] = [0, 1].map(|index| space.subject(two[index].cell));
        two[1].overlaps && a.alternatives.len() == 1 && b.candidates().is_subset(&a.candidates())
    };
    !schedule.steps.windows(2).any(is_covered) && space.plan(schedule).is_ok()
}
