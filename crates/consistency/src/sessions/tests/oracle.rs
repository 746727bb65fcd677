//! Implements the definitions of the module directly: tries every arbitration, and every set of visible writes for
//! each read.

use crate::sessions::Guarantee;
use firedrill_record::history::{Call, Operation, Outcome as End, Reply};

#[derive(Debug, Clone, Copy, PartialEq)]
enum StepKind {
    Write,
    /// The index of the write it read from; `None`: it returned nothing.
    Read(Option<usize>),
}

struct Act {
    operation: usize,
    session: usize,
    key: u32,
    kind: StepKind,
}

/// Steps in an order that respects each session.
struct Acts(Vec<Act>);

fn value_read(o: &Operation) -> Option<(u32, Option<i64>)> {
    match (&o.call, &o.outcome) {
        (Call::Read { key }, End::Ok(Reply::Value(value))) => Some((*key, *value)),
        (Call::Cas { key, from, .. }, _) => Some((*key, Some(*from))),
        _ => None,
    }
}

fn value_written(o: &Operation) -> Option<(u32, i64)> {
    match &o.call {
        Call::Write { key, value } => Some((*key, *value)),
        Call::Cas { key, to, .. } => Some((*key, *to)),
        _ => None,
    }
}

/// Extracts the steps. Returns `None` if a read returned an impossible value.
fn acts(operations: &[Operation]) -> Option<Acts> {
    let may = |o: &Operation| {
        value_written(o).is_some()
            && !matches!(o.outcome, End::Fail(_) | End::Ok(Reply::Swapped(false)))
    };
    let mut happened: Vec<bool> = operations.iter().map(|o| may(o) && o.outcome.is_ok()).collect();
    for _ in operations {
        for (i, writer) in operations.iter().enumerate() {
            let found = |(j, o): (usize, &Operation)| {
                (happened[j] || o.call.is_read())
                    && value_read(o)
                        .is_some_and(|(key, v)| v.map(|v| (key, v)) == value_written(writer))
            };
            if may(writer) && operations.iter().enumerate().any(found) {
                happened[i] = true;
            }
        }
    }
    let mut all = vec![];
    let mut operation_of = vec![];
    let mut turns = [0; 10];
    for (i, o) in operations.iter().enumerate() {
        let session = o.process as usize * 100 + turns[o.process as usize];
        if (happened[i] || o.call.is_read())
            && let Some((key, _)) = value_read(o)
        {
            all.push(Act { operation: i, session, key, kind: StepKind::Read(None) });
            operation_of.push(i);
        }
        if happened[i]
            && let Some((key, _)) = value_written(o)
        {
            all.push(Act { operation: i, session, key, kind: StepKind::Write });
            operation_of.push(i);
        }
        if matches!(o.outcome, End::Unknown(_)) && !o.call.is_read() {
            turns[o.process as usize] += 1;
        }
    }
    for at in 0..all.len() {
        let Some((key, Some(value))) = value_read(&operations[operation_of[at]]) else { continue };
        if all[at].kind == StepKind::Write {
            continue;
        }
        let writes = |b: &usize| {
            all[*b].kind == StepKind::Write
                && value_written(&operations[operation_of[*b]]) == Some((key, value))
        };
        let from = (0..all.len()).find(writes)?;
        if all[from].session == all[at].session && from > at {
            return None;
        }
        all[at].kind = StepKind::Read(Some(from));
    }
    Some(Acts(all))
}

type Relation = Vec<Vec<bool>>;

fn closure(mut relation: Relation) -> Relation {
    let n = relation.len();
    for k in 0..n {
        for a in 0..n {
            for b in 0..n {
                relation[a][b] |= relation[a][k] && relation[k][b];
            }
        }
    }
    relation
}

impl Acts {
    fn relation(&self, holds: impl Fn(usize, usize) -> bool) -> Relation {
        let n = self.0.len();
        (0..n).map(|a| (0..n).map(|b| holds(a, b)).collect()).collect()
    }
    fn so(&self, a: usize, b: usize) -> bool {
        self.0[a].session == self.0[b].session && a < b
    }
    fn found(&self, write: usize, read: usize) -> bool {
        self.0[read].kind == StepKind::Read(Some(write))
    }
    fn write(&self, a: usize) -> bool {
        self.0[a].kind == StepKind::Write
    }
    fn read(&self, a: usize) -> bool {
        !self.write(a)
    }
    /// Whether `b` is the write of a compare-and-set that read from `a`.
    fn swapped(&self, a: usize, b: usize) -> bool {
        let one = |r: usize| self.0[r].operation == self.0[b].operation;
        self.write(b) && self.any(|r| one(r) && self.found(a, r))
    }
    fn any(&self, is: impl Fn(usize) -> bool) -> bool {
        (0..self.0.len()).any(is)
    }

