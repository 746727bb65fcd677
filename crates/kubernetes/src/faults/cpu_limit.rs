//! Applies and measures the CPU limit of a node's container.
//!
//! The limit belongs to one pod. It outlasts a restart of the container, and a replacement has that of its template.

use tokio::time::timeout;

use crate::changes::cpu_limit;
use crate::error::ChangeError;
use crate::nodes::context::Context;
use crate::nodes::member::{CpuLimit, Member, NodeState, SETTLE_TIMEOUT};
use crate::objects::pod::PodState;
use firedrill_agent::control::judge::{Measurement, confirmed, refuted};
use firedrill_core::condition::Condition;
use firedrill_text::quantity::Cpus;

impl Member {
    /// Asks whether the cluster would allow this limit.
    pub(crate) async fn check_cpu_limit(
        &self,
        context: &Context,
        pod: &PodState,
        cpus: Cpus,
    ) -> Result<(), ChangeError> {
        let pods = context.cluster_of(self).pods();
        cpu_limit::lower(&pods, pod, &context.options.run, cpus.thousandths(), true).await
    }

    /// Gives the node's pod the CPU limit of a condition, or its original limit. Idempotent.
    pub(crate) async fn apply_cpu_limit(
        &self,
        context: &Context,
        condition: &Condition,
    ) -> Result<(), ChangeError> {
        let pods = context.cluster_of(self).pods();
        let run = &context.options.run;
        let current = self.current.borrow().clone();
        let has_pod = !current.uid.is_empty() && !current.terminating;
        let has_process = has_pod && condition.life.has_process();
        let requested = if has_process { condition.load.cpu_limit } else { None };

        let mut state = self.state.lock().await;
        if let CpuLimit::Lowered { pod, uid, .. } = &state.cpu_limit
            && *uid != current.uid
            && condition.life.has_process()
            && state.life.has_process()
        {
            let lapse = format!("the CPU limit ended early: pod {pod} was replaced");
            state.agents.note(lapse);
        }
        let Some(cpus) = requested else {
            let CpuLimit::Lowered { pod, .. } = state.cpu_limit.clone() else { return Ok(()) };
            drop(state); // the kubelet takes a while
            cpu_limit::restore(&pods, &pod, run).await?;
            self.state.lock().await.cpu_limit = CpuLimit::Restored;
            return Ok(());
        };
        // Set before the change, so that one which fails halfway is restored, too.
        let lowered =
            CpuLimit::Lowered { pod: current.pod.clone(), uid: current.uid.clone(), cpus };
        if std::mem::replace(&mut state.cpu_limit, lowered.clone()) == lowered {
            return Ok(());
        }
        drop(state);
        cpu_limit::lower(&pods, &current, run, cpus.thousandths(), false).await
    }

    /// Measures the limit that the kubelet reports, if a fault has changed it.
    pub(crate) async fn prove_cpu_limit(&self, state: &NodeState) -> Option<Measurement> {
        let expected = |pod: &PodState| match state.cpu_limit {
            CpuLimit::Lowered { cpus, .. } => Some(cpus.thousandths()),
            _ => pod.limits.cpu_limit,
        };
        if state.cpu_limit == CpuLimit::Original || !state.current.container.running {
            return None;
        }
        // The watch may be behind the requests that have made the change.
        let is_applied = |pod: &PodState| pod.limits.applied_cpu_limit == expected(pod);
        let _ = timeout(SETTLE_TIMEOUT, self.current.subscribe().wait_for(is_applied)).await;
        let pod = self.current.borrow().clone();
        let cpus = f64::from(pod.limits.applied_cpu_limit?) / 1000.0;
        let text = format!("the kubelet reports a limit of {cpus} CPUs for pod {}", pod.pod);
        Some(if is_applied(&pod) { confirmed(text) } else { refuted(text) })
    }
}
