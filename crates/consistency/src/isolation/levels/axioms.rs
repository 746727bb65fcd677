//! Derives the commit order from the axiom of each level. Returns only the pairs that imply all others.

use super::super::proof::VerdictReason;
use super::super::writes::NONE;
use super::{Before, Checker};
use crate::Budget;

/// The default memory limit for all vector clocks together, in bytes.
const BYTES_MAX: usize = 512 << 20;

impl Checker<'_> {
    /// Read committed: if a transaction reads from `u`, and later reads from `v` a key that `u` also wrote, then `u`
    /// committed before `v`.
    pub(super) fn read_committed(&self) -> Vec<Before> {
        let mut before = vec![];
        let mut last: Vec<(u32, u32)> = vec![(NONE, NONE); self.history.keys()];
        let mut places: Vec<(u32, u32)> = vec![];
        let mut seen = vec![NONE; self.init as usize + 1];
        for txn in (0..self.init).filter(|t| self.counts[*t as usize]) {
            let reads = self.reads(txn);
            // Of two consecutive reads of a key, the writer of the first committed first.
            for read in reads {
                let place = &mut last[read.key as usize];
                if place.0 == txn && place.1 != read.from {
                    before.push((place.1, read.from, read.key, txn));
                }
                *place = (txn, read.from);
            }
            if reads.len() < 2 {
                continue;
            }
            // The positions of the reads of each key, to find the next one after a position.
            places.clear();
            places.extend(reads.iter().enumerate().map(|(at, read)| (read.key, at as u32)));
            places.sort_unstable();
            for (at, read) in reads.iter().enumerate() {
                let writer = read.from;
                if writer == self.init || seen[writer as usize] == txn {
                    continue;
                }
                seen[writer as usize] = txn;
                let mut next = |key: u32| {
                    let next = places.partition_point(|p| *p <= (key, at as u32));
                    let Some((k, place)) = places.get(next) else { return };
                    let from = reads[*place as usize].from;
                    if *k == key && from != writer {
                        before.push((writer, from, key, txn));
                    }
                };
                self.for_common_keys(writer, &places, &mut next);
            }
        }
        before
    }

    /// Calls `visit` for each key in `places` that `writer` wrote. Iterates over the smaller of the two sets.
    fn for_common_keys(&self, writer: u32, places: &[(u32, u32)], visit: &mut impl FnMut(u32)) {
        let written = self.written(writer);
        if written.len() < places.len() {
            written.iter().for_each(|key| visit(*key));
            return;
        }
        for key_places in places.chunk_by(|a, b| a.0 == b.0) {
            if written.binary_search(&key_places[0].0).is_ok() {
                visit(key_places[0].0);
            }
        }
    }

    /// Read atomic: a transaction reads a key from `v`, and `u` also wrote that key. If the transaction reads from
    /// `u` or follows `u` in its session, then `u` committed before `v`.
    pub(super) fn read_atomic(&self) -> Vec<Before> {
        let mut before = vec![];
        let mut places: Vec<(u32, u32)> = vec![];
        let mut seen = vec![NONE; self.init as usize + 1];
        let mut last: Vec<(u32, u32)> = vec![(NONE, NONE); self.history.keys()];
        for (session, session_txns) in self.sessions.iter().enumerate() {
            let session = session as u32;
            for txn in session_txns.iter().copied() {
                let reads = self.reads(txn);
                places.clear();
                places.extend(reads.iter().map(|read| (read.key, read.from)));
                places.sort_unstable();
                places.dedup();
                for (key, from) in &places {
                    let (s, writer) = last[*key as usize];
                    if s == session && writer != *from {
                        before.push((writer, *from, *key, txn));
                    }
                }
                for read in reads {
                    let writer = read.from;
                    if seen[writer as usize] == txn {
                        continue;
                    }
                    seen[writer as usize] = txn;
                    if writer == self.init {
                        // The initial transaction precedes all others anyway.
                        continue;
                    }
                    let mut visit = |key: u32| {
                        let from = places.partition_point(|p| p.0 < key);
                        for (_, other) in places[from..].iter().take_while(|p| p.0 == key) {
                            if *other != writer {
                                before.push((writer, *other, key, txn));
                            }
                        }
                    };
                    self.for_common_keys(writer, &places, &mut visit);
                }
                for key in self.written(txn) {
                    last[*key as usize] = (session, txn);
                }
            }
        }
        before
    }

    /// Causal consistency: a transaction reads a key from `v`, and `u` also wrote that key. If `u` precedes the
    /// transaction by sessions and reads, then `u` committed before `v`. The last such `u` of each session is enough.
    pub(super) fn causal(&self, budget: &Budget) -> Result<Vec<Before>, VerdictReason> {
        let most = budget.bytes(BYTES_MAX);
        let txns = self.init as usize;
        let sessions = self.sessions.len();
        // For each transaction: its session and its position there, from 1.
        let mut place = vec![(0_u32, 0_u32); txns];
        let mut writers: Vec<Vec<(u32, u32)>> = vec![vec![]; self.history.keys()];
        for (session, entries) in self.sessions.iter().enumerate() {
            for (at, txn) in entries.iter().enumerate() {
                place[*txn as usize] = (session as u32, at as u32 + 1);
                for key in self.written(*txn) {
                    writers[*key as usize].push((session as u32, at as u32 + 1));
                }
            }
        }
        let mut before = vec![];
        // The number of reads that still need the clock of each transaction.
        let mut uses = vec![0_u32; txns];
        for read in &self.reads {
            if read.from != self.init {
                uses[read.from as usize] += 1;
            }
        }
        let mut clocks: Vec<Option<Box<[u32]>>> = vec![None; txns];
        // The clocks of sessions in progress.
        let mut current: Vec<Option<Box<[u32]>>> = vec![None; sessions];
        let mut live = 0_usize;
        let mut next = vec![0_usize; sessions];
        // The sessions that wait for each transaction.
        let mut waiting: Vec<Vec<u32>> = vec![vec![]; txns];
        let mut done = vec![false; txns];
        let mut ready: Vec<u32> = (0..sessions as u32).rev().collect();
        while let Some(session) = ready.pop() {
            let s = session as usize;
            let mut clock = match current[s].take() {
                Some(clock) => clock,
                None => {
                    live += 1;
                    vec![0; sessions].into()
                }
            };
            'session: while let Some(txn) = self.sessions[s].get(next[s]).copied() {
                for read in self.reads(txn) {
                    if read.from != self.init && read.from != txn && !done[read.from as usize] {
                        waiting[read.from as usize].push(session);
                        break 'session;
                    }
                }
                for read in self.reads(txn) {
                    if read.from == self.init {
                        continue;
                    }
                    let (other, at) = place[read.from as usize];
                    clock[other as usize] = clock[other as usize].max(at);
                    let from = &mut clocks[read.from as usize];
                    if let Some(from) = from {
                        for (entries, other) in clock.iter_mut().zip(from.iter()) {
                            *entries = (*entries).max(*other);
                        }
                    }
                    let left = &mut uses[read.from as usize];
                    *left = left.saturating_sub(1);
                    if *left == 0 {
                        live -= usize::from(from.take().is_some());
                    }
                }
                for read in self.reads(txn) {
                    let entries = &writers[read.key as usize];
                    let mut at = 0;
                    while at < entries.len() {
                        let session = entries[at].0;
                        let bound = clock[session as usize];
                        let end = at + entries[at..].partition_point(|w| w.0 == session);
                        let known = at + entries[at..end].partition_point(|w| w.1 <= bound);
                        if known > at {
                            let (_, last) = entries[known - 1];
                            let writer = self.sessions[session as usize][last as usize - 1];
                            if writer != read.from && writer != txn {
                                before.push((writer, read.from, read.key, txn));
                            }
                        }
                        at = end;
                    }
                }
                if uses[txn as usize] > 0 {
                    clocks[txn as usize] = Some(clock.clone());
                    live += 1;
                }
                if live.saturating_mul(4 * sessions) > most {
                    return Err(VerdictReason::ClocksTooLarge(sessions, most >> 20));
                }
                clock[s] = place[txn as usize].1;
                done[txn as usize] = true;
                next[s] += 1;
                ready.append(&mut waiting[txn as usize]);
            }
            if next[s] < self.sessions[s].len() {
                current[s] = Some(clock);
            } else {
                live -= 1;
            }
        }
        Ok(before)
    }
}
