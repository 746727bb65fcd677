//! Counts the users whom a fault has logged out. The drill's users log in again without an error, but real ones have to
//! type their password.
//!
//! Sessions also expire. A logout counts as an expiry if a session that met no fault ended as young. It is forced if
//! another session became older. Until the record shows one of the two, the load continues.

#[cfg(test)]
pub(crate) mod tests;
mod text;

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::claims::claim::Claim;
use crate::claims::requirement::Drill;
use crate::{Code, Measurement};
use firedrill_record::history::logins::{Logins, Logout};
use firedrill_record::history::{FaultSpan, Record, Time};

/// By how much the lives of two sessions may differ without a fault. Tokens count whole seconds.
const LIFE_TOLERANCE: Duration = Duration::from_secs(2);
/// The highest age of a session for whose expiry the drill waits.
const LIFE_MAX: Duration = Duration::from_secs(120);
/// How long a user may take after a heal to log in, and to come back with that session.
const RETURN_TIME: Duration = Duration::from_secs(30);

/// The parameters of `forced-logins`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ForcedLoginsCheck {
    /// How many times the faults may log a user out. Default: 0.
    #[serde(default)]
    pub at_most: usize,
}

/// A logout of a session that has met a fault, and the latest such fault.
#[derive(Debug, Clone, Copy)]
struct Suspect<'a> {
    logout: &'a Logout,
    fault: &'a FaultSpan,
}

/// The logouts that no expiry is known to explain.
#[derive(Debug, Default)]
struct Unexplained<'a> {
    /// Those of sessions that were too young to expire.
    forced: Vec<Suspect<'a>>,
    /// Those of sessions that were older than any other has become.
    undecided: Vec<Suspect<'a>>,
    /// The lowest age at which a session that met no fault was rejected.
    shortest_natural_life: Option<Duration>,
}

/// The latest fault that was active during the life of a session.
fn fault_during<'a>(logout: &Logout, faults: &[&'a FaultSpan]) -> Option<&'a FaultSpan> {
    faults.iter().copied().rfind(|fault| {
        let has_begun = fault.injected.as_ref().is_some_and(|change| change.issued < logout.at);
        let was_over = fault.healed.as_ref().is_some_and(|c| c.effective < logout.logged_in_at());
        has_begun && !was_over
    })
}

impl<'a> Unexplained<'a> {
    fn find(logins: &'a Logins, faults: &[&'a FaultSpan]) -> Unexplained<'a> {
        let shortest_natural_life = logins
            .logouts
            .iter()
            .filter(|logout| fault_during(logout, faults).is_none())
            .map(|logout| logout.age)
            .min();
        let mut found = Unexplained { shortest_natural_life, ..Unexplained::default() };
        for logout in &logins.logouts {
            let Some(fault) = fault_during(logout, faults) else { continue };
            let age = logout.age + LIFE_TOLERANCE;
            if shortest_natural_life.is_some_and(|life| life <= age) {
                continue;
            }
            if logout.longest_life > age {
                found.forced.push(Suspect { logout, fault });
            } else {
                found.undecided.push(Suspect { logout, fault });
            }
        }
        found
    }

    fn of_run(record: &'a Record) -> Option<Unexplained<'a>> {
        let faults: Vec<&FaultSpan> = record.faults.iter().collect();
        Some(Unexplained::find(record.logins.as_ref()?, &faults))
    }

    fn count(&self) -> usize {
        self.forced.len() + self.undecided.len()
    }

    fn first(&self) -> Option<&Suspect<'a>> {
        self.forced.first().or(self.undecided.first())
    }
}

/// How much longer the load has to continue after the last heal, until it shows whether sessions expire at the age at
/// which some were rejected. `None`: that is known, or would take too long.
pub fn time_to_decide(logins: &Logins, faults: &[&FaultSpan], now: Time) -> Option<Duration> {
    let heals = faults.iter().filter_map(|fault| fault.healed.as_ref());
    let last_heal = heals.map(|heal| heal.effective).max()?;
    let found = Unexplained::find(logins, faults);
    let ages = found.undecided.iter().map(|suspect| suspect.logout.age);
    let oldest = ages.filter(|age| *age <= LIFE_MAX).max()?;
    let deadline = last_heal + oldest + RETURN_TIME;
    if now < deadline { Some(deadline.since(now)) } else { None }
}

impl ForcedLoginsCheck {
    pub(crate) fn why_not_applicable(&self, record: &Record) -> Option<&'static str> {
        if record.logins.is_none() { Some(text::NO_LOGIN) } else { None }
    }

    pub(crate) fn measure(&self, Drill { run, .. }: Drill) -> Measurement {
        let Some(found) = Unexplained::of_run(run) else {
            return Measurement::new(Code::Undecided, text::NO_LOGIN);
        };
        let claim = if found.count() <= self.at_most {
            Claim::exact(found.count(), self.at_most)
        } else {
            Claim::at_least(found.forced.len(), self.at_most, Code::TooShort)
        };
        let summary = format!("{}, allowed {}", text::logouts(&found), self.at_most);
        Measurement::new(claim.judge(Code::ForcedLogins), summary)
            .during(found.first().map(|suspect| suspect.fault))
    }
}

/// Describes the forced logins of a run that has no check for them.
pub(crate) fn not_tested(record: &Record) -> Option<String> {
    let found = Unexplained::of_run(record).filter(|found| found.count() > 0)?;
    Some(text::not_tested(&found))
}
