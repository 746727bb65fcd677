//! Keeps the ages at which the service accepts and rejects sessions. From these, the judge tells the logins that a
//! fault has forced from those after an expiry.

use std::collections::HashMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::request::Request;
use firedrill_record::history::Time;
use firedrill_record::history::logins::{Logins, Logout};

/// More rejections are not kept. Only a service that rejects nearly each session reaches it.
const REJECTIONS_MAX: usize = 50_000;

/// The logins of all users of one driver.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct LoginLog {
    count: u64,
    rejections: Vec<Rejection>,
    /// By the name of the request, because some requests of a mix may need no session.
    longest_lives: HashMap<String, Duration>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Rejection {
    #[serde(with = "as_elapsed")]
    at: Instant,
    age: Duration,
    request: String,
}

fn name_of(request: &Request) -> &str {
    request.name.as_deref().unwrap_or_default()
}

impl LoginLog {
    pub(super) fn add_login(&mut self) {
        self.count += 1;
    }

    /// Notes that a request has succeeded with a session of this age.
    pub(super) fn add_acceptance(&mut self, request: &Request, age: Duration) {
        self.extend_life(name_of(request), age);
    }

    /// Notes that the service has just rejected a session of this age.
    pub(super) fn add_rejection(&mut self, request: &Request, age: Duration) {
        if self.rejections.len() < REJECTIONS_MAX {
            let request = name_of(request).into();
            self.rejections.push(Rejection { at: Instant::now(), age, request });
        }
    }

    fn extend_life(&mut self, request: &str, age: Duration) {
        if let Some(longest) = self.longest_lives.get_mut(request) {
            *longest = age.max(*longest);
        } else {
            self.longest_lives.insert(request.into(), age);
        }
    }

    /// Adds the logins of a load generator.
    pub(super) fn merge(&mut self, other: LoginLog) {
        self.count += other.count;
        self.rejections.extend(other.rejections);
        for (request, age) in other.longest_lives {
            self.extend_life(&request, age);
        }
    }

    /// `now` is the drill's current time.
    pub(super) fn for_record(&self, now: Time) -> Logins {
        let logouts = self.rejections.iter().map(|Rejection { at, age, request }| {
            let longest_life = self.longest_lives.get(request).copied().unwrap_or_default();
            Logout::new(now - at.elapsed(), *age, longest_life)
        });
        Logins::new(self.count, logouts.collect())
    }
}

/// Sends an instant to another process, as the time that has passed since then.
mod as_elapsed {
    use serde::{Deserializer, Serializer};

    use super::{Deserialize, Duration, Instant, Serialize};

    pub fn serialize<S: Serializer>(at: &Instant, serializer: S) -> Result<S::Ok, S::Error> {
        at.elapsed().serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Instant, D::Error> {
        let now = Instant::now();
        Ok(now.checked_sub(Duration::deserialize(deserializer)?).unwrap_or(now))
    }
}
