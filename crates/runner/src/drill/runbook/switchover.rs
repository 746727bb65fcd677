//! Runs a switchover, and waits for the evidence that it has moved something.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Failure, Runbooks, STOP_DELAY};
use crate::drill::groups::System;
use crate::error::Abort;
use firedrill_host::command::quote;
use firedrill_record::history::run::Stage;
use firedrill_record::history::runbook::{Phase, StepRecord};
use firedrill_record::history::{Change, Evidence, Time};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{RunnableCommand, Switchover};
use firedrill_scenario::plan::PlannedFault;
use firedrill_text::quantity::Span;
use firedrill_text::shorten;

/// How long an `until` may take before the first step.
const FIRST_TRY_LIMIT: Span = Span(Duration::from_secs(10));
const LEADER_PAUSE: Duration = Duration::from_millis(100);

impl Runbooks<'_> {
    /// Returns the injection, which takes effect with the first step. `Err`: the drill has to end.
    pub async fn switch_over(
        &self,
        fault: &PlannedFault,
        spec: &Switchover,
    ) -> (Change, Result<(), Abort>) {
        let group = spec.moves.as_ref().and_then(|moves| moves.leaders().pop_first());
        let system = group.and_then(|group| self.commands.systems.get(group.as_deref()));
        // The fault has just looked for it.
        let leader = system.and_then(|system| Some((system, system.last_leader.lock().clone()?)));
        let failing = match leader {
            Some(_) => None,
            None => self.wait(self.failing_condition(spec)).await.ok().flatten(),
        };
        let issued = self.context.now();
        let proof = async {
            self.run(fault, Phase::Switchover).await?;
            match leader {
                Some((system, old)) => {
                    // A step may only ask an operator, which restarts the old leader later.
                    self.allow_stops_until(fault.id, Time(u64::MAX));
                    let proof = self.await_move(fault.id, spec, system, old).await;
                    self.allow_stops_until(fault.id, self.context.now() + STOP_DELAY);
                    proof
                }
                None => {
                    Ok(failing.ok_or("each `until` succeeded even before the first step".into()))
                }
            }
        };
        let (proof, result) = match proof.await {
            Ok(proof) => (proof, Ok(())),
            Err(abort) => (Err(abort.to_string()), Err(abort)),
        };
        let evidence = proof.iter().cloned().collect();
        let unproven = proof.err();
        (
            Change { issued, effective: issued, measured: self.context.now(), evidence, unproven },
            result,
        )
    }

    /// Finds an `until` that fails now, and returns what its later success shows.
    async fn failing_condition(&self, spec: &Switchover) -> Option<Evidence> {
        for step in &spec.steps.0 {
            let Some(until) = step.condition() else { continue };
            let once = RunnableCommand { retry: false, timeout: FIRST_TRY_LIMIT, ..until };
            if self.commands.query(&once, self.commands.purpose(Stage::Runbook, &[])).await.is_err()
            {
                let measured = format!("`{}` failed before, and succeeds now", quote(&once.run));
                return Some(Evidence { node: self.commands.nodes().first()?.clone(), measured });
            }
        }
        None
    }

    /// The inner error says why nothing has moved. A switchover that leaves no leader at all has failed.
    async fn await_move(
        &self,
        fault: u32,
        spec: &Switchover,
        system: &System,
        old: NodeId,
    ) -> Result<Result<Evidence, String>, Abort> {
        let from = self.context.now();
        let deadline = Instant::now() + spec.timeout.0;
        let mut error = loop {
            match system.leader().await {
                Ok(node) if node != old => {
                    return Ok(Ok(Evidence { node, measured: format!("leads instead of {old}") }));
                }
                _ if Instant::now() < deadline => {
                    self.wait(sleep(LEADER_PAUSE)).await.map_err(|_| Abort::Interrupted)?
                }
                Ok(_) => {
                    return Ok(Err(format!(
                        "{old} still leads {} after the last step",
                        spec.timeout
                    )));
                }
                Err(error) => break error.to_string(),
            }
        };
        let primaries = system.primaries().await.unwrap_or_default();
        if primaries.len() > 1 {
            error = format!("there are several primaries: {}", shorten::list(&primaries, 10));
        } else if let Some(node) = self.unexplained_silence(system).await.first() {
            return Ok(Err(format!("the leader is unknown, because {node} does not answer")));
        }
        let mut step =
            StepRecord::new(fault, Phase::Switchover, spec.steps.0.len() + 1, "moves".into());
        step.from = Some(from);
        step.what = "wait for the new leader".into();
        self.finish(step, Err(Failure::Failed(error.clone()))).map(|()| Err(error))
    }
}
