//! A fast check that neither orders nor copies the operations. If each value is set once and there is no
//! compare-and-set, the zones of the values decide. If the register is not linearizable, the operations on two
//! values prove it.

use super::gather::{Accesses, NumberedAccesses};
use super::model::Op;
use super::numbers::Numbers;
use super::zones::{self, CULPRIT_ROUNDS, PlainVerdict, ValueZones, Zones};

/// Result of the fast check.
#[derive(Debug)]
pub(super) enum FastVerdict {
    Linearizable,
    /// A subset of the operations that has no linearization, and their indexes. The subset and the whole history
    /// become illegal at the same return.
    Broken(Vec<Op>, Vec<u32>),
    Undecided,
}

/// Checks a register with this initial value.
pub(super) fn fast_path(all: Accesses, initial: Option<i64>) -> (NumberedAccesses, FastVerdict) {
    let mut zones = ValueZones::default();
    let all = all.numbered(initial, |op| zones.add(op));
    let verdict = decide(&all, zones);
    (all, verdict)
}

fn decide(all: &NumberedAccesses, mut zones: ValueZones) -> FastVerdict {
    for _ in 0..CULPRIT_ROUNDS {
        let (a, b) = match zones.verdict() {
            PlainVerdict::Linearizable => return FastVerdict::Linearizable,
            PlainVerdict::Broken(a, b) => (a, b),
            PlainVerdict::Undecided => break,
        };
        let subset = all.on_values([a, b]);
        let mut values = Numbers::new(Some(0), subset.len());
        let mut number = |value| values.number(i64::from(value));
        let renumbered =
            |(at, op): (usize, Op)| (Op { call: op.call.renumbered(&mut number), ..op }, at as u32);
        let (ops, indexes): (Vec<Op>, Vec<u32>) = subset.each().map(renumbered).unzip();
        let Zones::Broken(culprits) = zones::judge(&ops) else { break };
        let at = zones::first_broken(&ops, culprits);
        let end = subset.each().nth(at).and_then(|(at, op)| Some((op.returned?, at)));
        if zones.was_legal_before([a, b], subset.each(), all.each(), end) {
            return FastVerdict::Broken(ops, indexes);
        }
    }
    FastVerdict::Undecided
}
