//! A service whose troubles a test lists, by their times since the first injection.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::check::{Finding, Judgement, spec};
use firedrill::condition::Condition;
use firedrill::inventory::NodeId;
use firedrill_record::history::{self, Call, Record, Reply, Time};
use firedrill_text::quantity::Span;

use super::platform::{Behavior, Platform};
use crate::simulator::{Millis, NEVER, drill};

/// The time between two operations.
const INTERVAL: Millis = 50.0;

/// A time in which operations are not served.
#[derive(Debug, Clone)]
pub struct Trouble {
    pub time: Range<Millis>,
    /// Whether they wait for its end. Otherwise they fail at once.
    pub hangs: bool,
    /// It affects one in this number of operations.
    pub every: u64,
}

impl Trouble {
    pub fn errors(time: Range<Millis>) -> Trouble {
        Trouble { time, hangs: false, every: 1 }
    }

    pub fn hang(time: Range<Millis>) -> Trouble {
        Trouble { time, hangs: true, every: 1 }
    }
}

#[derive(Debug, Default)]
pub struct Script {
    pub troubles: Vec<Trouble>,
    /// A time in which other programs starve the nodes, and the share of it that they lose.
    pub starvation: Option<(Range<Millis>, f64)>,
    /// Whether the final reads lack all writes.
    pub loses_writes: bool,
}

struct Service {
    script: Arc<Script>,
    injected_at: Mutex<Millis>,
    elements: Mutex<Vec<i64>>,
}

impl Service {
    fn since_injection(&self, now: Millis) -> Millis {
        // Before the injection, it is assumed to come on time.
        let injected_at = *self.injected_at.lock().unwrap();
        now - if injected_at == NEVER { now.max(5_000.0) + 1.0 } else { injected_at }
    }
}

impl Behavior for Service {
    fn answer_at(&self, _: usize, call: &Call, now: Millis) -> Option<(Millis, history::Outcome)> {
        let time = self.since_injection(now);
        let number = (now / INTERVAL).round() as u64;
        let mut troubles = self.script.troubles.iter();
        let trouble =
            troubles.find(|one| one.time.contains(&time) && number.is_multiple_of(one.every));
        let wait = match trouble {
            Some(trouble) if trouble.hangs => trouble.time.end - time,
            Some(_) => return Some((5.0, history::Outcome::Fail("status 503".into()))),
            None => 0.0,
        };
        let mut elements = self.elements.lock().unwrap();
        let reply = match call {
            Call::Insert { element, .. } => {
                elements.push(*element);
                Reply::Done
            }
            _ if self.script.loses_writes && time > 0.0 => Reply::Values(vec![]),
            _ => Reply::Values(elements.clone()),
        };
        Some((wait + 5.0, history::Outcome::Ok(reply)))
    }

    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        if *condition != Condition::default() {
            let mut injected_at = self.injected_at.lock().unwrap();
            *injected_at = injected_at.min(now);
        }
    }

    fn starved_share(&self, now: Millis) -> Option<f64> {
        let (time, share) = self.script.starvation.as_ref()?;
        Some(if time.contains(&self.since_injection(now)) { *share } else { 0.0 })
    }
}

/// A judged drill.
pub struct Outcome {
    pub run: Record,
    pub judgement: Judgement,
}

impl Outcome {
    pub fn finding(&self, name: &str) -> &Finding {
        let case = self.judgement.cases.iter().find(|case| case.name == name);
        &case.unwrap_or_else(|| panic!("no case {name}: {:?}", self.judgement)).finding
    }

    pub fn recovery(&self) -> &Finding {
        self.finding("recovery")
    }

    /// The start and the end of each outage, as reports show them.
    pub fn outages(&self) -> Vec<(Time, Time)> {
        let all = firedrill_judge::key_figures::recoveries(
            &self.run,
            &spec::Recovery::within(Span::secs(30)),
        )
        .outages;
        all.iter().map(|outage| outage.period()).collect()
    }

    pub fn injected_at(&self, fault: usize) -> Millis {
        let injected = self.run.faults[fault].injected.as_ref().unwrap();
        injected.effective.since(self.run.load.unwrap().began).as_millis() as Millis
    }

    pub fn fault_length(&self, fault: usize) -> Millis {
        let fault = &self.run.faults[fault];
        let healed_at = fault.healed.as_ref().unwrap().effective;
        healed_at.since(fault.injected.as_ref().unwrap().effective).as_millis() as Millis
    }

    pub fn load_length(&self) -> Millis {
        let load = self.run.load.unwrap();
        load.ended.unwrap().since(load.began).as_millis() as Millis
    }
}

/// Drills the service at 20 operations a second. `rest` has the faults and the checks.
pub fn run(script: &Arc<Script>, rest: &str) -> Outcome {
    let yaml = format!(
        "name: simulated
seed: 1
target: {{local: {{zones: {{dc1: 3}}}}}}
workload: {{client: store, model: set, keys: 1, rate: 20/s, timeout: 5s}}
blast_radius: {{nodes: 2}}
{rest}"
    );
    let service = Arc::new(Service {
        script: script.clone(),
        injected_at: Mutex::new(NEVER),
        elements: Mutex::default(),
    });
    let (drill, ()) = drill::run(&yaml, None, |all| Platform::new(all, service), |_| ());
    Outcome { judgement: drill::judge(&drill.run, &drill.checks), run: drill.run }
}
