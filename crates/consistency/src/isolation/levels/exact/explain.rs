//! Explains why no order exists for a few transactions. Prefers a cycle of known edges, then two writers of the same
//! key with a cycle for either order of them. Otherwise it lists the transactions.

use std::collections::VecDeque;

use super::known::{Known, Link};
use super::part::Part;
use crate::isolation::cycles::{Hop, classify};
use crate::isolation::graph::Label;
use crate::isolation::proof::{Dependency, Order, Proof, Step, steps};
use crate::isolation::writes::NONE;
use crate::isolation::{Anomaly, Evidence};

/// The maximum number of keys to list, and of transactions among which a cycle is searched.
const LISTED_MAX: usize = 64;

/// Builds the evidence.
pub fn explain(part: &Part, known: &Known) -> Evidence {
    let explainer = Explainer { part, known, out: outgoing_links(known) };
    if part.txns.len() > LISTED_MAX {
        return explainer.no_order();
    }
    let cycles = known.links.iter().filter_map(|link| explainer.cycle(link));
    match cycles.min_by_key(Vec::len) {
        Some(cycle) => explainer.known_cycle(&cycle, false),
        None => explainer.either_order().unwrap_or_else(|| explainer.no_order()),
    }
}

/// The contradiction that follows if one version came before another.
struct Side {
    first: u32,
    second: u32,
    key: u32,
    /// The cycle.
    hops: Vec<Hop>,
}

impl Side {
    /// Whether sessions and reads alone show the contradiction. Then the opposite order is known.
    fn is_plain(&self) -> bool {
        let (last, others) = self.hops.split_last().map_or((None, &[][..]), |(l, o)| (Some(l), o));
        let plain = |hop: &Hop| matches!(hop.label, Label::Wr | Label::Process);
        last.is_some_and(|last| last.label == Label::Ww) && others.iter().all(plain)
    }
}

struct Explainer<'a> {
    part: &'a Part,
    known: &'a Known,
    /// The edges that leave each instant.
    out: Vec<Vec<Link>>,
}

fn outgoing_links(known: &Known) -> Vec<Vec<Link>> {
    let mut out = vec![vec![]; known.nodes as usize];
    known.links.iter().for_each(|link| out[link.from as usize].push(*link));
    out
}

