//! Simulates a crash: SIGKILL ends the node's process, and the container's restart policy applies. `docker kill` does
//! not simulate a crash, because the engine then ignores the restart policy.

use std::sync::atomic::Ordering;

use bollard::Docker as Api;
use bollard::models::HostConfig;

use crate::agents::agent_container::AgentSpec;
use crate::agents::helper_container::Helper;
use crate::error::{Error, NodeError};
use crate::nodes::member::{Context, Member, NodeState};
use firedrill_target::TargetError;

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
        let killed = kill(&context.api, self.agent_spec(context), pid).await;
        killed.map_err(|e| self.error(e))?;
        state.forget_agents();
        self.wait_until(context, state, "crash", |observed| {
            !observed.running || observed.pid != pid
        })
        .await
    }
}
