//! Chooses the operations that come from new users. Clients that keep their connections or resume their TLS sessions
//! would not notice that a server lets no new user in.

use std::time::Duration;

use firedrill_record::history::Time;

/// The least time between two new users. Three in a window of `recovery` are enough to show an outage.
const INTERVAL: Duration = Duration::from_millis(300);
/// At a low rate, only one in this many operations is that of a new user. Generators space their reads by numbers that
/// are no multiple of it, so new users send each kind of call.
const DISTANCE: u32 = 7;

#[derive(Debug, Default)]
pub(super) struct NewUsers {
    last_at: Time,
    operations_since: u32,
}

impl NewUsers {
    /// Counts an operation that is due at this time. Returns whether it is that of a new user.
    pub fn count(&mut self, due: Time) -> bool {
        self.operations_since += 1;
        if self.operations_since < DISTANCE || due < self.last_at + INTERVAL {
            return false;
        }
        *self = NewUsers { last_at: due, operations_since: 0 };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_users_per_second_are_new_at_any_rate() {
        let in_ten_seconds = |rate: u64| {
            let mut users = NewUsers::default();
            (1..=10 * rate)
                .filter(|number| users.count(Time(number * 1_000_000_000 / rate)))
                .count()
        };
        assert_eq!([5, 20, 100, 10_000].map(in_ten_seconds), [7, 28, 33, 33]);
    }
}
