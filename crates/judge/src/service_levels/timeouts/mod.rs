//! Notices a failure that may be due only to the default time-out of the drill's clients.
//!
//! A proxy leaves a silent server after a time-out of its own. If the clients hang up before that, it never does.

mod text;

use std::time::Duration;

use crate::times::analysis::Analysis;
use crate::times::load::is_unanswered;
use crate::{Code, Finding};

/// The shortest default of the workload's `timeout`, which it has with regions, messages or a high rate.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);

/// Adds the field `timeout` to a failure of an HTTP service, if nine in ten errors are the default time-out.
pub(crate) fn explain_timeouts(analysis: &Analysis, finding: &mut Finding) {
    let Some(load) = &analysis.load else { return };
    let workload = &load.record.header.workload;
    let has_proxies = ["http", "websocket"].contains(&workload.client.as_str());
    if !has_proxies || workload.timeout.0 != DEFAULT_TIMEOUT || finding.code == Code::LatencyTooHigh
    {
        return;
    }
    let errors = load.points.iter().filter(|point| !point.is_ok() && !point.is_dropped());
    let timeouts = errors.clone().filter(|point| is_unanswered(load, point)).count();
    let errors = errors.count();
    if timeouts > 0 && timeouts * 10 >= errors * 9 {
        finding.summary += &text::own_timeouts(timeouts, errors);
    }
}
