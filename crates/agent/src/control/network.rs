//! The protocol of the network agent; see [`crate::network`].

use std::time::Duration;

use super::connection::{AgentConnection, Protocol};
use crate::network::protocol::{Done, Hello, Order};

/// The protocol of a network agent.
#[derive(Debug)]
pub struct NetworkProtocol;

impl Protocol for NetworkProtocol {
    type Hello = Hello;
    type Order = Order;
    type Done = Done;

    fn heartbeat() -> Order {
        Order::Beat
    }
    fn max_duration(order: &Order) -> Duration {
        match order {
            Order::Probe(probe) => probe.every * probe.count + probe.wait,
            Order::Connect { wait, .. } | Order::Call { wait, .. } | Order::LookUp { wait, .. } => {
                *wait
            }
            _ => Duration::ZERO,
        }
    }
}

/// A connection to a network agent.
pub type Agent = AgentConnection<NetworkProtocol>;
