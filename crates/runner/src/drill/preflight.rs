//! Asks the scenario's `preflight` again before a first fault that comes later than planned.

use std::time::Duration;

use super::context::Context;
use super::protection::Options;
use super::timeline::Timeline;
use crate::error::{Abort, Refusal};
use firedrill_record::history::Time;

const AGE_MAX: Duration = Duration::from_secs(5);

pub(super) struct Preflight<'a> {
    context: &'a Context,
    /// `None`: the scenario has no `preflight`.
    options: Option<&'a Options>,
    /// When it last allowed the drill.
    allowed_at: Time,
}

impl<'a> Preflight<'a> {
    pub fn new(context: &'a Context, options: Option<&'a Options>) -> Preflight<'a> {
        let options = options.filter(|options| !options.prepared.scenario.preflight.is_empty());
        Preflight { context, options, allowed_at: Time::ZERO }
    }

    /// Whether people or a wait have decided the time of this first fault, and the last answer is old.
    pub fn is_due(&self, timeline: &Timeline, id: u32, now: Time) -> bool {
        let has_gate =
            timeline.planned().iter().any(|fault| fault.id <= id && fault.gate.is_some());
        self.options.is_some()
            && (timeline.is_steered() || has_gate || !timeline.waited().is_zero())
            && now.since(self.allowed_at) > AGE_MAX
    }

    /// No fault may be active, because the plan waits meanwhile.
    pub async fn repeat(&mut self, timeline: &mut Timeline) -> Result<(), Abort> {
        let (Some(options), from) = (self.options, self.context.now()) else { return Ok(()) };
        let answer = (options.preflight)(&options.prepared, &options.paths.binary);
        let answer = self.context.unless_stopped(answer).await?;
        answer.map_err(|why| Abort::failed(Refusal::Preflight(why)))?;
        self.allowed_at = self.context.now();
        timeline.shift(self.allowed_at.since(from));
        Ok(())
    }
}
