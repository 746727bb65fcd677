//! Logs to which each value is appended once. Appends and reads reveal the length of the log, which only grows. So
//! an operation that returned before the call of another one cannot have found the log longer. The position of a
//! value is known from the reply to its append, or from a read. This decides the verdict, except for appends with an
//! unknown position. Those are assigned to the free positions, the earliest deadline first (Glover, "Maximum
//! matching in a convex bipartite graph"). Each append that returned needs a position.
//!
//! Time: O(n log n) for n operations, and O(1) for each value that is read. Memory: O(n).

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

use foldhash::fast::RandomState;

use super::{PrefixVerdict, Verdict, find_first_violation};
use crate::objects::models::LogCall;
use crate::objects::{NEVER, Op, spans};

/// A violation. Operations are given by their index in the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogViolation {
    /// A read returned this value, but no append of it had been called.
    Invented { read: usize, value: i64 },
    /// The operation reported this position, but there were fewer appends.
    Beyond { by: usize, place: usize },
    /// Two operations found different values at the same position.
    Differ { one: usize, other: usize, place: usize },
    /// Two operations found the same value at different positions.
    Twice { one: usize, other: usize, value: i64 },
    /// The earlier operation had returned before the later one was called, which found the log shorter.
    Shrunk { earlier: usize, later: usize },
    /// The operation found a longer log, but no append can have filled this position.
    Missing { by: usize, place: usize },
    /// The append had returned before the read was called, which does not contain its value.
    Lost { append: usize, read: usize },
}

/// The reason why no order was found.
enum Failure {
    LogViolation(LogViolation),
    /// A value is appended more than once.
    Repeated,
}

impl From<LogViolation> for Failure {
    fn from(violation: LogViolation) -> Failure {
        Failure::LogViolation(violation)
    }
}

/// Judges a log.
pub fn judge(ops: &[Op<LogCall>]) -> Verdict {
    let history = History { ops, spans: spans(ops) };
    find_first_violation(&history.spans, |events| history.judge_prefix(events))
}

/// The violation up to the return of this operation.
pub fn find_violation(ops: &[Op<LogCall>], at: usize) -> Option<LogViolation> {
    let history = History { ops, spans: spans(ops) };
    let until = history.spans.get(at)?.1.saturating_add(1);
    match history.length_bounds(until, true) {
        Err(Failure::LogViolation(violation)) => Some(violation),
        _ => None,
    }
}

/// A linearization. Returns `None` if none exists or values are appended more than once.
pub fn order(ops: &[Op<LogCall>]) -> Option<Vec<usize>> {
    let mut bound = History { ops, spans: spans(ops) }.length_bounds(NEVER, true).ok()?;
    // Operations that found nothing take effect as early as possible.
    let mut by_return: Vec<(u32, u32)> = bound.iter().map(|b| (b.span.1, b.least)).collect();
    by_return.sort_unstable();
    let mut longest = 0;
    for (_, least) in &mut by_return {
        longest = longest.max(*least);
        *least = longest;
    }
    for one in &mut bound {
        let before = by_return.partition_point(|(end, _)| *end < one.span.0).checked_sub(1);
        one.least = one.least.max(before.map_or(0, |before| by_return[before].1));
    }
    bound.sort_unstable_by_key(|b| (b.least, b.span.0));
    Some(bound.into_iter().map(|b| b.op).collect())
}

/// An operation with the range of log lengths at which it can take effect. Lengths are doubled: an append at
/// position `p` has the number `2 * p + 1`, between the lengths `p` and `p + 1`.
#[derive(Debug, Clone, Copy)]
struct Bound {
    op: usize,
    span: (u32, u32),
    least: u32,
    most: u32,
}

struct History<'a> {
    ops: &'a [Op<LogCall>],
    /// The positions of each operation's call and return among all events.
    spans: Vec<(u32, u32)>,
}

/// The append of each value, and the value's position if it is known.
type Appended = HashMap<i64, (usize, Option<usize>), RandomState>;

