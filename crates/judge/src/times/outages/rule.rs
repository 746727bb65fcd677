//! The limits by which users count as served.

use std::time::Duration;

use crate::spec;
use firedrill_text::quantity::Span;

/// Users do not notice a shorter delay, and a busy machine causes such delays by itself.
pub const NOTICEABLE: Duration = Duration::from_millis(250);

/// This many errors show no error rate, however few operations there are. A pool finds its dead connections one by one.
pub const STRAGGLERS_MAX: usize = 2;

/// After this time of service, or a longer `window`, the next outage is one of its own.
pub const QUIET: Duration = Duration::from_secs(3);

/// With this many outages after one change, the service is not stable, and the time between them counts, too.
pub const UNSTABLE: usize = 5;

/// The conditions under which the service counts as up.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rule {
    /// How long the service must stay up before an outage is over.
    pub window: Duration,
    /// The required fraction of the steady state's success ratio.
    pub success: f64,
    /// The required fraction of the offered rate.
    pub rate: f64,
}

impl Default for Rule {
    fn default() -> Rule {
        Rule::from_spec(&spec::Recovery::within(Span::secs(0)))
    }
}

impl Rule {
    /// Returns the rule of a `recovery` check.
    pub fn from_spec(spec: &spec::Recovery) -> Rule {
        let window = spec.window.0.max(Duration::from_millis(1));
        Rule { window, success: spec.success.fraction(), rate: spec.rate.fraction() }
    }

    /// The time of service that separates two outages.
    pub fn quiet(&self) -> Duration {
        QUIET.max(self.window)
    }

    /// The share of operations that may fail, if the share `steady` succeeded in the steady state.
    pub fn error_share(&self, steady: f64) -> f64 {
        1.0 - self.success * steady
    }

    /// Whether these failures may stay within `success`: they exceed it by at most two standard deviations.
    pub fn tolerates(&self, failures: usize, operations: usize, steady: f64) -> bool {
        let expected = operations as f64 * self.error_share(steady);
        failures <= STRAGGLERS_MAX || failures as f64 <= expected + 2.0 * expected.sqrt()
    }
}
