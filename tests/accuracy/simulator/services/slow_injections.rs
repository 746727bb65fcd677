//! A service whose fault is confirmed long after its injection began. Users feel it earlier, or later.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::check::{Code, Finding};
use firedrill::condition::{Condition, Life};
use firedrill::inventory::NodeId;
use firedrill_record::history::{Call, Outcome, Reply};

use super::platform::{Behavior, Platform};
use crate::simulator::{Millis, NEVER, drill};

/// The time until the injection is confirmed.
const INJECTION: Millis = 40_000.0;

/// Times count from the start of the injection.
struct Service {
    errors: Vec<Range<Millis>>,
    /// The requests of this time are answered at its end.
    hiccup: Range<Millis>,
    issued_at: Mutex<Millis>,
}

impl Behavior for Service {
    fn answer_at(&self, _: usize, call: &Call, now: Millis) -> Option<(Millis, Outcome)> {
        let time = now - *self.issued_at.lock().unwrap();
        if self.errors.iter().any(|errors| errors.contains(&time)) {
            return Some((5.0, Outcome::Fail("status 503".into())));
        }
        // The answers come in any order.
        let release = self.hiccup.end + (time * 7.0) % 50.0;
        let wait = if self.hiccup.contains(&time) { release - time } else { 0.0 };
        let reply = if call.is_read() { Reply::Values(vec![]) } else { Reply::Done };
        Some((wait + 5.0, Outcome::Ok(reply)))
    }

    fn change(&self, _: &NodeId, condition: &Condition, now: Millis) {
        if condition.life != Life::Running {
            let mut issued_at = self.issued_at.lock().unwrap();
            *issued_at = issued_at.min(now);
        }
    }

    fn ready_at(&self, _: &NodeId) -> Option<Millis> {
        let issued_at = *self.issued_at.lock().unwrap();
        Some(if issued_at == NEVER { 0.0 } else { issued_at + INJECTION })
    }
}

fn recovery(errors: &[[Millis; 2]], hiccup: Range<Millis>) -> Finding {
    let yaml = "name: simulated
seed: 1
target: {local: {zones: {dc1: 3}}}
workload: {client: store, model: set, rate: 40/s, timeout: 5s}
check_data: false
faults: [{at: 5s, for: 20s, inject: {stop: {nodes: n1}}}]
checks: [recovery: {within: 10s}]";
    let errors = errors.iter().map(|[from, to]| *from..*to).collect();
    let service = Arc::new(Service { errors, hiccup, issued_at: Mutex::new(NEVER) });
    let (drill, ()) = drill::run(yaml, None, |all| Platform::new(all, service), |_| ());
    let mut cases = drill::judge(&drill.run, &drill.checks).cases.into_iter();
    cases.find(|case| case.name == "recovery").unwrap().finding
}

#[test]
fn outage_begins_and_ends_with_what_users_got() {
    let none = || 0.0..0.0;
    for (errors, hiccup, length, code) in [
        (&[][..], none(), 0.0, Code::Ok),
        (&[[39_000.0, 44_000.0]], none(), 5_000.0, Code::Ok),
        (&[[39_000.0, 44_000.0]], 5_000.0..5_800.0, 5_000.0, Code::Ok),
        (&[[2_000.0, 5_000.0]], none(), 3_000.0, Code::Ok),
        (&[[2_000.0, 5_000.0], [39_000.0, 44_000.0]], none(), 8_000.0, Code::Ok),
        (&[[2_000.0, 5_000.0]], 5_000.0..9_000.0, 7_000.0, Code::Ok),
        (&[[36_000.0, 39_000.0]], 39_000.0..43_000.0, 7_000.0, Code::Ok),
        (&[[2_000.0, 15_000.0]], none(), 13_000.0, Code::RecoveryTooSlow),
        (&[[30_000.0, 44_000.0]], none(), 14_000.0, Code::RecoveryTooSlow),
    ] {
        let finding = recovery(errors, hiccup);
        assert_eq!(finding.code, code, "{errors:?}: {}", finding.summary);
        let [figure, resolution] =
            ["recovery_ms", "recovery_resolution_ms"].map(|name| finding.figures[name]);
        assert!(
            (figure - length).abs() < 200.0 && resolution < 500.0,
            "{errors:?}: {}",
            finding.summary
        );
    }
}
