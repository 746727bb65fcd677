//! The members of the simulated store and their leader, as a state machine without a clock of its own. It records
//! when it did not serve, and when it lacked a member.

use std::ops::Range;

use firedrill_record::history::{Call, Outcome};

use super::cache::Cache;
use super::data::{Access, Data};
use super::defects::Defect;
use super::scenario::KEYS;
use super::system::System;
use super::{Millis, NEVER};

#[derive(Debug)]
pub struct Cluster {
    pub system: System,
    pub members: Vec<Member>,
    pub data: Data,
    pub outages: Vec<Outage>,
    /// The periods in which some member was not caught up.
    pub degraded: Vec<Range<Millis>>,
    /// The number of processes that died without a fault.
    pub crashes: usize,
    cache: Option<Cache>,
    /// The latest leader, even if it is away.
    leader: usize,
    election_at: Millis,
    stalled_until: Option<Millis>,
}

#[derive(Debug, Clone, Default)]
pub struct Member {
    /// Its process is dead, paused or still starting.
    pub is_down: bool,
    /// A `restart` has stopped it, and it is not ready yet.
    pub is_restarting: bool,
    /// The members to which it cannot send.
    pub cut_from: Vec<usize>,
    /// The periods whose writes its replica lacks.
    pub gaps: Vec<Range<Millis>>,
    /// Since when it is down, or without a majority.
    away_since: Option<Millis>,
    /// When it will have caught up, if it is back and behind.
    caught_up_at: Option<Millis>,
}

/// A period in which the store answered no request. The cache may have answered reads.
#[derive(Debug, Clone)]
pub struct Outage {
    pub period: Range<Millis>,
    /// If a fault was healed during it: when it would have ended without that help.
    pub unaided_end: Option<Millis>,
}

impl Cluster {
    pub fn new(system: System) -> Cluster {
        let apply_time = system.apply_time;
        Cluster {
            members: vec![Member::default(); system.nodes],
            cache: system.cache.map(Cache::new),
            system,
            data: Data::new(KEYS, apply_time),
            outages: vec![],
            degraded: vec![],
            crashes: 0,
            leader: 0,
            election_at: NEVER,
            stalled_until: None,
        }
    }

    pub fn leader(&self) -> Option<usize> {
        self.has_majority(self.leader).then_some(self.leader)
    }

    pub fn is_serving(&self) -> bool {
        self.leader().is_some() && self.stalled_until.is_none()
    }

    pub fn is_caught_up(&self, index: usize) -> bool {
        let member = &self.members[index];
        self.leader().is_some() && member.away_since.is_none() && member.caught_up_at.is_none()
    }

    pub fn has_absent_member(&self) -> bool {
        self.members.iter().any(|member| member.away_since.is_some())
    }

    /// Answers a read from the cache. `None`: the call has to go to the store.
    pub fn read_cache(&mut self, call: &Call, access: Access) -> Option<Outcome> {
        let snapshot = self.cache.as_ref()?.lookup(call)?;
        Some(self.data.execute(call, access, snapshot))
    }

    /// Carries out a call in the store.
    pub fn execute(&mut self, call: &Call, access: Access) -> Outcome {
        let is_affected = |period: &Range<Millis>| access.at < period.end + self.system.defect_size;
        let misses_invalidation =
            self.system.has(Defect::StaleCache) && self.degraded.last().is_some_and(is_affected);
        if let Some(cache) = &mut self.cache {
            cache.update(call, access.at, misses_invalidation);
        }
        self.data.execute(call, access, self.snapshot(access.at))
    }

    /// Returns the time whose data a read gets.
    fn snapshot(&self, now: Millis) -> Millis {
        if self.system.has(Defect::StaleAfterFailover)
            && let Some(Outage { period, .. }) = self.outages.last()
            && now < period.end + self.system.defect_size
        {
            return period.start - 1_000.0;
        }
        if !self.system.has(Defect::StaleReads) {
            return NEVER;
        }
        self.members.iter().filter_map(|member| member.away_since).fold(NEVER, f64::min)
    }

    /// Returns when the state changes next without an outside cause.
    pub fn next_transition(&self) -> Millis {
        let catch_ups = self.members.iter().filter_map(|member| member.caught_up_at);
        catch_ups.chain(self.stalled_until).fold(self.election_at, f64::min)
    }

