//! Texts of a key-value store whose reads show which writes have built them.
//!
//! A put and the appends after it form a *chain*, as do the appends to the initial text. Each read shows the start of
//! one chain, so the order within a chain is known. A write that no read shows is a chain of its own: it can only be
//! followed by another such write, or by a put. Chains cannot overlap, like the values of a register that are written
//! once (Gibbons & Korach, "Testing shared memories").
//!
//! Chain A must precede chain B if A's first return is before B's last call. If that holds in only one direction, the
//! sum of these two times is smaller for A. So the order by this sum is a linearization if there is any.
//!
//! If different writes can have built a read, a guess may still lead to a linearization. A violation needs no guess.
//!
//! Time: O(n log n) for n operations, and O(log n) for each value that is read.

mod reads;
#[cfg(test)]
mod tests;
mod values;

use std::sync::Arc;

use super::{PrefixVerdict, Verdict, find_first_violation};
use crate::objects::models::TextCall;
use crate::objects::{NEVER, Op, spans};
use reads::Source;

/// Operations that cannot all have happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextViolation {
    /// Their indexes in the input.
    pub culprits: Vec<usize>,
    /// Why they cannot.
    pub cause: Cause,
}

/// The kinds of violations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// No value explains this end of a text that was read.
    Invented(String),
    /// A read shows this value twice.
    Twice(Arc<str>),
    /// Two reads show different texts before this value.
    DifferentBefore(Arc<str>),
    /// Two reads show these different values after the same text.
    DifferentAfter(Arc<str>, Arc<str>),
    /// A read shows this value, but each of its writes came too early or too late.
    Untimely(Arc<str>),
    /// A read finds an older text than an operation that had returned before.
    Stale,
    /// A write returned before the call of another one, but follows it in their chain.
    Reversed,
    /// This value was appended while a chain lasted, but is not in it.
    Lost(Arc<str>),
    /// This value was put while another chain lasted.
    Overlap(Arc<str>),
}

/// Judges the text of one key.
pub fn judge(ops: &[Op<TextCall>]) -> Verdict {
    let history = History::new(ops);
    find_first_violation(&history.spans, |events| {
        if history.is_complete(events) && history.linearize(events, Guesses::Used).is_ok() {
            PrefixVerdict::Legal
        } else if history.linearize(events, Guesses::Ignored).is_err() {
            PrefixVerdict::Broken
        } else {
            PrefixVerdict::Undecided
        }
    })
}

/// The violation up to the return of this operation.
pub fn find_violation(ops: &[Op<TextCall>], at: usize) -> Option<TextViolation> {
    let history = History::new(ops);
    history.linearize(history.spans.get(at)?.1.saturating_add(1), Guesses::Ignored).err()
}

/// The linearization of a history that [`judge`] accepts.
pub fn order(ops: &[Op<TextCall>]) -> Option<Vec<usize>> {
    History::new(ops).linearize(NEVER, Guesses::Used).ok()
}

#[derive(Clone, Copy, PartialEq)]
enum Guesses {
    Used,
    Ignored,
}

struct History<'a> {
    ops: &'a [Op<TextCall>],
    /// The positions of each operation's call and return among all events.
    spans: Vec<(u32, u32)>,
    /// The reads that have returned, in the order of their calls.
    reads: Vec<(usize, Source)>,
}

/// What the reads show about the text after a write. The initial text has an entry after those of the operations.
#[derive(Clone, Default)]
struct Link {
    /// The first read that shows the write.
    shown_by: Option<usize>,
    /// The write after which the value was appended.
    previous: Option<usize>,
    /// The append that follows.
    next: Option<usize>,
    /// The reads of exactly this text.
    reads: Vec<usize>,
}

/// The operations of a chain, in their only possible order.
struct Chain {
    /// The write with which it starts, or the initial text.
    root: usize,
    ops: Vec<usize>,
    /// The earliest return, and its operation.
    first_return: (u32, usize),
    /// The latest call, and its operation.
    last_call: (u32, usize),
}

