//! A server whose users log in, and whose sessions may expire. It is killed once.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::condition::{Condition, Life};
use firedrill::drill::Options;
use firedrill::inventory::NodeId;
use firedrill_record::history::logins::{Logins, Logout};
use firedrill_record::history::{Record, Time};

use super::platform::{Behavior, Platform};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation, duration};

const USERS: u32 = 10;
/// A session that is lost less than this before its expiry cannot be told from an expired one.
const CLEAR_LOSS: Millis = 5_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// The server forgets all sessions when it dies.
    InMemory,
}

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    length: Millis,
    /// After this time, a session expires.
    life: Millis,
    /// The time between two requests of a user.
    pause: Millis,
}

/// The setup, and when the server was down.
struct System(Setup, Mutex<Option<Range<Millis>>>);

impl System {
    /// The number of logins until `now`, the longest accepted age, and the time and the age of each rejection.
    fn replay(&self, now: Millis) -> (u64, Millis, Vec<(Millis, Millis)>) {
        let Setup { defect, life, pause, .. } = self.0;
        let down = self.1.lock().unwrap().clone().unwrap_or(NEVER..NEVER);
        let mut longest_life: Millis = 0.0;
        let mut rejections = vec![];
        for user in 0..USERS {
            let mut logged_in_at = pause * f64::from(user) / f64::from(USERS);
            let mut at = logged_in_at;
            while at < now {
                let age = at - logged_in_at;
                let is_forgotten = defect.is_some() && logged_in_at < down.start && at >= down.end;
                if !down.contains(&at) && (age > life || is_forgotten) {
                    rejections.push((at, age));
                    logged_in_at = at;
                } else if !down.contains(&at) {
                    longest_life = longest_life.max(age);
                }
                at += pause;
            }
        }
        (u64::from(USERS) + rejections.len() as u64, longest_life, rejections)
    }
}

impl Behavior for System {
    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        let mut down = self.1.lock().unwrap();
        if condition.life != Life::Running {
            *down = Some(now..NEVER);
        } else if let Some(down) = down.as_mut() {
            down.end = down.end.min(now);
        }
    }

    fn logins(&self, now: Millis) -> Option<Logins> {
        let (count, longest_life, rejections) = self.replay(now);
        let logouts = rejections.into_iter().map(|(at, age)| {
            Logout::new(Time::ZERO + duration(at), duration(age), duration(longest_life))
        });
        Some(Logins::new(count, logouts.collect()))
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        Setup {
            seed,
            defect: if dice.chance(0.5) { Some(Defect::InMemory) } else { None },
            length: dice.between(1_000.0, 40_000.0),
            life: if dice.chance(0.5) { NEVER } else { dice.between(2_000.0, 90_000.0) },
            pause: dice.between(100.0, 10_000.0),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, length, .. } = self;
        format!(
            "name: simulated\nseed: {seed}\ntarget: {{local: {{zones: {{dc1: 1}}}}}}\n\
             workload: {{client: store, model: set, rate: 10/s}}\n\
             faults: [{{at: 12s, for: {length}ms, inject: {{kill: {{nodes: all}}}}}}]\n\
             recover: 12s\nchecks: [forced-logins]\n"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Sessions)
    }

    fn run(&self) -> (Drill, Reality) {
        let system = Arc::new(System(self.clone(), Mutex::default()));
        let start = |options: &mut Options| Platform::new(options, system.clone());
        let (drill, ()) = drill::run(&self.yaml(), None, start, |_| ());
        let ended_at = drill.run.load.unwrap().ended.unwrap().as_secs_f64() * 1e3;
        let (_, _, rejections) = system.replay(ended_at);
        let younger_than = |limit| rejections.iter().filter(|(_, age)| *age <= limit).count();
        // A user shows the life of a session only to within its pause.
        let clear = younger_than(self.life - CLEAR_LOSS - self.pause);
        let truths = vec![("forced-logins", Truth::of_count(clear, younger_than(self.life), 0))];
        (drill, Reality { truths, is_well_designed: true, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        self.clone()
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        let logouts = &mut record.logins.as_mut().unwrap().logouts;
        logouts.extend(logouts.clone());
        "twice the logouts"
    }
}
