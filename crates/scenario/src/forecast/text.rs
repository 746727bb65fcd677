//! The sentences of the warnings. Each ends with the value that would do.

use std::time::Duration;

use crate::plan::PlannedFault;
use firedrill_judge::spec::Recovery;
use firedrill_text::quantity::Span;

pub const COUNTER_HIDES_LOSS: &str = "lost-writes cannot pass if an addition times out, because \
                                      that can make up for a lost one in the total; use the \
                                      model `set`, or the check `counter`";

pub fn few_registers(keys: u32) -> String {
    format!(
        "lost-writes may have no verdict with `keys: {keys}`, because writes can replace all \
         values before a read shows that they have survived a fault; set `keys: 10` or more"
    )
}

pub fn no_early_heal(obstacle: &str) -> String {
    format!("`heal_when` has no effect, because {obstacle} needs the whole fault; remove it")
}

/// `kill at 5s`.
fn describe(fault: &PlannedFault) -> String {
    format!("`{}` at {}", fault.fault, Span(fault.at))
}

/// `others`: the number of further faults that are too short.
pub fn heal_before_limit(
    check: &str,
    rule: &Recovery,
    fault: &PlannedFault,
    others: usize,
) -> String {
    let others = if others == 0 { String::new() } else { format!(" (and {others} more)") };
    format!(
        "{check} cannot fail for a missing failover: {}{others} ends after {}, and the limit is \
         {}; set `for: {}` or more, lower `within`, or count `from: heal`",
        describe(fault),
        Span(fault.length),
        rule.within,
        Span(rule.within.0.saturating_add(rule.window.0)),
    )
}

/// `healed`: the fault that ends during `fault`.
pub fn overlapping_heal(
    check: &str,
    rule: &Recovery,
    fault: &PlannedFault,
    healed: &PlannedFault,
) -> String {
    let end = fault.at.saturating_add(rule.within.0).saturating_add(rule.window.0);
    format!(
        "{check} has no verdict if the outage of {} lasts until {} is healed, {} later; give that \
         fault `for: {}` or more, or count `from: heal`",
        describe(fault),
        describe(healed),
        Span(healed.end().saturating_sub(fault.at)),
        Span(end.saturating_sub(healed.at)),
    )
}

pub fn timeout_before_limit(check: &str, field: &str, limit: Span, timeout: Span) -> String {
    format!(
        "{check} cannot fail for `{field}: {limit}`, because operations time out after {timeout}; \
         set the workload's `timeout` above the limit, such as {}, or lower the limit",
        Span(limit.0.saturating_mul(2))
    )
}

/// `rate`: the operations per second that would be enough.
pub fn too_few_operations(fault: &PlannedFault, count: f64, rate: f64) -> String {
    format!(
        "the drill may have no verdict: the workload sends {:.1} operations on average during {}; \
         set `rate: {}/s` or more, or raise `for`",
        (count * 10.0 + 1e-6).floor() / 10.0,
        describe(fault),
        rate.ceil()
    )
}

/// `next`: the fault that starts after `gap`. `None`: the load ends then.
pub fn no_time_for_window(
    check: &str,
    rule: &Recovery,
    fault: &PlannedFault,
    next: Option<&PlannedFault>,
    gap: Duration,
) -> String {
    // The service may use all of its limit before the window starts.
    let missing = Span(rule.within.0.saturating_add(rule.window.0).saturating_sub(gap));
    let (end, advice) = match next {
        Some(next) => (describe(next), format!("start that fault {missing} later")),
        None => ("the end of the load".into(), format!("add {missing} to `duration` or `recover`")),
    };
    // The load continues for a service that is not back yet.
    let condition = if next.is_none() { " if service is back at once" } else { "" };
    format!(
        "{check} cannot pass{condition}: it has {} for {} until {end}, and its `window` is {}; \
         {advice}",
        Span(gap),
        describe(fault),
        rule.window
    )
}

pub fn late_timeout(check: &str, rule: &Recovery, fault: &PlannedFault, timeout: Span) -> String {
    format!(
        "{check} may fail because of the workload: {} leaves a node silent, clients wait {timeout} \
         for it, and the limit is {}; set `workload.timeout` to {} or less, or raise `within`",
        describe(fault),
        rule.within,
        Span(rule.within.0 / 4)
    )
}

pub fn late_heartbeat(check: &str, rule: &Recovery, fault: &PlannedFault, period: Span) -> String {
    format!(
        "{check} may fail because of the workload: {} leaves a node silent, subscribers wait up to \
         {} for it, and the limit is {}; set `workload.reconnect.heartbeat` to {} or less, or \
         raise `within`",
        describe(fault),
        Span(period.0.saturating_mul(2)),
        rule.within,
        Span(rule.within.0 / 4)
    )
}
