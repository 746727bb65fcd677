//! The logins of a drill's users, and the sessions that the system has ended.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Time;

/// What the users of a load have seen of their sessions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Logins {
    /// The number of successful logins.
    pub count: u64,
    /// The sessions that the system has rejected.
    pub logouts: Vec<Logout>,
}

/// A session that the system has rejected, so that its user had to log in again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Logout {
    /// When the rejection arrived.
    pub at: Time,
    /// The time since the start of its login.
    pub age: Duration,
    /// The highest age at which the system has accepted any session for the same request.
    pub longest_life: Duration,
}

impl Logins {
    /// Creates a fact; see the fields.
    pub fn new(count: u64, logouts: Vec<Logout>) -> Logins {
        Logins { count, logouts }
    }
}

impl Logout {
    /// Creates a fact; see the fields.
    pub fn new(at: Time, age: Duration, longest_life: Duration) -> Logout {
        Logout { at, age, longest_life }
    }

    /// When its user logged in.
    pub fn logged_in_at(&self) -> Time {
        self.at - self.age
    }
}
