//! Starts the agent that measures the clients' links, if the runner cannot reach the nodes.

use std::net::SocketAddr;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bollard::models::HostConfig;

use super::attached::{self, Place};
use super::member::Context;
use super::route::Route;
use firedrill_agent::control::Agent;
use firedrill_agent::network::protocol::{Connect, Done, Order};

/// Timeout for the agent to reach a node.
const REACHED: Duration = Duration::from_secs(3);

impl Route {
    /// Starts the agent that measures the clients' links, if one is needed and none is running. `to`: an address that
    /// it must reach.
    pub async fn ensure_client(&self, with: &Context, to: Option<SocketAddr>) {
        if self.is_direct() {
            return;
        }
        let _turn = self.starting.lock().await;
        let is_lost = self.client().is_some_and(|agent| agent.gone.is_cancelled());
        // Another attempt to start one would fail for the same reason.
        if !is_lost && self.client.lock().unwrap_or_else(PoisonError::into_inner).is_some() {
            return;
        }
        let Some(to) = to else { return };
        let client = start_client(with, to).await.map(Arc::new);
        if let Err(why) = &client {
            tracing::warn!("the links between clients and nodes cannot be measured: {why}");
        }
        *self.client.lock().unwrap_or_else(PoisonError::into_inner) = Some(client);
    }
}

/// Starts an agent in the network namespace of the engine's host. It has no capabilities there. Fails if it does not
/// reach the address `to`.
async fn start_client(with: &Context, to: SocketAddr) -> Result<Agent, String> {
    let host = HostConfig {
        network_mode: Some("host".into()),
        userns_mode: Some("host".into()),
        ..Place::bare()
    };
    let place = Place {
        run: with.options.run.clone(),
        image: with.image.clone(),
        lease: with.options.lease,
        node: "clients".into(),
        command: vec!["agent-client".into()],
        host,
    };
    let agent: Agent = attached::start(&with.api, &place).await?;
    match agent.request(Order::Connect { to, wait: REACHED }).await.map_err(|e| e.to_string())? {
        Done::Connected { how: Connect::Accepted, .. } => Ok(agent),
        _ => Err(format!("an agent in the network of the engine's host cannot reach {to}")),
    }
}
