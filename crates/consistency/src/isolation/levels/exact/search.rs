//! Searches for a version order without a cycle of instants.
//!
//! The search keeps all instants in an order that agrees with the known edges and the choices so far. If two chains
//! of versions overlap in it, the search chooses one to come first and adjusts the order. If that closes a cycle, it
//! learns that the choices in the cycle exclude each other (conflict-driven learning, after Marques-Silva & Sakallah,
//! "GRASP", 1999). When no chains overlap, the order of instants is the proof. Most pairs of chains never need a
//! choice.
//!
//! The worst case is exponential, because the problem is NP-complete (Papadimitriou 1979). A step is a visited
//! instant or an examined chain.

use std::collections::HashMap;

use super::choices::{Choices, Conflict, Literal, Source};
use super::known::{Known, Link};
use super::order::{Order, Path};
use super::part::Part;
use crate::Budget;
use crate::isolation::writes::NONE;

/// The result of a search.
#[derive(Debug)]
pub enum Answer {
    /// An order exists: the position of each instant.
    Yes(Vec<u32>),
    /// No order exists. These transactions are sufficient to show it.
    No(Vec<u32>),
    /// The budget ran out. Of `keys` keys, `open` still have no version order.
    GaveUp { keys: usize, open: usize },
}

/// The default memory limit for learned clauses and cycles, in bytes.
const BYTES_MAX: usize = 512 << 20;

/// The number of steps between two checks of the budget.
const BUDGET_CHECK_INTERVAL: u64 = 20_000;

struct Search<'a> {
    part: &'a Part,
    known: &'a Known,
    order: Order,
    choices: Choices,
    /// The number of the choice between two chains.
    numbers: HashMap<(u32, u32), u32>,
    pairs: Vec<(u32, u32)>,
    /// The number of edges before each choice.
    edges: Vec<usize>,
    /// Keys whose chains may overlap.
    worklist: Vec<u32>,
    is_scheduled: Vec<bool>,
    /// Pairs of chains that overlapped when their key was examined.
    found: Vec<(u32, u32)>,
    /// The transactions of each cycle found so far.
    cycles: Vec<Vec<u32>>,
    /// The memory that `cycles` uses, in bytes.
    bytes_used: usize,
}

/// Searches for an order. `rank` determines the initial order of instants.
pub fn search(part: &Part, known: &Known, rank: &[u64], budget: &mut Budget) -> Answer {
    let (order, cycle) = Order::new(known.nodes, &known.links, rank);
    let keys = part.keys.len();
    let mut search = Search {
        part,
        known,
        order,
        choices: Choices::default(),
        numbers: HashMap::new(),
        pairs: vec![],
        edges: vec![],
        worklist: (0..keys as u32).collect(),
        is_scheduled: vec![true; keys],
        found: vec![],
        cycles: vec![],
        bytes_used: 0,
    };
    match cycle {
        Some(cycle) => Answer::No(search.involved(&cycle, None)),
        None => search.run(budget),
    }
}

