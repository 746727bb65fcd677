//! The agent that measures links from the clients' side, if the runner cannot reach the nodes itself. It runs in the
//! network namespace of the engine's host, through which published ports lead to the nodes. It only sends probes, needs
//! no privileges, and does not answer other programs.

use super::connect;
use super::interfaces::addresses;
use super::probe::Prober;
use super::protocol::{Done, Hello, Order, Shaping};
use crate::conversation::{ExitReason, OrderHandler, Responder, SessionOptions, run_session};
use crate::error::NetworkError;
use crate::{AgentError, KernelOperation};
use firedrill_core::runtime;

/// Serves until the input ends, the lease expires or SIGTERM arrives.
pub async fn serve_client(options: SessionOptions) -> Result<ExitReason, AgentError> {
    let prober = Prober::sender().map_err(|e| KernelOperation::OpenProbeSocket.error(e))?;
    let hello = Hello {
        version: env!("CARGO_PKG_VERSION").into(),
        probe_port: prober.port(),
        connect_port: 0,
        addresses: addresses().map_err(|e| KernelOperation::ListAddresses.error(e))?,
        gateways: None,
        shaping: Shaping::Nothing("this agent injects no faults".into()),
        features: Default::default(),
    };
    run_session(options, &hello, &mut Client { prober }).await
}

struct Client {
    prober: Prober,
}

impl OrderHandler for Client {
    type Order = Order;

    fn execute(&mut self, id: u64, order: Order, responder: &Responder) {
        let responder = responder.clone();
        match order {
            Order::Beat => responder.succeed(id, Done::Beaten),
            Order::Connect { to, wait } => {
                runtime::spawn(async move {
                    let (how, took) = connect::connect(to, wait).await;
                    responder.succeed(id, Done::Connected { how, took });
                });
            }
            Order::Probe(probe) => {
                let prober = self.prober.clone();
                runtime::spawn(async move {
                    let (sent, times) = prober.probe(&probe).await;
                    let over = times.over();
                    let round_trips = times.each;
                    responder.succeed(id, Done::Probed { sent, round_trips, over });
                });
            }
            _ => responder.fail(id, NetworkError::ProbesOnly),
        }
    }
}