impl Explainer<'_> {
    /// Returns the shortest cycle that ends with this edge.
    fn cycle(&self, first: &Link) -> Option<Vec<Hop>> {
        let mut by: Vec<Option<Link>> = vec![None; self.out.len()];
        let mut queue = VecDeque::from([first.to]);
        while let Some(node) = queue.pop_front() {
            for link in &self.out[node as usize] {
                if by[link.to as usize].is_none() && link.to != first.to {
                    by[link.to as usize] = Some(*link);
                    queue.push_back(link.to);
                }
            }
        }
        let mut path = vec![*first];
        let mut node = first.from;
        while node != first.to {
            let link = by[node as usize]?;
            path.push(link);
            node = link.from;
        }
        path.reverse();
        // Edges within a transaction add no information.
        let hops = path.iter().filter(|link| link.label != Label::Inner).filter_map(|link| {
            let txn = self.known.owner(link.from).ok()?;
            Some(Hop { txn, label: link.label, key: link.key })
        });
        Some(hops.collect())
    }

    /// Converts a cycle to steps of the whole history. `assumed`: its last edge is the assumed order of versions.
    fn steps(&self, hops: &[Hop], assumed: bool) -> Vec<Step> {
        let global_key = |key: u32| self.part.keys[key as usize];
        let dependency = |txn: u32, _, label, key: u32| match label {
            Label::Process => Dependency::SameSession,
            Label::Wr => Dependency::WriteRead { key: global_key(key), version: None },
            Label::Rw => Dependency::ReadOlder { key: global_key(key) },
            _ => {
                let is_initial = self.part.reads.row(txn).contains(&(key, NONE));
                Dependency::Replaced { key: global_key(key), is_initial }
            }
        };
        let mut steps = steps(hops, dependency);
        if assumed
            && let Some(Step { dependency, .. }) = steps.last_mut()
            && let Dependency::Replaced { key, .. } = *dependency
        {
            *dependency = Dependency::Assumed { key };
        }
        steps.iter_mut().for_each(|step| step.txn = self.part.txns[step.txn as usize]);
        steps
    }

    fn evidence(&self, anomaly: Anomaly, proof: Proof) -> Evidence {
        Evidence { anomaly, txns: self.part.txns.clone(), proof }
    }

    fn known_cycle(&self, hops: &[Hop], assumed: bool) -> Evidence {
        let steps = self.steps(hops, assumed);
        self.evidence(classify(hops), Proof::Cycle { steps, since: None })
    }

    /// Finds two chains neither of which can come first. Returns the pair with the shortest explanation.
    fn either_order(&self) -> Option<Evidence> {
        let key_of = &self.known.key_of;
        let chains = 0..key_of.len();
        let pairs = chains.flat_map(|a| (a + 1..key_of.len()).map(move |b| (a, b)));
        let pairs = pairs.filter(|(a, b)| key_of[*a] == key_of[*b]);
        let both = pairs.filter_map(|(a, b)| Some([self.side(a, b)?, self.side(b, a)?]));
        let [one, other] = both.min_by_key(|[one, other]| one.hops.len() + other.hops.len())?;
        Some(match (one.is_plain(), other.is_plain()) {
            (true, _) => self.known_order(&one, &other),
            (_, true) => self.known_order(&other, &one),
            _ => self.neither_first(&one, &other),
        })
    }

    /// Returns the contradiction if chain `one` came before chain `other`.
    fn side(&self, one: usize, other: usize) -> Option<Side> {
        let key = self.known.key_of[one];
        let chains = &self.known.chains;
        let links = self.known.before(&chains[one], &chains[other], key);
        let cycles = links.iter().flatten().filter_map(|link| self.cycle(link));
        let hops = cycles.min_by_key(Vec::len)?;
        Some(Side { first: chains[one].tail, second: chains[other].head, key, hops })
    }

    /// Returns the two writers, with the steps of the contradiction.
    fn order(&self, side: &Side) -> Order {
        Order {
            first: self.part.txns[side.first as usize],
            second: self.part.txns[side.second as usize],
            key: self.part.keys[side.key as usize],
            steps: self.steps(&side.hops, true),
        }
    }

    /// Explains a contradiction where sessions and reads determine the order of two versions, and a cycle contradicts
    /// that order.
    fn known_order(&self, known_side: &Side, contradicted: &Side) -> Evidence {
        let Order { first, second, key, .. } = self.order(contradicted);
        let since = Some(Order { first, second, key, steps: self.order(known_side).steps });
        let steps = self.steps(&contradicted.hops, true);
        self.evidence(classify(&contradicted.hops), Proof::Cycle { steps, since })
    }

    fn neither_first(&self, one: &Side, other: &Side) -> Evidence {
        let names = [one, other].map(|side| classify(&side.hops));
        let anomaly = if names[0] == names[1] { names[0] } else { self.anomaly() };
        self.evidence(anomaly, Proof::NeitherFirst([self.order(one), self.order(other)]))
    }

    /// The contradiction exists in any version order, so use the weakest name.
    fn anomaly(&self) -> Anomaly {
        let in_session = (0..self.part.len()).any(|txn| self.part.follows(txn));
        match (self.known.split, in_session) {
            (true, false) => Anomaly::GNonadjacentItem,
            (true, true) => Anomaly::GNonadjacentItemProcess,
            (false, false) => Anomaly::G2Item,
            (false, true) => Anomaly::G2ItemProcess,
        }
    }

    fn no_order(&self) -> Evidence {
        // Keys with a single chain have a known order.
        let open = self.known.key_of.chunk_by(|a, b| a == b).filter(|chains| chains.len() > 1);
        let keys = open.take(LISTED_MAX).map(|chains| self.part.keys[chains[0] as usize]);
        self.evidence(self.anomaly(), Proof::NoOrder(keys.collect()))
    }
}