impl<'a> History<'a> {
    fn new(ops: &'a [Op<TextCall>]) -> History<'a> {
        let spans = spans(ops);
        History { ops, reads: reads::sources(ops, &spans), spans }
    }

    /// The index that stands for the initial text.
    fn initial(&self) -> usize {
        self.ops.len()
    }

    fn text(&self, op: usize) -> Arc<str> {
        let (TextCall::Get(text) | TextCall::Put(text) | TextCall::Append(text)) =
            &self.ops[op].call;
        Arc::clone(text)
    }

    fn is_read(&self, op: usize) -> bool {
        matches!(self.ops[op].call, TextCall::Get(_))
    }

    fn is_put(&self, op: usize) -> bool {
        matches!(self.ops[op].call, TextCall::Put(_))
    }

    /// Whether the guesses suffice to order all operations that have returned within the first `events` events.
    fn is_complete(&self, events: u32) -> bool {
        let has_returned = |op: usize| self.spans[op].1 < events;
        let mut reads = self.reads.iter().filter(|(op, _)| has_returned(*op));
        let has_unknown_source = reads.any(|(_, source)| matches!(source, Source::Unknown));
        let has_empty_append =
            (0..self.ops.len()).any(|op| self.is_empty_append(op) && has_returned(op));
        !has_unknown_source && !has_empty_append
    }

    fn is_empty_append(&self, op: usize) -> bool {
        matches!(&self.ops[op].call, TextCall::Append(text) if text.is_empty())
    }

    /// Orders the operations that have returned within the first `events` events, and the writes that they show.
    fn linearize(&self, events: u32, guesses: Guesses) -> Result<Vec<usize>, TextViolation> {
        let links = self.link(events, guesses)?;
        let mut chains = vec![];
        for (op, link) in links[..self.initial()].iter().enumerate() {
            let is_read = self.is_read(op);
            let has_happened = self.spans[op].1 < events || link.shown_by.is_some();
            if !is_read && has_happened && link.previous.is_none() && !self.is_empty_append(op) {
                chains.push(self.chain(op, &links, events)?);
            }
        }
        chains.sort_unstable_by_key(|chain| {
            u64::from(chain.first_return.0) + u64::from(chain.last_call.0)
        });
        let initial = self.chain(self.initial(), &links, events)?;

        let mut called_last = &initial;
        for chain in &chains {
            if chain.first_return.0 < called_last.last_call.0 {
                return Err(self.overlap(called_last, chain, &links));
            }
            if chain.last_call.0 > called_last.last_call.0 {
                called_last = chain;
            }
        }
        Ok([initial].into_iter().chain(chains).flat_map(|chain| chain.ops).collect())
    }

    /// Collects what the reads within the first `events` events show.
    fn link(&self, events: u32, guesses: Guesses) -> Result<Vec<Link>, TextViolation> {
        let mut links = vec![Link::default(); self.ops.len() + 1];
        for (read, source) in self.reads.iter().filter(|(op, _)| self.spans[*op].1 < events) {
            let (writes, used) = match source {
                Source::Writes { writes, .. } if guesses == Guesses::Used => (writes, writes.len()),
                Source::Writes { writes, known } => (writes, *known),
                Source::Unknown => continue,
                Source::Untimely { write, put } => {
                    let culprits = put.iter().copied().chain([*read]).collect();
                    let cause = Cause::Untimely(self.text(*write));
                    return Err(TextViolation { culprits, cause });
                }
                Source::Impossible(explained) => {
                    let rest = self.text(*read).get(*explained..).unwrap_or_default().into();
                    let cause = Cause::Invented(rest);
                    return Err(TextViolation { culprits: vec![*read], cause });
                }
            };
            let mut previous = self.initial();
            for &write in &writes[..used] {
                if !self.is_put(write) {
                    self.link_append(&mut links, previous, write, *read)?;
                }
                links[write].shown_by.get_or_insert(*read);
                previous = write;
            }
            if used == writes.len() {
                links[previous].reads.push(*read);
            }
        }
        Ok(links)
    }

    /// Notes that `read` shows `append` right after `previous`.
    fn link_append(
        &self,
        links: &mut [Link],
        previous: usize,
        append: usize,
        read: usize,
    ) -> Result<(), TextViolation> {
        let violation = |other: usize, cause| {
            let mut culprits: Vec<_> = links[other].shown_by.into_iter().chain([read]).collect();
            culprits.dedup();
            Err(TextViolation { culprits, cause })
        };
        if links[append].previous.is_some_and(|known| known != previous) {
            if links[append].shown_by == Some(read) {
                return violation(append, Cause::Twice(self.text(append)));
            }
            return violation(append, Cause::DifferentBefore(self.text(append)));
        }
        if let Some(known) = links[previous].next.filter(|known| *known != append) {
            return violation(known, Cause::DifferentAfter(self.text(known), self.text(append)));
        }
        links[append].previous = Some(previous);
        links[previous].next = Some(append);
        Ok(())
    }

    /// The chain that starts with `root`. Fails if the times contradict its order.
    fn chain(&self, root: usize, links: &[Link], events: u32) -> Result<Chain, TextViolation> {
        let mut ops = vec![];
        for write in std::iter::successors(Some(root), |write| links[*write].next) {
            if write != self.initial() {
                ops.push(write);
            }
            ops.extend(&links[write].reads);
        }
        let mut first_return = (NEVER, root);
        let mut last_call = (0, root);
        for &op in &ops {
            let (call, end) = self.spans[op];
            last_call = last_call.max((call, op));
            if end >= events {
                continue;
            }
            if end < last_call.0 {
                return Err(self.misorder(op, last_call.1, links));
            }
            first_return = first_return.min((end, op));
        }
        Ok(Chain { root, ops, first_return, last_call })
    }

    /// The violation if `first` returned before the call of `second`, but follows it in their chain.
    fn misorder(&self, first: usize, second: usize, links: &[Link]) -> TextViolation {
        let cause = if self.is_read(second) {
            Cause::Stale
        } else if self.is_read(first) {
            Cause::Untimely(self.text(second))
        } else {
            Cause::Reversed
        };
        let culprits = [first, second].into_iter().chain(links[first].shown_by).collect();
        TextViolation { culprits, cause }
    }

    /// The violation for two chains that each must precede the other.
    fn overlap(&self, one: &Chain, other: &Chain, links: &[Link]) -> TextViolation {
        let is_one_older = one.root == self.initial() || one.first_return < other.first_return;
        let (old, new) = if is_one_older { (one, other) } else { (other, one) };
        let mut culprits = vec![new.root, new.first_return.1, old.last_call.1];
        // The initial text precedes all others, whatever the times.
        if old.root != self.initial() {
            culprits.extend([old.first_return.1, new.last_call.1]);
        }
        // Only a read says to which chain an append belongs.
        let appends = culprits.iter().filter(|op| !self.is_put(**op));
        culprits.extend(appends.filter_map(|op| links[*op].shown_by).collect::<Vec<_>>());
        culprits.sort_unstable_by_key(|op| self.spans[*op].0);
        culprits.dedup();
        let value = self.text(new.root);
        let cause = if self.is_put(new.root) { Cause::Overlap(value) } else { Cause::Lost(value) };
        TextViolation { culprits, cause }
    }
}
