//! The clients' end of their links to the nodes. Measurements start at the runner, or at an agent next to the engine if
//! the runner cannot reach the nodes' addresses.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::network::Agent;
use crate::error::ControlError;
use crate::network::connect::connect;
use crate::network::probe::Prober;
use crate::network::protocol::{Connect, Done, Order, Probe};

/// Where the measurements of the clients' links start.
pub(super) enum ClientSide<'a> {
    Runner(&'a Prober),
    Agent(Arc<Agent>),
}

/// The echoes of a probe.
pub(super) struct Echoes {
    /// Number of datagrams sent.
    pub sent: u32,
    /// Round-trip time of each echo, in nanoseconds.
    pub round_trips: Vec<u64>,
    /// Time from the first echo to the last, in nanoseconds.
    pub over: u64,
}

impl ClientSide<'_> {
    /// Sends a probe and waits for the echoes.
    pub async fn probe(&self, probe: Probe) -> Result<Echoes, ControlError> {
        match self {
            ClientSide::Runner(prober) => {
                let (sent, times) = prober.probe(&probe).await;
                Ok(Echoes { sent, over: times.over(), round_trips: times.each })
            }
            ClientSide::Agent(agent) => match agent.request(Order::Probe(probe)).await? {
                Done::Probed { sent, round_trips, over } => Ok(Echoes { sent, round_trips, over }),
                other => Err(ControlError::unexpected(other)),
            },
        }
    }

    /// Connects to an address. Returns the outcome and the duration in nanoseconds.
    pub async fn connect(
        &self,
        to: SocketAddr,
        wait: Duration,
    ) -> Result<(Connect, u64), ControlError> {
        match self {
            ClientSide::Runner(_) => Ok(connect(to, wait).await),
            ClientSide::Agent(agent) => match agent.request(Order::Connect { to, wait }).await? {
                Done::Connected { how, took } => Ok((how, took)),
                other => Err(ControlError::unexpected(other)),
            },
        }
    }
}