impl Search<'_> {
    fn run(&mut self, budget: &mut Budget) -> Answer {
        let bytes = budget.bytes(BYTES_MAX);
        let mut charged_steps = 0;
        loop {
            if self.order.steps - charged_steps >= BUDGET_CHECK_INTERVAL.min(budget.steps) {
                budget.steps = budget.steps.saturating_sub(self.order.steps - charged_steps);
                charged_steps = self.order.steps;
                if budget.is_spent() || self.choices.bytes() + self.bytes_used > bytes {
                    return self.gave_up();
                }
            }
            let Some(literal) = self.next() else {
                return Answer::Yes(std::mem::take(&mut self.order.place));
            };
            self.choices.decide();
            let mut pending_conflict = self.choose(literal, None);
            loop {
                pending_conflict = pending_conflict.or_else(|| self.follow());
                let Some(conflict) = pending_conflict else { break };
                let Some(learned) = self.choices.learn(&conflict) else {
                    return self.refutation(&conflict);
                };
                self.back(learned.level);
                let literal = learned.clause[0];
                let reason = self.choices.add(learned);
                pending_conflict = self.choose(literal, Some(reason));
            }
        }
    }

    /// Makes a choice and updates the order of instants. Returns a conflict if that closes a cycle.
    fn choose(&mut self, literal: Literal, reason: Option<u32>) -> Option<Conflict> {
        self.edges.push(self.order.len());
        self.choices.set(literal, reason);
        let (mut one, mut other) = self.pairs[literal.choice() as usize];
        if literal.is_second() {
            std::mem::swap(&mut one, &mut other);
        }
        for link in self.before(one, other).into_iter().flatten() {
            if let Err(path) = self.order.add(link.from, link.to, literal.choice()) {
                return Some(self.conflict(literal, &path));
            }
        }
        self.schedule_moved();
        None
    }

    /// Makes all choices that follow from earlier ones.
    fn follow(&mut self) -> Option<Conflict> {
        loop {
            match self.choices.follow() {
                Ok(None) => return None,
                Ok(Some((literal, reason))) => {
                    if let Some(conflict) = self.choose(literal, Some(reason)) {
                        return Some(conflict);
                    }
                }
                Err(conflict) => return Some(conflict),
            }
        }
    }

    /// Creates a conflict from the choices in a cycle.
    fn conflict(&mut self, literal: Literal, path: &Path) -> Conflict {
        let mut clause = vec![literal.not()];
        for edge in path {
            let (.., choice) = self.order.edge(*edge);
            clause.extend(self.choices.assigned(choice).map(Literal::not));
        }
        clause.sort_unstable();
        clause.dedup();
        let txns = self.involved(path, Some(literal.choice()));
        self.bytes_used += txns.capacity() * 4 + 24;
        self.cycles.push(txns);
        Conflict { clause, source: Source::Cycle(self.cycles.len() as u32 - 1) }
    }

    /// Undoes all choices above a level.
    fn back(&mut self, level: u32) {
        let undone = self.choices.back(level);
        let left = self.edges.len() - undone.len();
        if let Some(edges) = self.edges.get(left) {
            self.order.truncate(*edges);
        }
        self.edges.truncate(left);
        for literal in undone {
            let (chain, _) = self.pairs[literal.choice() as usize];
            self.schedule(self.known.key_of[chain as usize]);
        }
        self.schedule_moved();
    }

    fn schedule(&mut self, key: u32) {
        if !std::mem::replace(&mut self.is_scheduled[key as usize], true) {
            self.worklist.push(key);
        }
    }

    /// Schedules the keys whose instants moved.
    fn schedule_moved(&mut self) {
        for node in std::mem::take(&mut self.order.moved) {
            match self.known.owner(node) {
                Ok(txn) => self.part.written.row(txn).iter().for_each(|key| self.schedule(*key)),
                Err((_, key)) => self.schedule(key),
            }
        }
    }

    /// Returns the next choice: two chains that overlap, with the one that needs the smaller change first.
    fn next(&mut self) -> Option<Literal> {
        loop {
            while let Some((one, other)) = self.found.pop() {
                let literal = self.literal(one, other);
                if self.choices.assigned(literal.choice()).is_some() {
                    continue;
                }
                let late = self.overlap(one, other);
                let reversed = self.overlap(other, one);
                if late > 0 && reversed > 0 {
                    return Some(if late <= reversed { literal } else { literal.not() });
                }
            }
            if self.worklist.is_empty() {
                return None;
            }
            for key in std::mem::take(&mut self.worklist) {
                self.is_scheduled[key as usize] = false;
                self.find_overlaps(key);
            }
        }
    }

    /// Finds neighbouring chains of a key that overlap.
    fn find_overlaps(&mut self, key: u32) {
        let place = &self.order.place;
        let end = |chain: &u32| {
            let chain = &self.known.chains[*chain as usize];
            place[self.known.commit(chain.tail) as usize]
        };
        let mut chains: Vec<u32> = self.known.chains(key).collect();
        chains.sort_unstable_by_key(end);
        self.order.steps += chains.len() as u64;
        let pairs = chains.windows(2).map(|pair| (pair[0], pair[1]));
        let overlapping: Vec<_> = pairs.filter(|(a, b)| self.overlap(*a, *b) > 0).collect();
        self.found.extend(overlapping);
    }

    /// Returns by how many positions chain `one` is too late to come before chain `other`.
    fn overlap(&self, one: u32, other: u32) -> u32 {
        let place = |node: u32| self.order.place[node as usize];
        let links = self.before(one, other).into_iter().flatten();
        links.map(|link| place(link.from).saturating_sub(place(link.to))).max().unwrap_or(0)
    }

    fn before(&self, one: u32, other: u32) -> [Option<Link>; 2] {
        let chains = &self.known.chains;
        let key = self.known.key_of[one as usize];
        self.known.before(&chains[one as usize], &chains[other as usize], key)
    }

    /// Returns the literal for "`one` comes before `other`".
    fn literal(&mut self, one: u32, other: u32) -> Literal {
        let pair = (one.min(other), one.max(other));
        let choice = *self.numbers.entry(pair).or_insert_with(|| {
            self.pairs.push(pair);
            self.choices.new_choice()
        });
        Literal::new(choice, one > other)
    }

    /// Returns the transactions of a cycle, and those at the ends of the chains whose order it depends on.
    fn involved(&self, path: &Path, choice: Option<u32>) -> Vec<u32> {
        let edges = path.iter().map(|edge| self.order.edge(*edge));
        let nodes = edges.clone().flat_map(|(from, to, _)| [from, to]);
        let owner = |node| self.known.owner(node).unwrap_or_else(|(writer, _)| writer);
        let choices = edges.map(|(.., choice)| choice).chain(choice);
        let pairs = choices.filter_map(|choice| self.pairs.get(choice as usize));
        let chains = pairs.flat_map(|(one, other)| [one, other]);
        let ends = chains.flat_map(|chain| {
            let chain = self.known.chains[*chain as usize];
            [chain.head, chain.tail]
        });
        let mut txns: Vec<u32> = nodes.map(owner).chain(ends).filter(|t| *t != NONE).collect();
        txns.sort_unstable();
        txns.dedup();
        txns
    }

    fn refutation(&self, conflict: &Conflict) -> Answer {
        let cycles = self.choices.cycles(conflict).into_iter();
        let mut txns: Vec<u32> =
            cycles.flat_map(|cycle| &self.cycles[cycle as usize]).copied().collect();
        txns.sort_unstable();
        txns.dedup();
        Answer::No(txns)
    }

    fn gave_up(&mut self) -> Answer {
        let keys = self.part.keys.len();
        let mut open = 0;
        for key in 0..keys as u32 {
            self.found.clear();
            self.find_overlaps(key);
            open += usize::from(!self.found.is_empty());
        }
        Answer::GaveUp { keys, open }
    }
}
