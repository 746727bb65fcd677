//! Collects the requirements of a guarantee: pairs of writes that the arbitration must order, and reads that must not
//! return nothing. Includes only the pairs that imply all others.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::clocks::{self, ReadClocks};
use super::cover::{Cover, Groups};
use super::cycle::{Edge, NO_READER};
use super::steps::{History, Kind, NOTHING};
use super::{Guarantee, Undecided};

/// The maximum number of pairs: 1 GiB with their index.
const EDGES_MAX: usize = 1 << 26;

/// The maximum number of invalid empty reads that are collected, to report the simplest.
const MISSED_MAX: usize = 16;

/// The requirements.
pub struct Required {
    pub nodes: usize,
    pub edges: Vec<Edge>,
    /// Pairs of a write that must be visible and a read of its key that returned nothing.
    pub missed: Vec<(u32, u32)>,
}

/// Collects the requirements of a guarantee for a history.
pub fn collect(history: &History, guarantee: Guarantee) -> Result<Required, Undecided> {
    let nodes = history.steps.len();
    let mut all = Required { nodes, edges: vec![], missed: vec![] };
    all.order_of_swaps(history);
    match guarantee {
        Guarantee::ReadYourWrites => {
            all.order_of_keys(history);
            all.read_your_writes(history)?;
        }
        Guarantee::MonotonicReads => {
            all.order_of_keys(history);
            all.monotonic_reads(history)?;
        }
        Guarantee::MonotonicWrites | Guarantee::Pram => {
            all.order_of_writes(history);
            all.prefixes(history, guarantee == Guarantee::Pram)?;
        }
        Guarantee::WritesFollowReads => {
            all.order_of_keys(history);
            all.order_of_causes(history, false);
            all.dependencies(history)?;
        }
        Guarantee::Causal => {
            all.order_of_causes(history, true);
            all.causes(history)?;
        }
    }
    Ok(all)
}

/// The last relevant step on each key in the current session.
struct Last(Vec<(u32, u32)>);

impl Last {
    fn new(history: &History) -> Last {
        Last(vec![(NOTHING, NOTHING); history.keys])
    }
    fn get(&self, session: u32, key: u32) -> Option<u32> {
        let (last_session, step) = self.0[key as usize];
        (last_session == session).then_some(step)
    }
    fn set(&mut self, session: u32, key: u32, step: u32) {
        self.0[key as usize] = (session, step);
    }
}

impl Required {
    fn add(&mut self, from: u32, to: u32, by: u32) -> Result<(), Undecided> {
        if self.edges.len() >= EDGES_MAX {
            return Err(Undecided::TooManyPairs(EDGES_MAX));
        }
        self.edges.push(Edge { from, to, by });
        Ok(())
    }

    fn structure(&mut self, from: u32, to: u32) {
        self.edges.push(Edge { from, to, by: NO_READER });
    }

    /// Requires that a read sees this write of its key.
    fn sees(&mut self, history: &History, read: u32, write: u32) -> Result<(), Undecided> {
        match history.found(read) {
            Some(found) if found == write => Ok(()),
            Some(found) => self.add(write, found, read),
            None => {
                if self.missed.len() < MISSED_MAX {
                    self.missed.push((write, read));
                }
                Ok(())
            }
        }
    }

    /// A successful compare-and-set comes after the write that it read.
    fn order_of_swaps(&mut self, history: &History) {
        for (at, pair) in history.steps.windows(2).enumerate() {
            let (Kind::Read(from), Kind::Write) = (pair[0].kind, pair[1].kind) else { continue };
            if pair[0].operation == pair[1].operation && from != NOTHING {
                self.structure(from, at as u32 + 1);
            }
        }
    }

    /// The writes of a session to one key keep their order.
    fn order_of_keys(&mut self, history: &History) {
        let mut last = Last::new(history);
        for (at, step) in history.steps.iter().enumerate() {
            if step.kind == Kind::Write {
                if let Some(before) = last.get(step.session, step.key) {
                    self.structure(before, at as u32);
                }
                last.set(step.session, step.key, at as u32);
            }
        }
    }

