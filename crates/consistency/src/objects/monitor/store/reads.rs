//! Finds the writes that each read shows. If a value was written several times, the times usually leave only one.

use super::values::{Split, Values};
use crate::objects::Op;
use crate::objects::models::TextCall;

/// A value with more writes than this is left to the search, so that a read costs little for each of its values.
const WRITES_MAX: usize = 32;

/// The writes that have built the text of a read.
pub(super) enum Source {
    /// These writes, in this order. The first `known` are the only possible ones, and the others are a guess.
    Writes { writes: Vec<usize>, known: usize },
    /// There is not even a guess.
    Unknown,
    /// No writes. They explain only this number of bytes.
    Impossible(usize),
    /// No writes, because the times rule out each write of the same value as `write`. `put` precedes the read.
    Untimely { write: usize, put: Option<usize> },
}

/// Each read that has returned with its source, in the order of their calls. `spans` has the positions of each
/// operation's call and return among all events.
pub(super) fn sources(ops: &[Op<TextCall>], spans: &[(u32, u32)]) -> Vec<(usize, Source)> {
    let values = Values::new(ops);
    let mut reads = vec![];
    let mut puts = vec![];
    for (at, op) in ops.iter().enumerate().filter(|(_, op)| op.returned.is_some()) {
        match &op.call {
            TextCall::Get(text) => reads.push((at, text)),
            TextCall::Put(_) => puts.push(at),
            TextCall::Append(_) => {}
        }
    }
    reads.sort_unstable_by_key(|(at, _)| spans[*at].0);
    puts.sort_unstable_by_key(|put| spans[*put].1);

    let mut puts = puts.into_iter().peekable();
    let mut window = Window { ops, spans, last_put: None, end: 0 };
    let mut sources = vec![];
    for (read, text) in reads {
        while let Some(put) = puts.next_if(|put| spans[*put].1 < spans[read].0) {
            window.last_put = window.last_put.max(Some((spans[put].0, put)));
        }
        window.end = spans[read].1;
        let source = match values.split(text.as_bytes()) {
            Split::Unique(writes) => window.choose(&writes),
            Split::Ambiguous => Source::Unknown,
            Split::Impossible(explained) => Source::Impossible(explained),
        };
        sources.push((read, source));
    }
    sources
}

/// The time in which the writes that a read shows took effect.
struct Window<'a> {
    ops: &'a [Op<TextCall>],
    spans: &'a [(u32, u32)],
    /// The latest call of a put that returned before the read was called, and that put.
    last_put: Option<(u32, usize)>,
    /// The return of the read.
    end: u32,
}

impl Window<'_> {
    /// Chooses one of the writes of each value.
    fn choose(&self, values: &[&[usize]]) -> Source {
        if values.iter().all(|writes| writes.len() == 1) {
            return Source::Writes { writes: values.concat(), known: values.len() };
        }
        if values.iter().any(|writes| writes.len() > WRITES_MAX) {
            return Source::Unknown;
        }
        let possible = match self.possible_writes(values) {
            Ok(possible) => possible,
            Err(write) => {
                return Source::Untimely { write, put: self.last_put.map(|(_, put)| put) };
            }
        };
        let known = possible.iter().take_while(|writes| writes.len() == 1).count();
        let mut chosen = vec![];
        for writes in &possible {
            let is_used = |op: &usize| writes.len() > 1 && chosen.contains(op);
            chosen.extend(writes.iter().min_by_key(|op| (is_used(op), self.spans[**op].1)));
        }
        Source::Writes { writes: chosen, known }
    }

    /// For each value, the writes that can take effect after those of earlier values, and before those of later ones.
    /// The error is a write of a value that has none.
    fn possible_writes(&self, values: &[&[usize]]) -> Result<Vec<Vec<usize>>, usize> {
        let mut possible = vec![];
        let mut earliest = self.last_put.map_or(0, |(call, _)| call);
        for (place, writes) in values.iter().enumerate() {
            let may_append = place > 0 || self.last_put.is_none();
            let mut writes = writes.to_vec();
            writes.retain(|op| if self.is_put(*op) { place == 0 } else { may_append });
            writes.retain(|op| self.spans[*op].1 > earliest);
            let first_call = writes.iter().map(|op| self.spans[*op].0).min();
            earliest = earliest.max(first_call.ok_or(values[place][0])?);
            possible.push(writes);
        }
        let mut latest = self.end;
        for (place, writes) in possible.iter_mut().enumerate().rev() {
            writes.retain(|op| self.spans[*op].0 < latest);
            let last_return = writes.iter().map(|op| self.spans[*op].1).max();
            latest = latest.min(last_return.ok_or(values[place][0])?);
        }
        Ok(possible)
    }

    fn is_put(&self, op: usize) -> bool {
        matches!(self.ops[op].call, TextCall::Put(_))
    }
}
