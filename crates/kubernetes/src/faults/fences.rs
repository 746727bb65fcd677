//! The steps `stop` and `start` on pods: scales their controller to zero, and back. Planning has made sure that a step
//! names all pods of the controller.
//!
//! Invariant: the controller gets no mark and no entry in the journal, so that no heal lifts a fence.

use std::collections::BTreeMap;

use tokio::sync::Mutex;

use crate::changes::controller::set_replicas;
use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState};
use crate::objects::namespace::ControllerId;
use firedrill_core::condition::{Condition, Life};
use firedrill_platform::TargetError;

/// The fenced controllers, each with its earlier number of replicas.
#[derive(Debug, Default)]
pub(crate) struct Fences(Mutex<BTreeMap<ControllerId, i32>>);

impl Fences {
    /// Sets or lifts the fence of a node. Idempotent.
    pub async fn apply(
        &self,
        context: &Context,
        member: &Member,
        state: &mut NodeState,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        if state.is_fenced == condition.is_fenced {
            return Ok(());
        }
        if condition.is_fenced {
            let is_kill = condition.life == Life::Killed;
            if is_kill {
                // This comes first, because the controller would let the processes shut down.
                state.kill_result = member.kill_containers(context, state).await;
            }
            self.scale_down(context, member).await?;
            member.delete(context, state, is_kill.then_some(0)).await?;
            state.life = condition.life;
        } else {
            self.scale_up(context, member).await?;
        }
        state.is_fenced = condition.is_fenced;
        Ok(())
    }

    async fn scale_down(&self, context: &Context, member: &Member) -> Result<(), TargetError> {
        let Some(id) = &member.origin.controller else { return Ok(()) };
        let mut fenced = self.0.lock().await;
        if fenced.contains_key(id) {
            return Ok(());
        }
        for sibling in context.siblings(member) {
            sibling.expects_termination.store(true, std::sync::atomic::Ordering::Release);
        }
        let before = set_replicas(&context.cluster_of(member), id.kind, &id.name, 0).await;
        // A command of the runbook may have scaled it down before.
        let nodes = i32::try_from(context.siblings(member).count()).unwrap_or(i32::MAX);
        fenced.insert(id.clone(), before.map_err(|error| member.failed(error))?.max(nodes));
        Ok(())
    }

    async fn scale_up(&self, context: &Context, member: &Member) -> Result<(), TargetError> {
        let Some(id) = &member.origin.controller else { return Ok(()) };
        let mut fenced = self.0.lock().await;
        let Some(&replicas) = fenced.get(id) else { return Ok(()) };
        let scaled = set_replicas(&context.cluster_of(member), id.kind, &id.name, replicas).await;
        scaled.map_err(|error| member.failed(error))?;
        fenced.remove(id);
        Ok(())
    }
}
