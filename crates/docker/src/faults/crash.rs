//! Simulates a crash: SIGKILL ends the node's process, and the container's restart policy applies. `docker kill` does
//! not simulate a crash, because the engine then ignores the restart policy. For an OOM kill, the kernel sends it.

use std::sync::atomic::Ordering;

use bollard::Docker as Api;
use bollard::models::HostConfig;
use tokio::time::{Duration, Instant, sleep};

use crate::agents::agent_container::{AgentSpec, with_profile};
use crate::agents::helper_container::Helper;
use crate::agents::resource_agents::Access;
use crate::error::{Error, NodeError};
use crate::nodes::member::{Context, Member, NodeState, POLL_INTERVAL};
use firedrill_agent::control::judge::{Measurement, confirmed, refuted};
use firedrill_agent::node_process::protocol::OomKill;
use firedrill_platform::TargetError;
use firedrill_text::quantity::Bytes;

/// How long the engine may take to report an OOM kill after the end of the container.
const OOM_EVENT_TIMEOUT: Duration = Duration::from_secs(2);

/// Kills the process with this PID on the engine's host. The helper container shares the host's PID namespace, and
/// its only capability is KILL.
async fn kill(api: &Api, spec: AgentSpec, pid: i64) -> Result<(), Error> {
    let host = HostConfig {
        pid_mode: Some("host".into()),
        // An engine with `userns-remap` permits the host's PID namespace only with the host's users.
        userns_mode: Some("host".into()),
        network_mode: Some("none".into()),
        cap_add: Some(vec!["KILL".into()]),
        ..spec.host
    };
    let helper = Helper {
        run: &spec.run,
        image: &spec.image,
        name: &format!("{}-crash", spec.node),
        command: vec!["agent-kill".into(), pid.to_string()],
        host,
    };
    helper.run(api).await.map(drop).map_err(|e| Error::KillHelper(e.into()))
}

impl Member {
    /// Returns the limit up to which an OOM kill may fill the node's memory.
    pub(crate) fn memory_limit(&self, state: &NodeState) -> Result<Bytes, TargetError> {
        let container = state.observed.name.clone();
        state
            .observed
            .memory_limit
            .ok_or_else(|| self.error(NodeError::NoMemoryLimit { container }))
    }

    async fn fill_memory(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<Option<OomKill>, TargetError> {
        let limit = self.memory_limit(state)?;
        let agent = self.resource_agent(context, state, Access::Memory).await?;
        self.has_oom_kill.store(false, Ordering::Release);
        agent.fill_memory(limit).await.map_err(|e| self.error(e))
    }

    /// Checks that a lack of memory has ended the node. A restart resets the container's own flag.
    pub(crate) async fn prove_oom_kill(&self, state: &NodeState) -> Measurement {
        let deadline = Instant::now() + OOM_EVENT_TIMEOUT;
        while !self.has_oom_kill.load(Ordering::Acquire) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        let name = &state.observed.name;
        if self.has_oom_kill.load(Ordering::Acquire) {
            confirmed(format!("the engine reports an OOM kill in container {name}"))
        } else if !state.observed.running && state.observed.is_oom_killed {
            confirmed(format!("container {name} was killed while its memory was filled"))
        } else {
            refuted(format!("the engine reports no OOM kill in container {name}"))
        }
    }

    /// Kills the process, and leaves the restart to the container's restart policy.
    pub(crate) async fn crash(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        self.refresh(context, state).await?;
        if !state.observed.running {
            return Err(self.error(NodeError::NotRunning));
        }
        self.expects_exit.store(true, Ordering::Release);
        let pid = state.observed.pid;
        state.crashed = Some(pid);
        state.ready = false;
        if state.is_out_of_memory {
            let filled = self.fill_memory(context, state).await;
            state.outlived =
                filled.inspect_err(|_| self.expects_exit.store(false, Ordering::Release))?;
            if state.outlived.is_some() {
                return Ok(()); // its end is still expected until the heal
            }
        } else {
            let mut spec = self.agent_spec(context);
            spec.host = with_profile(spec.host, state.observed.apparmor_profile.as_deref());
            let killed = kill(&context.api, spec, pid).await;
            killed.map_err(|e| self.error(e))?;
        }
        state.forget_agents();
        self.wait_until(context, state, "crash", |observed| {
            !observed.running || observed.pid != pid
        })
        .await
    }
}