/// The known contents of the log.
struct Contents {
    appended: Appended,
    /// By position: the value, and the first operation that revealed it. There are as many positions as appends.
    values: Vec<Option<(i64, usize)>>,
}

impl Contents {
    fn claim(&mut self, by: usize, place: usize, value: i64) -> Result<(), LogViolation> {
        let slot = self.values.get_mut(place).ok_or(LogViolation::Beyond { by, place })?;
        match *slot {
            Some((known, _)) if known == value => return Ok(()),
            Some((_, one)) => return Err(LogViolation::Differ { one, other: by, place }),
            None => {}
        }
        let invented = LogViolation::Invented { read: by, value };
        let append = self.appended.get_mut(&value).ok_or(invented)?;
        if let Some(other) = append.1 {
            let one = self.values[other].map_or(by, |(_, one)| one);
            return Err(LogViolation::Twice { one, other: by, value });
        }
        append.1 = Some(place);
        *slot = Some((value, by));
        Ok(())
    }
}

impl History<'_> {
    /// The operations that were called within the first `events` events. Later returns are replaced by [`NEVER`].
    fn invoked_within(&self, events: u32) -> impl Iterator<Item = (usize, &LogCall, (u32, u32))> {
        let all = self.ops.iter().zip(&self.spans).enumerate();
        all.filter(move |(_, (_, span))| span.0 < events).map(move |(at, (op, span))| {
            (at, &op.call, (span.0, if span.1 < events { span.1 } else { NEVER }))
        })
    }

    fn judge_prefix(&self, events: u32) -> PrefixVerdict {
        match self.length_bounds(events, true) {
            Ok(_) => PrefixVerdict::Legal,
            Err(Failure::Repeated) => PrefixVerdict::Undecided,
            // The prefix is illegal only if it also has no linearization with pending appends at any position.
            Err(Failure::LogViolation(_)) => match self.length_bounds(events, false) {
                Err(Failure::LogViolation(_)) => PrefixVerdict::Broken,
                _ => PrefixVerdict::Undecided,
            },
        }
    }

    /// The range of lengths for each operation; those that need not have happened are left out. If `settled`,
    /// pending appends have the position that they reported later.
    fn length_bounds(&self, events: u32, settled: bool) -> Result<Vec<Bound>, Failure> {
        let mut known = self.appends(events)?;
        let mut bound = vec![];
        let longest = known.values.len();
        for (op, call, span) in self.invoked_within(events).filter(|(.., span)| span.1 != NEVER) {
            match call {
                LogCall::Append(value, place) => {
                    place.map_or(Ok(()), |place| known.claim(op, place, *value))?;
                }
                LogCall::From(from, values) => {
                    for (following, value) in values.iter().enumerate() {
                        known.claim(op, from.saturating_add(following), *value)?;
                    }
                    let most = 2 * (from.saturating_add(values.len())).min(longest) as u32;
                    let least = if values.is_empty() { 0 } else { most };
                    bound.push(Bound { op, span, least, most });
                }
            }
        }
        let length = known.values.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        let mut free = vec![];
        for (op, call, span) in self.invoked_within(events) {
            let LogCall::Append(value, answer) = call else { continue };
            let place = known.appended.get(value).and_then(|(_, place)| *place);
            let answer = if span.1 == NEVER { *answer } else { None };
            let is_open = |at: usize| at < length && known.values[at].is_none();
            let is_open = answer.is_some_and(is_open);
            match (place, answer) {
                (None, Some(answer)) if settled && is_open => known.claim(op, answer, *value)?,
                (None, Some(_)) if settled => {}
                (None, _) => free.push((span, op)),
                (Some(place), Some(answer)) if place != answer => {
                    known.claim(op, answer, *value)?
                }
                _ => {}
            }
        }
        for (place, (value, _)) in
            known.values.iter().enumerate().filter_map(|(p, v)| Some((p, (*v)?)))
        {
            let op = known.appended.get(&value).map_or(0, |(op, _)| *op);
            let (_, end) = self.spans[op];
            let span = (self.spans[op].0, if end < events { end } else { NEVER });
            let at = 2 * place as u32 + 1;
            bound.push(Bound { op, span, least: at, most: at });
        }
        let limits = Limits::new(&bound, longest)?;
        limits.place(free, &known.values[..length], &mut bound)?;
        Ok(bound)
    }

    fn appends(&self, events: u32) -> Result<Contents, Failure> {
        let mut appended = Appended::default();
        for (at, call, _) in self.invoked_within(events) {
            if let LogCall::Append(value, _) = call
                && appended.insert(*value, (at, None)).is_some()
            {
                return Err(Failure::Repeated);
            }
        }
        Ok(Contents { values: vec![None; appended.len()], appended })
    }
}

