//! Keeps requests away from the moment at which a server closes an idle connection.
//!
//! Workers take turns, so by default each would be idle for exactly the workload's `timeout`. A server with that
//! keep-alive time would close each connection just as its next request leaves. Keep-alive times are whole seconds, so
//! the load avoids these idle times.
//!
//! Rejected: random turns, which only make the race rare. A new connection for each such request would hide the
//! defects that kept connections show.

use std::collections::BTreeMap;
use std::time::Duration;

use firedrill_record::history::Time;

/// How far a server's timer may be from ours, on a busy machine or over a long link.
const MARGIN: Duration = Duration::from_millis(100);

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

/// Idle clients, by the time of their last use.
pub(crate) struct Turns<T> {
    idle: BTreeMap<(Time, u64), T>,
    count: u64,
    /// How many clients take turns.
    regular: usize,
    /// The others, which are used only while all of those are busy.
    spares: Vec<T>,
}

impl<T> Turns<T> {
    /// `regular`: how many clients take turns. `None`: all do.
    pub fn new(regular: Option<usize>) -> Turns<T> {
        let regular = regular.unwrap_or(usize::MAX);
        Turns { idle: BTreeMap::new(), count: 0, regular, spares: vec![] }
    }

    pub fn push(&mut self, client: T, now: Time) {
        if self.idle.len() >= self.regular {
            return self.spares.push(client);
        }
        self.count += 1;
        self.idle.insert((now, self.count), client);
    }

    /// Takes the client that has waited longest, unless its connection may be closing and another one's is not.
    pub fn pop(&mut self, now: Time) -> Option<T> {
        let Some((&oldest, _)) = self.idle.first_key_value() else { return self.spares.pop() };
        let mut next = Some(oldest);
        while let Some(limit) = next.and_then(|(used_at, _)| near_limit(now.since(used_at), MARGIN))
        {
            next = self.idle.range((now + MARGIN - limit, 0)..).next().map(|(key, _)| *key);
        }
        self.idle.remove(&next.unwrap_or(oldest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spares_are_used_only_while_all_others_are_busy() {
        let mut turns = Turns::new(Some(2));
        (1..=4).for_each(|client| turns.push(client, Time::ZERO));
        for expected in [1, 2, 1, 2] {
            assert_eq!(turns.pop(Time::ZERO), Some(expected));
            turns.push(expected, Time::ZERO);
        }
        assert_eq!(
            [(); 5].map(|()| turns.pop(Time::ZERO)),
            [Some(1), Some(2), Some(4), Some(3), None]
        );
    }

    #[test]
    fn all_clients_get_turns_but_none_after_whole_seconds() {
        for (rate, timeout) in [(2, 5), (10, 1), (50, 5), (1000, 2)] {
            let mut turns = Turns::new(None);
            let count = rate * timeout;
            (0..count).for_each(|number| turns.push((number, None), Time::ZERO));
            let mut uses = vec![0; count];
            for start in 0..count * 20 {
                let now = Time((start * 1_000_000_000 / rate) as u64);
                let (number, used_at) = turns.pop(now).unwrap();
                assert_eq!(
                    used_at.and_then(|at| near_limit(now.since(at), MARGIN)),
                    None,
                    "{rate}"
                );
                uses[number] += 1;
                turns.push((number, Some(now)), now);
            }
            assert!(uses.iter().all(|count| *count >= 15), "{uses:?}");
        }
    }
}
