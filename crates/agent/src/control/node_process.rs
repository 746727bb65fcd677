//! The protocol of the agent inside a node's process namespace; see [`crate::node_process`].

use std::time::Duration;

use super::connection::{AgentConnection, Protocol};
use crate::node_process::protocol::{Done, Hello, Order};

/// Timeout for a load to start: its memory must be allocated.
const LOAD_TIMEOUT: Duration = Duration::from_secs(70);
/// Timeout for a measurement.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(5);

/// The protocol of an agent inside a node's process namespace.
#[derive(Debug)]
pub struct ProcessProtocol;

impl Protocol for ProcessProtocol {
    type Hello = Hello;
    type Order = Order;
    type Done = Done;

    fn version(hello: &Hello) -> &str {
        &hello.version
    }
    fn heartbeat() -> Order {
        Order::Beat
    }
    fn max_duration(order: &Order) -> Duration {
        match order {
            Order::Load { .. } => LOAD_TIMEOUT,
            Order::Measure { .. } | Order::Clock(_) | Order::Halt(_) => MEASURE_TIMEOUT,
            Order::Grounds(_) => MEASURE_TIMEOUT,
            Order::Beat | Order::Limits | Order::Foresee { .. } | Order::Disk(_) | Order::Crash => {
                Duration::ZERO
            }
        }
    }
}

/// A connection to an agent inside a node's process namespace.
pub type ProcessAgent = AgentConnection<ProcessProtocol>;
