//! The limits by which users count as served.

use std::time::Duration;

use crate::spec;
use firedrill_record::quantity::Span;

/// Users do not notice a shorter delay, and a busy machine causes such delays by itself.
pub const NOTICEABLE: Duration = Duration::from_millis(250);

/// This many errors show no error rate, however few operations there are. A pool finds its dead connections one by one.
pub const STRAGGLERS_MAX: usize = 2;

/// The conditions under which the service counts as up.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rule {
    /// How long the service must stay up before an outage is over.
    pub window: Duration,
    /// The required fraction of the steady state's success ratio.
    pub success: f64,
    /// The required fraction of the offered rate.
    pub rate: f64,
    /// An operation that takes longer was not served, even if it succeeds. It is the check's `within`.
    pub longest_wait: Duration,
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
        // Without a check, `within` is zero.
        let longest_wait = if spec.within.0.is_zero() { Duration::MAX } else { spec.within.0 };
        Rule { window, longest_wait, success: spec.success.fraction(), rate: spec.rate.fraction() }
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
