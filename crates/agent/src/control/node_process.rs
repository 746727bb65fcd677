//! The protocol of the agent inside a node's process namespace; see [`crate::node_process`].

use std::time::Duration;

use super::connection::{AgentConnection, Protocol};
use super::judge::{Measurement, confirmed, refuted};
use crate::error::ControlError;
use crate::node_process::FIRST_PID;
use crate::node_process::protocol::{Done, Hello, OomKill, Order};
use firedrill_text::quantity::Bytes;

/// Timeout for a load to start: its memory must be allocated.
const LOAD_TIMEOUT: Duration = Duration::from_secs(70);
/// Timeout for a measurement.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an agent that does not answer may take to disconnect.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The protocol of an agent inside a node's process namespace.
#[derive(Debug)]
pub struct ProcessProtocol;

impl Protocol for ProcessProtocol {
    type Hello = Hello;
    type Order = Order;
    type Done = Done;

    fn heartbeat() -> Order {
        Order::Beat
    }
    fn max_duration(order: &Order) -> Duration {
        match order {
            Order::Load { .. } | Order::FillLargestProcess(_) => LOAD_TIMEOUT,
            Order::CountOomKills => MEASURE_TIMEOUT,
            Order::Measure { .. } | Order::Clock(_) | Order::Halt(_) => MEASURE_TIMEOUT,
            Order::Grounds(_) | Order::Stalls(_) | Order::SuspendTracing => MEASURE_TIMEOUT,
            // The agent executes one order at a time, and the counts are lost if their answer comes too late.
            Order::TakeTracedCalls => LOAD_TIMEOUT,
            Order::Beat | Order::Limits | Order::Foresee { .. } | Order::Disk(_) | Order::Crash => {
                Duration::ZERO
            }
        }
    }
}

/// A connection to an agent inside a node's process namespace.
pub type ProcessAgent = AgentConnection<ProcessProtocol>;

impl ProcessAgent {
    /// The number of OOM kills on the node's machine since its boot. `None`: the agent cannot tell.
    pub async fn count_oom_kills(&self) -> Option<u64> {
        match self.request(Order::CountOomKills).await {
            Ok(Done::OomKills(count)) => count,
            _ => None,
        }
    }

    /// Sends an order that kills the node's first process. The agent dies with it, possibly before it answers.
    pub async fn end_node(&self, order: Order) -> Result<(), ControlError> {
        self.request_at_risk(order).await.map(drop)
    }

    /// Fills the node's memory, which has this limit. Returns the process that the kernel has killed, if the node has
    /// outlived it.
    pub async fn fill_memory(&self, limit: Bytes) -> Result<Option<OomKill>, ControlError> {
        match self.request_at_risk(Order::FillLargestProcess(limit)).await? {
            Some(Done::OomKill(kill)) if kill.process != FIRST_PID => Ok(Some(kill)),
            _ => Ok(None),
        }
    }

    /// Sends an order that may end the node. `None`: the agent has died with it.
    async fn request_at_risk(&self, order: Order) -> Result<Option<Done>, ControlError> {
        let error = match self.request(order).await {
            Ok(done) => return Ok(Some(done)),
            Err(error) => error,
        };
        match tokio::time::timeout(DISCONNECT_TIMEOUT, self.gone.cancelled()).await {
            Ok(()) => Ok(None),
            Err(_) => Err(error),
        }
    }
}

/// Checks that a lack of memory has ended a process of a node that kept running.
pub fn check_oom_kill(OomKill { process, name, is_counted }: &OomKill) -> Measurement {
    if *is_counted {
        confirmed(format!(
            "the kernel counted an OOM kill of the largest process, {name} ({process}); the \
             container kept running"
        ))
    } else {
        refuted(format!("{name} ({process}) has ended, but the kernel counted no OOM kill"))
    }
}