    /// Carries out the transitions up to this time.
    pub fn advance(&mut self, now: Millis) {
        loop {
            let at = self.next_transition();
            if at > now {
                return;
            }
            self.stalled_until.take_if(|until| *until == at);
            for member in &mut self.members {
                let is_done = member.caught_up_at.take_if(|due| *due == at).is_some();
                if is_done && self.system.has(Defect::SkipsMissedWrites) {
                    member.gaps.iter_mut().for_each(|gap| gap.end = gap.end.min(at));
                } else if is_done {
                    member.gaps.clear();
                }
            }
            if self.election_at == at {
                self.elect();
            }
            self.settle(at);
        }
    }

    /// Changes a member from outside.
    pub fn change(&mut self, index: usize, now: Millis, change: impl FnOnce(&mut Member)) {
        change(&mut self.members[index]);
        self.settle(now);
    }

    /// Notes that firedrill starts to heal a fault. The end of a `restart` belongs to the event, so while one is under
    /// way, the outage may be about to end without help.
    pub fn note_heal(&mut self) {
        if self.is_serving() || self.members.iter().any(|member| member.is_restarting) {
            return;
        }
        let election = if self.leader().is_some() { 0.0 } else { self.election_at };
        let end = election.max(self.stalled_until.unwrap_or_default());
        self.outages.last_mut().unwrap().unaided_end.get_or_insert(end);
    }

    fn has_majority(&self, index: usize) -> bool {
        let member = &self.members[index];
        let reachable = self.members.iter().enumerate().filter(|(other, peer)| {
            !peer.is_down && !peer.cut_from.contains(&index) && !member.cut_from.contains(other)
        });
        !member.is_down && reachable.count() * 2 > self.members.len()
    }

    fn successor(&self) -> Option<usize> {
        let candidates = (0..self.members.len()).filter(|index| self.has_majority(*index));
        candidates.min_by_key(|index| self.members[*index].gaps.len())
    }

    fn elect(&mut self) {
        self.leader = self.successor().unwrap();
        if self.system.has(Defect::LosesWrites) {
            let lost_at = self.outages.last().unwrap().period.start;
            self.data.lose_writes_since(lost_at - self.system.defect_size);
        } else if self.system.has(Defect::TearsTransfers) {
            self.data.tear_latest_transfer();
        }
    }

    /// Draws the consequences of a change.
    fn settle(&mut self, now: Millis) {
        for index in 0..self.members.len() {
            self.track_absence(index, now);
        }
        if let Some(leader) = self.leader() {
            self.members[leader].gaps.clear();
            self.members[leader].caught_up_at = None;
        }
        let can_fail_over = self.successor().is_some() && !self.system.has(Defect::NeverFailsOver);
        self.election_at = match self.leader() {
            None if can_fail_over => self.election_at.min(now + self.system.failover),
            _ => NEVER,
        };
        self.record_periods(now);
    }

    fn track_absence(&mut self, index: usize, now: Millis) {
        let has_majority = self.has_majority(index);
        let member = &mut self.members[index];
        let system = &self.system;
        if !has_majority && member.away_since.is_none() {
            member.away_since = Some(now);
            member.caught_up_at = None;
            member.gaps.push(now..NEVER);
            if system.has(Defect::Stalls) {
                self.stalled_until = Some(now + system.defect_size);
            }
        } else if has_majority && member.away_since.take().is_some() {
            let catch_up = if system.has(Defect::NeverRejoins) { NEVER } else { system.catch_up };
            member.caught_up_at = Some(now + catch_up);
        }
    }

    fn record_periods(&mut self, now: Millis) {
        let is_serving = self.is_serving();
        match self.outages.last_mut().filter(|outage| outage.period.end == NEVER) {
            Some(outage) if is_serving => outage.period.end = now,
            None if !is_serving => {
                self.outages.push(Outage { period: now..NEVER, unaided_end: None });
            }
            _ => {}
        }
        let is_full = (0..self.members.len()).all(|index| self.is_caught_up(index));
        match self.degraded.last_mut().filter(|period| period.end == NEVER) {
            Some(period) if is_full => period.end = now,
            None if !is_full => self.degraded.push(now..NEVER),
            _ => {}
        }
    }
}
