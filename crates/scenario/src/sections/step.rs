//! The entries of `faults`: when to inject a fault, and for how long.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ValueError;
use crate::fault::{At, Runbook, RunbookSteps, Spec};
use crate::sections::early_heal::{HealWhen, can_heal_early};
use crate::sections::steering::{After, Repair};
use firedrill_text::quantity::{Span, SpanRange};

/// How long a step waits by default, in seconds: for a person, and for anything else.
const CONFIRM_TIMEOUT: u64 = 30 * 60;
const WAIT_TIMEOUT: u64 = 5 * 60;

/// An entry of `faults`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "RawStep")]
pub struct Step {
    /// When to inject the fault.
    pub when: When,
    /// Duration from the confirmed injection to the heal. A range gives a random duration for each injection.
    pub length: SpanRange,
    /// The condition that ends it before that time.
    pub heal_when: Option<At<HealWhen>>,
    /// The possible faults. Each injection selects one of them randomly. Never empty.
    pub faults: Vec<At<Spec>>,
    /// The hypothesis.
    pub expect: Option<String>,
    /// Whether people may end it.
    pub repair: Option<At<Repair>>,
    /// The answer to each injection.
    pub runbook: Runbook,
}

impl Step {
    /// Whether it has `every` without `until`.
    pub(crate) fn is_endless(&self) -> bool {
        matches!(self.when, When::Every { until: None, .. })
    }
}

impl JsonSchema for Step {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        RawStep::schema_name()
    }
    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        RawStep::json_schema(generator)
    }
}

/// The injection times, relative to the beginning of the load.
#[derive(Debug, Clone, PartialEq)]
pub enum When {
    /// A single injection.
    At(Span),
    /// A single injection after the previous step.
    After {
        /// What it waits for.
        condition: After,
        /// How long it may wait.
        timeout: Span,
    },
    /// Repeated injections.
    Every {
        /// Pause before each injection, counted from the end of the previous one, or from `from`.
        every: SpanRange,
        /// Earliest time.
        from: Span,
        /// Time by which all faults are healed. `None`: they go on until the drill ends.
        until: Option<Span>,
    },
}

/// Inject a single fault (`at` or `after`), or repeated faults (`every` and `until`).
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename = "Step", deny_unknown_fields)]
struct RawStep {
    /// Time of the injection, relative to the beginning of the load.
    at: Option<Span>,
    /// Inject when the previous step is healed, and then: the steady state holds (`previous`), a probe meets its
    /// limits, or a person confirms (`confirm`).
    after: Option<After>,
    /// End the drill as inconclusive if the step has waited this long. Only with `after`. Default: 5m, and 30m for
    /// `confirm`.
    timeout: Option<Span>,
    /// A hypothesis, which people mark as confirmed or refuted.
    expect: Option<String>,
    /// With `team`, the fault ends once people have started its containers again. Its outage is judged up to then.
    repair: Option<At<Repair>>,
    /// Pause before each injection, counted from the end of the previous fault, or from `from`. A range gives a
    /// random pause each time.
    every: Option<SpanRange>,
    /// Time by which all faults are healed. Required with `every`, unless the scenario has `tests`.
    until: Option<Span>,
    /// Time before which no fault is injected. Only with `every`. Default: 0s.
    from: Option<Span>,
    /// Duration from the confirmed injection to the heal. A range gives a random duration for each injection.
    #[serde(rename = "for")]
    length: Option<SpanRange>,
    /// With `recovered`, `for` is the longest duration: heal once the fault has caused an outage, and the service has
    /// then stayed back for as long, and for at least 10 s.
    heal_when: Option<At<HealWhen>>,
    /// The fault to inject.
    inject: Option<At<Spec>>,
    /// Several possible faults. Each injection selects one of them randomly.
    choose: Option<Vec<At<Spec>>>,
    /// The steps with which the team answers the fault, while it lasts: a command, or a list of steps.
    #[serde(default)]
    failover: RunbookSteps,
    /// The steps that lead back, after the heal.
    #[serde(default)]
    failback: RunbookSteps,
}

impl TryFrom<RawStep> for Step {
    type Error = ValueError;
    fn try_from(raw: RawStep) -> Result<Self, ValueError> {
        let RawStep {
            at,
            after,
            timeout,
            expect,
            repair,
            every,
            until,
            from,
            length,
            heal_when,
            inject,
            choose,
            failover,
            failback,
        } = raw;
        let when = match (at, every, until, from) {
            (None, None, None, None) if after.is_some() => {
                let condition = after.unwrap_or(After::Previous);
                let default =
                    if condition == After::Confirm { CONFIRM_TIMEOUT } else { WAIT_TIMEOUT };
                When::After { condition, timeout: timeout.unwrap_or(Span::secs(default)) }
            }
            _ if after.is_some() => return Err(ValueError::AfterWithTime),
            _ if timeout.is_some() => return Err(ValueError::TimeoutWithoutAfter),
            (Some(at), None, None, None) => When::At(at),
            (Some(_), None, ..) => return Err(ValueError::PeriodWithoutEvery),
            (None, Some(every), until, from) => {
                let from = from.unwrap_or_default();
                if let Some(until) = until
                    && from >= until
                {
                    return Err(ValueError::EmptyPeriod { from, until });
                }
                When::Every { every, from, until }
            }

            (Some(_), Some(_), ..) => return Err(ValueError::BothAtAndEvery),
            (None, None, ..) => return Err(ValueError::MissingTime),
        };
        let faults = match (inject, choose) {
            (Some(fault), None) => vec![fault],
            (None, Some(faults)) if !faults.is_empty() => faults,
            (None, Some(_)) => return Err(ValueError::EmptyChoice),
            (Some(_), Some(_)) => return Err(ValueError::BothInjectAndChoose),
            (None, None) => return Err(ValueError::MissingFault),
        };
        if length.is_some() && faults.iter().all(|fault| matches!(fault.value, Spec::Switchover(_)))
        {
            return Err(ValueError::SwitchoverWithLength);
        }
        if length.is_some() && faults.iter().all(|fault| fault.is_event()) {
            return Err(ValueError::EventWithLength);
        }
        let is_optional = faults.iter().all(|fault| !fault.needs_length());
        let none = SpanRange { low: Span::secs(0), high: Span::secs(0) };
        let length = length.or(is_optional.then_some(none)).ok_or(ValueError::MissingLength)?;
        if length.low.0.is_zero() && !is_optional {
            return Err(ValueError::ZeroLength(length));
        }
        if matches!(when, When::Every { every, .. } if every.low < Span::millis(10)) {
            return Err(ValueError::IntervalTooShort);
        }
        if heal_when.is_some()
            && let Some(fault) = faults.iter().find(|fault| !can_heal_early(fault))
        {
            return Err(ValueError::HealWhenWithOwnEnd(fault.name()));
        }
        let runbook = Runbook { failover, failback };
        Ok(Step { when, length, heal_when, faults, expect, repair, runbook })
    }
}
