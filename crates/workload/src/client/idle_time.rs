//! Decides which idle client sends the next request, and so how many connections the load keeps open.
//!
//! A few regular clients take turns. The others are spares for the operations that hang in an outage, and close their
//! connections after it, because many servers accept only about 100.
//!
//! A server may close an idle connection just as the next request leaves. Keep-alive times are whole seconds, so the
//! turns avoid these idle times.
//!
//! Rejected: random turns, which only make that race rare. A new connection for each such request would hide the
//! defects that kept connections show. Always using the latest client would send a light load to a single node.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use firedrill_record::history::Time;

/// How far a server's timer may be from ours, on a busy machine or over a long link.
const MARGIN: Duration = Duration::from_millis(100);
/// How long a spare keeps a connection that it does not use. It is below the shortest keep-alive time of servers.
const SPARE_IDLE_MAX: Duration = Duration::from_millis(250);

/// The keep-alive time that is at most `margin` from this idle time.
fn near_limit(idle: Duration, margin: Duration) -> Option<Duration> {
    let limit = Duration::from_secs((idle + margin).as_secs());
    (!limit.is_zero() && idle.abs_diff(limit) < margin).then_some(limit)
}

/// Whether a server may be closing a connection that has been idle for this time. That is left for clients outside a
/// [`Turns`], and for rates so low that it has no choice.
#[cfg(feature = "http")]
pub(super) fn may_expire_now(idle: Duration) -> bool {
    near_limit(idle, MARGIN / 2).is_some()
}

/// A client that has been taken from a [`Turns`], and must be given back.
pub(crate) struct Turn<T> {
    pub client: T,
    is_spare: bool,
}

/// Idle clients, by the time of their last use.
pub(crate) struct Turns<T> {
    regular: BTreeMap<(Time, u64), T>,
    /// Orders the regular clients that were used at the same time.
    sequence: u64,
    /// How many more regular clients are needed.
    vacancies: usize,
    /// The spares that may have a connection, the latest last.
    used_spares: VecDeque<(Time, T)>,
    unused_spares: Vec<T>,
}

impl<T> Turns<T> {
    /// `regular`: how many clients take turns. `None`: all do.
    pub fn new(regular: Option<usize>) -> Turns<T> {
        Turns {
            regular: BTreeMap::new(),
            sequence: 0,
            vacancies: regular.unwrap_or(usize::MAX),
            used_spares: VecDeque::new(),
            unused_spares: vec![],
        }
    }

    /// Adds a new client. The first ones become the regular clients.
    pub fn add(&mut self, client: T, now: Time) {
        if self.vacancies == 0 {
            self.unused_spares.push(client);
            return;
        }
        self.vacancies -= 1;
        self.give_back(Turn { client, is_spare: false }, now);
    }

    /// Makes a client idle again.
    pub fn give_back(&mut self, turn: Turn<T>, now: Time) {
        if turn.is_spare {
            self.used_spares.push_back((now, turn.client));
            return;
        }
        self.sequence += 1;
        self.regular.insert((now, self.sequence), turn.client);
    }

    /// Takes a regular client, or else the spare that was used last.
    pub fn take(&mut self, now: Time) -> Option<Turn<T>> {
        if let Some(client) = self.take_regular(now) {
            return Some(Turn { client, is_spare: false });
        }
        let latest = self.used_spares.pop_back().map(|(_, client)| client);
        let client = latest.or_else(|| self.unused_spares.pop())?;
        Some(Turn { client, is_spare: true })
    }

    /// Takes the client that has waited longest, unless its connection may be closing and another one's is not.
    fn take_regular(&mut self, now: Time) -> Option<T> {
        let (&oldest, _) = self.regular.first_key_value()?;
        let mut next = Some(oldest);
        while let Some(limit) = next.and_then(|(used_at, _)| near_limit(now.since(used_at), MARGIN))
        {
            next = self.regular.range((now + MARGIN - limit, 0)..).next().map(|(key, _)| *key);
        }
        self.regular.remove(&next.unwrap_or(oldest))
    }

    /// Calls `close` once for each spare that the load no longer needs.
    pub fn close_spares(&mut self, now: Time, close: impl Fn(&mut T)) {
        let is_left_over = |(used_at, _): &mut (Time, T)| now.since(*used_at) >= SPARE_IDLE_MAX;
        while let Some((_, mut client)) = self.used_spares.pop_front_if(is_left_over) {
            close(&mut client);
            self.unused_spares.push(client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two regular clients and three spares.
    fn five_clients() -> Turns<u32> {
        let mut turns = Turns::new(Some(2));
        for client in 1..=5 {
            turns.add(client, Time::ZERO);
        }
        turns
    }

    #[test]
    fn spares_are_used_only_while_all_others_are_busy() {
        let mut turns = five_clients();
        for expected in [1, 2, 1, 2] {
            let turn = turns.take(Time::ZERO).unwrap();
            assert_eq!(turn.client, expected);
            turns.give_back(turn, Time::ZERO);
        }
        let taken = [(); 6].map(|()| turns.take(Time::ZERO).map(|turn| turn.client));
        assert_eq!(taken, [Some(1), Some(2), Some(5), Some(4), Some(3), None]);
    }

    #[test]
    fn latest_spare_is_reused_and_the_others_are_closed() {
        let mut turns = five_clients();
        let mut busy = Vec::from([(); 5].map(|()| turns.take(Time::ZERO).unwrap()));
        for spare in busy.split_off(2) {
            turns.give_back(spare, Time::ZERO);
        }

        let later = Time::ZERO + SPARE_IDLE_MAX;
        let latest = turns.take(later).unwrap();
        assert_eq!(latest.client, 3);
        turns.give_back(latest, later);
        turns.close_spares(later, |client| *client *= 10);
        let taken = [(); 3].map(|()| turns.take(later).unwrap().client);
        assert_eq!(taken, [3, 40, 50]);
    }

    #[test]
    fn all_clients_get_turns_but_none_after_whole_seconds() {
        for (rate, timeout) in [(2, 5), (10, 1), (50, 5), (1000, 2)] {
            let mut turns = Turns::new(None);
            let count = rate * timeout;
            (0..count).for_each(|number| turns.add((number, None), Time::ZERO));
            let mut uses = vec![0; count];
            for start in 0..count * 20 {
                let now = Time((start * 1_000_000_000 / rate) as u64);
                let mut turn = turns.take(now).unwrap();
                let (number, used_at) = turn.client;
                assert_eq!(
                    used_at.and_then(|at| near_limit(now.since(at), MARGIN)),
                    None,
                    "{rate}"
                );
                uses[number] += 1;
                turn.client.1 = Some(now);
                turns.give_back(turn, now);
            }
            assert!(uses.iter().all(|count| *count >= 15), "{uses:?}");
        }
    }
}