/// The limits in time for an append at each position.
struct Limits {
    /// By doubled length: the first return of an operation that found the log at least this long, and that
    /// operation.
    longer: Vec<(u32, usize)>,
    /// By doubled length: the last call of an operation that found the log at most this long, and that operation.
    shorter: Vec<(u32, usize)>,
}

impl Limits {
    fn new(bound: &[Bound], longest: usize) -> Result<Limits, LogViolation> {
        let lengths = 2 * longest + 3;
        let mut longer = vec![(NEVER, 0); lengths];
        let mut shorter = vec![(0, usize::MAX); lengths];
        for one in bound {
            let (least, most) = (one.least as usize, one.most as usize);
            longer[least] = longer[least].min((one.span.1, one.op));
            if shorter[most].1 == usize::MAX || shorter[most].0 < one.span.0 {
                shorter[most] = (one.span.0, one.op);
            }
        }
        for length in 1..lengths {
            let up = length;
            let down = lengths - 1 - length;
            longer[down] = longer[down].min(longer[down + 1]);
            let before = shorter[up - 1];
            if before.1 != usize::MAX && (shorter[up].1 == usize::MAX || shorter[up].0 < before.0) {
                shorter[up] = before;
            }
        }
        let shrunk = |one: &&Bound| longer[one.most as usize + 1].0 < one.span.0;
        match bound.iter().filter(shrunk).min_by_key(|one| one.span.1) {
            Some(one) => {
                let earlier = longer[one.most as usize + 1].1;
                Err(LogViolation::Shrunk { earlier, later: one.op })
            }
            None => Ok(Limits { longer, shorter }),
        }
    }

    /// Assigns appends with an unknown position to the free positions in `values`, then to those after its end.
    fn place(
        &self,
        mut free: Vec<((u32, u32), usize)>,
        values: &[Option<(i64, usize)>],
        bound: &mut Vec<Bound>,
    ) -> Result<(), LogViolation> {
        free.sort_unstable();
        let mut free = free.into_iter().peekable();
        let mut candidates = BinaryHeap::new();
        let mut place = 0;
        loop {
            if values.get(place).is_some_and(Option::is_some) {
                place += 1;
                continue;
            }
            let at = 2 * place as u32 + 1;
            let end = self.longer[at as usize + 1].0;
            while let Some((span, op)) = free.next_if(|(span, _)| span.0 < end) {
                candidates.push(Reverse((span.1, op, span.0)));
            }
            let is_behind = place >= values.len();
            let next = candidates.pop().filter(|Reverse((end, ..))| !is_behind || *end != NEVER);
            let Some(Reverse((end, op, call))) = next else {
                let following = values.iter().skip(place).flatten().next();
                return following
                    .map_or(Ok(()), |(_, by)| Err(LogViolation::Missing { by: *by, place }));
            };
            match self.shorter[at as usize - 1] {
                (last, read) if read != usize::MAX && end < last => {
                    return Err(LogViolation::Lost { append: op, read });
                }
                _ => bound.push(Bound { op, span: (call, end), least: at, most: at }),
            }
            place += 1;
        }
    }
}