    /// Returns the order that the arbitration must respect.
    fn keeps(&self, guarantee: Guarantee) -> Relation {
        let causes = |all: bool| {
            closure(self.relation(|a, b| {
                self.found(a, b) || self.so(a, b) && (all || self.read(a) && self.write(b))
            }))
        };
        match guarantee {
            Guarantee::MonotonicWrites | Guarantee::Pram => self.relation(|a, b| self.so(a, b)),
            Guarantee::WritesFollowReads => causes(false),
            Guarantee::Causal => causes(true),
            _ => self.relation(|_, _| false),
        }
    }

    /// Returns which writes must be visible to which reads.
    fn visible(&self, guarantee: Guarantee) -> Relation {
        let own_write = |w, r| self.so(w, r);
        let clocks_at_read = |w, r| self.any(|r0| self.found(w, r0) && self.so(r0, r));
        let up_to = |r0, r| r0 == r || self.so(r0, r);
        let brought = |w, r| {
            self.any(|w2| {
                self.write(w2)
                    && self.so(w, w2)
                    && self.any(|r0| self.found(w2, r0) && up_to(r0, r))
            })
        };
        // Writes that a session read before its own write, transitively.
        let led =
            closure(self.relation(|w, w2| {
                self.write(w2) && self.any(|r| self.found(w, r) && self.so(r, w2))
            }));
        let followed = |w: usize, r| {
            self.any(|w2| led[w][w2] && self.any(|r0| self.found(w2, r0) && up_to(r0, r)))
        };
        let before = self.keeps(Guarantee::Causal);
        self.relation(|w, r| {
            self.write(w)
                && self.read(r)
                && match guarantee {
                    Guarantee::ReadYourWrites => own_write(w, r),
                    Guarantee::MonotonicReads => clocks_at_read(w, r),
                    Guarantee::MonotonicWrites => brought(w, r),
                    Guarantee::WritesFollowReads => followed(w, r),
                    Guarantee::Pram => own_write(w, r) || clocks_at_read(w, r) || brought(w, r),
                    Guarantee::Causal => before[w][r],
                }
        })
    }

    /// Whether this arbitration explains all reads, with some set of visible writes for each.
    fn explains(&self, order: &[usize], keeps: &Relation, must: &Relation) -> bool {
        let kept = |(i, a): (usize, &usize)| {
            order[..i].iter().all(|b| {
                let same =
                    self.0[*a].session == self.0[*b].session && self.0[*a].key == self.0[*b].key;
                !(keeps[*a][*b] || same && a < b || self.swapped(*a, *b))
            })
        };
        if !order.iter().enumerate().all(kept) {
            return false;
        }
        (0..self.0.len()).all(|read| match self.0[read].kind {
            StepKind::Write => true,
            StepKind::Read(found) => self.is_explained(order, must, read, found),
        })
    }

    fn is_explained(
        &self,
        order: &[usize],
        must: &Relation,
        read: usize,
        found: Option<usize>,
    ) -> bool {
        let key_writes: Vec<usize> =
            order.iter().copied().filter(|w| self.0[*w].key == self.0[read].key).collect();
        (0..1_u32 << key_writes.len()).any(|set| {
            let visible = |i: usize| set & (1 << i) != 0;
            let enough = (0..key_writes.len()).all(|i| visible(i) || !must[key_writes[i]][read]);
            let last = (0..key_writes.len()).rev().find(|i| visible(*i)).map(|i| key_writes[i]);
            enough && last == found
        })
    }
}

/// Whether the history satisfies the guarantee.
pub fn keeps(operations: &[Operation], guarantee: Guarantee) -> bool {
    let Some(acts) = acts(operations) else { return false };
    let writes: Vec<usize> = (0..acts.0.len()).filter(|a| acts.write(*a)).collect();
    let keeps = acts.keeps(guarantee);
    let must = acts.visible(guarantee);
    any_order(&mut vec![], &writes, &|order| acts.explains(order, &keeps, &must))
}

fn any_order(prefix: &mut Vec<usize>, all: &[usize], is: &dyn Fn(&[usize]) -> bool) -> bool {
    if prefix.len() == all.len() {
        return is(prefix);
    }
    all.iter().any(|next| {
        if prefix.contains(next) {
            return false;
        }
        prefix.push(*next);
        let found = any_order(prefix, all, is);
        prefix.pop();
        found
    })
}
