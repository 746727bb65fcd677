//! Starts the agent that measures the clients' links, if the runner cannot reach the nodes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bollard::models::HostConfig;

use crate::agents::agent_container::{self, AgentSpec};
use crate::clients::route::Route;
use crate::error::Error;
use crate::nodes::member::Context;
use firedrill_agent::control::Agent;
use firedrill_agent::network::protocol::{Connect, Done, Order};

/// Timeout for the agent to reach a node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

impl Route {
    /// Starts the agent that measures the clients' links, if one is needed and none is running. `to`: an address that
    /// it must reach.
    pub async fn ensure_client(&self, context: &Context, to: Option<SocketAddr>) {
        if self.is_direct() {
            return;
        }
        let _guard = self.starting.lock().await;
        let is_lost = self.client().is_some_and(|agent| agent.gone.is_cancelled());
        // Another attempt to start one would fail for the same reason.
        if !is_lost && self.client.lock().is_some() {
            return;
        }
        let Some(to) = to else { return };
        let client = start_client(context, to).await.map(Arc::new);
        if let Err(error) = &client {
            tracing::warn!("the links between clients and nodes cannot be measured: {error}");
        }
        *self.client.lock() = Some(client);
    }
}

/// Starts an agent in the network namespace of the engine's host. It has no capabilities there. Fails if it does not
/// reach the address `to`.
async fn start_client(context: &Context, to: SocketAddr) -> Result<Agent, Error> {
    let host = HostConfig {
        network_mode: Some("host".into()),
        userns_mode: Some("host".into()),
        ..AgentSpec::bare()
    };
    let spec = AgentSpec {
        run: context.options.run.clone(),
        image: context.image.clone(),
        lease: context.options.lease,
        node: "clients".into(),
        command: vec!["agent-client".into()],
        host,
    };
    let agent: Agent = agent_container::start(&context.api, &spec).await?;
    match agent.request(Order::Connect { to, wait: CONNECT_TIMEOUT }).await? {
        Done::Connected { how: Connect::Accepted, .. } => Ok(agent),
        _ => Err(Error::UnreachableFromHost { address: to }),
    }
}
