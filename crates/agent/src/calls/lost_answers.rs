//! Chooses the answer that `lose: answer` drops in a protocol whose requests the proxy cannot read.
//!
//! A connection can lose only one. If that were always the first, it would be the answer to a login, a ping or `BEGIN`,
//! and no write would ever be in doubt.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::rules::Table;

/// How long after its first answer a connection counts as established. A login with SCRAM takes about 100 ms.
const LOGIN_TIME: Duration = Duration::from_millis(500);
/// The connections take turns to lose their first answer, their second one, and so on. This many reach the end of a
/// short transaction: a ping, `BEGIN`, a statement, and `COMMIT`.
const POSITIONS: u32 = 4;
/// How PostgreSQL ends an answer within a transaction, which the loss would only roll back.
const IN_TRANSACTION: &[u8] = b"Z\0\0\0\x05T";

/// The state of one connection.
#[derive(Debug, Default)]
pub(super) struct LostAnswers {
    established_at: Option<Instant>,
    /// Whether a request of the established connection waits for its answer.
    has_request: bool,
    /// How many answers still pass during the fault.
    remaining: Option<u32>,
}

impl LostAnswers {
    pub fn note_request(&mut self) {
        self.has_request = self.established_at.is_some_and(|at| at <= Instant::now());
    }

    /// Notes data of the dependency, and returns whether to drop it. `fault`: the rules, if they lose answers.
    pub fn note_answer(&mut self, data: &[u8], fault: Option<&Table>) -> bool {
        self.established_at.get_or_insert_with(|| Instant::now() + LOGIN_TIME);
        let counts = std::mem::take(&mut self.has_request) && !data.ends_with(IN_TRANSACTION);
        if !counts {
            return false;
        }
        let Some(table) = fault else { return false };
        let position = || table.turn.fetch_add(1, Ordering::Relaxed) % POSITIONS;
        self.remaining = self.remaining.unwrap_or_else(position).checked_sub(1);
        self.remaining.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn logins_and_open_transactions_keep_their_answers() {
        let table = Table::default();
        for expected in [1, 2, 3, 4, 1] {
            let mut connection = LostAnswers::default();
            let mut is_lost = |answer: &[u8]| {
                connection.note_request();
                connection.note_answer(answer, Some(&table))
            };
            assert!(!(0..9).any(|_| is_lost(b"+OK")));
            tokio::time::advance(LOGIN_TIME).await;
            assert!(!(0..9).any(|_| is_lost(b"C\0\0\0\nBEGIN\0Z\0\0\0\x05T")));
            assert_eq!((1..9).find(|_| is_lost(b"+OK")), Some(expected));
        }
    }
}
