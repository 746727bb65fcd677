//! The changes to a history, and their effect on its verdict.

use crate::history::{End, Event, History, Rename, Rng, Subject};

/// The effect of a change on a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preserves {
    /// The verdict stays the same.
    Verdict,
    /// A valid history stays valid.
    Valid,
    /// An invalid history stays invalid.
    Invalid,
}

/// A change to a history. Returns `None` if it does not apply.
pub type Change<S> =
    fn(&S, &mut Rng, &[Event<<S as Subject>::Call>]) -> Option<History<<S as Subject>::Call>>;

/// Returns all changes.
pub fn relations<S: Subject>() -> Vec<(&'static str, Preserves, Change<S>)> {
    vec![
        ("all instants later", Preserves::Verdict, |_, rng, h| {
            let by = rng.below(1 << 40);
            Some(timed(h, |t| t + by))
        }),
        ("time stretched", Preserves::Verdict, |_, rng, h| {
            let by = 2 + rng.below(1000);
            Some(timed(h, |t| t * by))
        }),
        ("other clients", Preserves::Verdict, |_, rng, h| {
            let by = rng.below(64) as u32;
            Some(changed(h, |e| e.client = (e.client ^ by) + 100))
        }),
        ("other keys", Preserves::Verdict, |s, rng, h| {
            let by = rng.below(8) as i64;
            renamed(s, h, &|key| key ^ by, &|value| value)
        }),
        ("other values", Preserves::Verdict, |s, rng, h| {
            let by = 1 + rng.below(1000) as i64;
            if s.is_ordered() || rng.one_in(2) {
                renamed(s, h, &|key| key, &|value| value * 3 + by)
            } else {
                // A bijection that does not preserve the order.
                renamed(s, h, &|key| key, &|value| value ^ by)
            }
        }),
        ("written down in another order", Preserves::Verdict, |_, rng, h| Some(shuffled(rng, h))),
        ("longer intervals", Preserves::Valid, |_, rng, h| Some(widened(rng, h))),
        ("shorter intervals", Preserves::Invalid, |_, rng, h| {
            Some(changed(h, |e| {
                let (a, b) = (rng.below(e.to - e.from + 1), rng.below(e.to - e.from + 1));
                (e.from, e.to) = (e.from + a.min(b), e.from + a.max(b));
            }))
        }),
        ("without an operation that did not happen", Preserves::Valid, |_, rng, h| {
            without(rng, h, |e| matches!(e.end, End::Fail | End::Unknown { happened: false }))
        }),
        ("without a failed operation", Preserves::Invalid, |_, rng, h| {
            without(rng, h, |e| e.end == End::Fail)
        }),
        ("without a read", Preserves::Valid, |s, rng, h| {
            without(rng, h, |e| {
                if e.end == End::Ok { s.reads(&e.call) } else { s.is_read_only(&e.call) }
            })
        }),
        ("without a read of unknown outcome", Preserves::Verdict, |s, rng, h| {
            without(rng, h, |e| s.is_read_only(&e.call) && matches!(e.end, End::Unknown { .. }))
        }),
        ("an unknown outcome", Preserves::Valid, |_, rng, h| {
            let mut h = h.to_vec();
            let at = any(rng, &h, |e| e.end == End::Ok)?;
            h[at].end = End::Unknown { happened: true };
            // A client stops after an unknown outcome.
            let client = h[at].client;
            let from = h[at].from;
            h.iter_mut()
                .filter(|e| e.client == client && e.from > from)
                .for_each(|e| e.client += 1000);
            Some(h)
        }),
        ("again, later, of other keys", Preserves::Verdict, |s, _, h| {
            let end = h.iter().map(|e| e.to).max()? + 1;
            with_copy(s, h, end)
        }),
        ("twice at once, of other keys", Preserves::Verdict, |s, _, h| with_copy(s, h, 1)),
    ]
}

fn changed<C: Clone>(history: &[Event<C>], change: impl FnMut(&mut Event<C>)) -> History<C> {
    let mut history = history.to_vec();
    history.iter_mut().for_each(change);
    history
}

fn timed<C: Clone>(history: &[Event<C>], time: impl Fn(u64) -> u64) -> History<C> {
    changed(history, |e| (e.from, e.to) = (time(e.from), time(e.to)))
}

fn renamed<S: Subject>(
    subject: &S,
    history: &[Event<S::Call>],
    key: Rename,
    value: Rename,
) -> Option<History<S::Call>> {
    let one = |e: &Event<S::Call>| {
        Some(Event { call: subject.renamed(&e.call, key, value)?, ..e.clone() })
    };
    history.iter().map(one).collect()
}

/// Shuffles the operations, but keeps those of a client in order. Without timestamps, that is the session order.
fn shuffled<C: Clone>(rng: &mut Rng, history: &[Event<C>]) -> History<C> {
    let mut history = history.to_vec();
    for _ in 0..4 * history.len() {
        let at = rng.index(history.len());
        if at > 0 && history[at - 1].client != history[at].client {
            history.swap(at - 1, at);
        }
    }
    history
}

/// Extends each interval into the idle time of its client.
fn widened<C: Clone>(rng: &mut Rng, history: &[Event<C>]) -> History<C> {
    let mut all = history.to_vec();
    for at in 0..all.len() {
        let client = all[at].client;
        let from = all[at].from;
        let to = all[at].to;
        let others = || all.iter().enumerate().filter(|(i, e)| *i != at && e.client == client);
        let before =
            others().filter(|(_, e)| e.to < from).map(|(_, e)| e.to + 1).max().unwrap_or(0);
        let after = others().filter(|(_, e)| e.from > to).map(|(_, e)| e.from - 1).min();
        let after = after.unwrap_or(to + 10_000);
        all[at].from = from - rng.below((from - before).min(10_000) + 1);
        all[at].to = to + rng.below(after - to + 1);
    }
    all
}

fn any<C>(
    rng: &mut Rng,
    history: &[Event<C>],
    predicate: impl Fn(&Event<C>) -> bool,
) -> Option<usize> {
    let all: Vec<usize> = (0..history.len()).filter(|at| predicate(&history[*at])).collect();
    (!all.is_empty()).then(|| all[rng.index(all.len())])
}

fn without<C: Clone>(
    rng: &mut Rng,
    history: &[Event<C>],
    predicate: impl Fn(&Event<C>) -> bool,
) -> Option<History<C>> {
    let at = any(rng, history, predicate)?;
    let mut history = history.to_vec();
    history.remove(at);
    Some(history)
}

/// Adds a copy of the history that starts `later`, with other keys, values and clients.
fn with_copy<S: Subject>(
    subject: &S,
    history: &[Event<S::Call>],
    later: u64,
) -> Option<History<S::Call>> {
    if !subject.has_keys() {
        return None;
    }
    let other = renamed(subject, history, &|key| key + 64, &|value| value + 1_000_000)?;
    let other = changed(&other, |e| {
        e.client += 5000;
        e.from += later;
        e.to += later;
    });
    Some([history.to_vec(), other].concat())
}