    /// All writes of a session keep their order.
    fn order_of_writes(&mut self, history: &History) {
        let mut last = (NOTHING, NOTHING);
        for (at, step) in history.steps.iter().enumerate() {
            if step.kind == Kind::Write {
                if last.0 == step.session {
                    self.structure(last.1, at as u32);
                }
                last = (step.session, at as u32);
            }
        }
    }

    /// A write comes before the later writes of the sessions that read it. `all`: so do those sessions' own earlier
    /// writes.
    fn order_of_causes(&mut self, history: &History, all: bool) {
        let mut last = (NOTHING, NOTHING);
        for (at, step) in history.steps.iter().enumerate() {
            let at = at as u32;
            if last.0 == step.session {
                self.structure(last.1, at);
            }
            if let Some(found) = history.found(at) {
                self.structure(found, at);
            }
            if all || step.kind != Kind::Write {
                last = (step.session, at);
            }
        }
    }

    /// Read-your-writes. The session's last write to the key implies the earlier ones.
    fn read_your_writes(&mut self, history: &History) -> Result<(), Undecided> {
        let mut last = Last::new(history);
        for (at, step) in history.steps.iter().enumerate() {
            match (step.kind, last.get(step.session, step.key)) {
                (Kind::Write, _) => last.set(step.session, step.key, at as u32),
                (Kind::Read(_), Some(last_write)) => self.sees(history, at as u32, last_write)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Monotonic reads. The last write that was read implies those that were read before.
    fn monotonic_reads(&mut self, history: &History) -> Result<(), Undecided> {
        let mut last = Last::new(history);
        for (at, step) in history.steps.iter().enumerate() {
            if step.kind == Kind::Write {
                continue;
            }
            if let Some(before) = last.get(step.session, step.key) {
                self.sees(history, at as u32, before)?;
            }
            if let Some(found) = history.found(at as u32) {
                last.set(step.session, step.key, found);
            }
        }
        Ok(())
    }

    /// Monotonic writes: the reader must see each session's writes before the last one that it read from that
    /// session. `pram`: including that write, and all of the reader's own writes.
    fn prefixes(&mut self, history: &History, pram: bool) -> Result<(), Undecided> {
        let writers = Groups::new(history, |step| history.step(step).kind == Kind::Write);
        let mut last_required = vec![NOTHING; history.steps.len()];
        let mut clock = vec![0_u32; history.sessions()];
        for session in 0..history.sessions() as u32 {
            clock.fill(0);
            for read in history.session(session) {
                let Kind::Read(found) = history.step(read).kind else { continue };
                if pram {
                    clock[session as usize] = read;
                }
                self.require_clock(
                    history,
                    &writers,
                    &mut last_required,
                    ReadClocks { read, clock: &clock, known: &[] },
                )?;
                if found != NOTHING {
                    let bound = &mut clock[history.step(found).session as usize];
                    *bound = (*bound).max(found + u32::from(pram));
                }
            }
        }
        Ok(())
    }

    /// Causal consistency: the reader must see all writes that precede the read.
    fn causes(&mut self, history: &History) -> Result<(), Undecided> {
        let writers = Groups::new(history, |step| history.step(step).kind == Kind::Write);
        let mut last_required = vec![NOTHING; history.steps.len()];
        // If the walk stops at a cycle, the order of causes already reports that cycle.
        clocks::walk(history, true, |clocks_at_read| {
            self.require_clock(history, &writers, &mut last_required, clocks_at_read)
        })?;
        Ok(())
    }

    /// Requires that a read sees the writes of its key in its clock. The last one of each session implies the earlier
    /// ones.
    fn require_clock(
        &mut self,
        history: &History,
        writers: &Groups,
        last_required: &mut [u32],
        clocks_at_read: ReadClocks,
    ) -> Result<(), Undecided> {
        let found = history.found(clocks_at_read.read);
        for place in writers.of_key(history.step(clocks_at_read.read).key) {
            let group = writers.group(place);
            let session = group.session as usize;
            let bound = clocks_at_read.clock[session];
            if bound <= clocks_at_read.known.get(session).copied().unwrap_or(0) {
                continue; // The value read already comes after these writes.
            }
            let Some(last) = writers.before(group, bound).checked_sub(1) else { continue };
            let write = writers.items[group.from as usize + last];
            let is_implied =
                found.is_some_and(|f| history.step(f).session == group.session && write <= f);
            if is_implied || found.is_some_and(|found| last_required[write as usize] == found) {
                continue;
            }
            last_required[write as usize] = found.unwrap_or(NOTHING);
            self.sees(history, clocks_at_read.read, write)?;
        }
        Ok(())
    }

    /// Writes-follow-reads: the reader must see what each session had read, up to the position in the clock.
    fn dependencies(&mut self, history: &History) -> Result<(), Undecided> {
        let finders = Finders::new(history, &mut self.edges);
        self.nodes = finders.cover.nodes();
        clocks::walk(history, false, |clocks_at_read| {
            self.depends(history, &finders, clocks_at_read)
        })?;
        Ok(())
    }

    fn depends(
        &mut self,
        history: &History,
        finders: &Finders,
        clocks_at_read: ReadClocks,
    ) -> Result<(), Undecided> {
        let read = clocks_at_read.read;
        let found = history.found(clocks_at_read.read);
        for place in finders.groups.of_key(history.step(read).key) {
            let group = finders.groups.group(place);
            let session = group.session as usize;
            let bound = clocks_at_read.clock[session];
            let known = clocks_at_read.known.get(session).copied().unwrap_or(0);
            if bound <= known {
                continue;
            }
            let row = finders.cover.row(place);
            let from = finders.before(place, known);
            let to = finders.before(place, bound);
            let Some(found) = found else {
                row[..to].first().map_or(Ok(()), |write| self.sees(history, read, *write))?;
                continue;
            };
            let found_at = finders.places.get(&(place as u32, found)).map(|at| *at as usize);
            let found_at = found_at.filter(|found_at| (from..to).contains(found_at)).unwrap_or(to);
            let mut nodes = vec![];
            finders.cover.for_each_node(place, from, found_at, |node| nodes.push(node));
            finders
                .cover
                .for_each_node(place, found_at + 1, to.max(found_at + 1), |node| nodes.push(node));
            nodes.into_iter().try_for_each(|node| self.add(node, found, read))?;
        }
        Ok(())
    }
}

/// The writes that each session read on each key, without repetitions, in the order of reading.
struct Finders {
    /// The first read of each write, by key and session.
    groups: Groups,
    /// The writes that these reads returned, with a row for each group.
    cover: Cover,
    /// The position in its row, by group and write.
    places: HashMap<(u32, u32), u32, RandomState>,
}

impl Finders {
    fn new(history: &History, edges: &mut Vec<Edge>) -> Finders {
        let mut first: HashMap<(u32, u32), (), RandomState> = HashMap::default();
        let mut is_first = vec![false; history.steps.len()];
        for (at, step) in history.steps.iter().enumerate() {
            if let Some(found) = history.found(at as u32) {
                is_first[at] = first.insert((step.session, found), ()).is_none();
            }
        }
        drop(first);
        let groups = Groups::new(history, |step| is_first[step as usize]);
        let mut cover = Cover::new(history.steps.len() as u32);
        let mut places = HashMap::default();
        for place in 0..groups.len() {
            let group = groups.group(place);
            let reads = &groups.items[group.from as usize..group.to as usize];
            let row: Vec<u32> = reads.iter().filter_map(|read| history.found(*read)).collect();
            for (at, write) in row.iter().enumerate() {
                places.insert((place as u32, *write), at as u32);
            }
            cover.push(&row, edges);
        }
        Finders { groups, cover, places }
    }

    fn before(&self, place: usize, step: u32) -> usize {
        self.groups.before(self.groups.group(place), step)
    }
}
