//! The agent's main loop: executes orders and answers them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::time::Instant;

use super::callers::callers;
use super::capture::Capture;
use super::connect;
use super::dns::look_up;
use super::faults::NetworkFaults;
use super::gateways::gateways;
use super::interception::{Interception, Reception};
use super::interfaces::addresses;
use super::meter::Meter;
use super::netfilter::is_claimed;
use super::probe::Prober;
use super::protocol::{Done, Features, Hello, Order, Shaping, Transport};
use super::reset;
use crate::conversation::{ExitReason, OrderHandler, Responder, SessionOptions, run_session};
use crate::error::NetworkError;
use crate::plaintext::Scan;
use crate::{AgentError, KernelOperation};
use firedrill_core::runtime;

/// Serves until the input ends, the lease expires or SIGTERM arrives. The caller must then exit: the end of the
/// process reverts the faults. The agent uses only the `allowed` features of the kernel. Without `destroy`, it
/// intercepts calls as on a kernel that cannot destroy sockets.
pub async fn serve(
    options: SessionOptions,
    allowed: Features,
    destroy: bool,
) -> Result<ExitReason, AgentError> {
    let prober = Prober::bind().map_err(|e| KernelOperation::ListenForProbes.error(e))?;
    let connect_port =
        connect::accept_all().map_err(|e| KernelOperation::ListenForConnects.error(e))?;
    let faults = match NetworkFaults::claim(allowed) {
        // The runner learns the reason from the agent's first line.
        Err(AgentError::Kernel { operation, cause }) if !is_claimed(&cause) => {
            Err(Arc::new(operation.error(cause)))
        }
        claimed => Ok(claimed?),
    };
    let (capture, meter) = Default::default();
    let interception = Interception::new(!destroy);
    let mut agent = NetworkAgent {
        faults,
        prober,
        connect_port,
        capture,
        meter,
        interception,
        reception: Reception::default(),
    };
    let hello = agent.hello()?;
    run_session(options, &hello, &mut agent).await
}

struct NetworkAgent {
    /// The reason if the kernel supports no network fault.
    faults: Result<NetworkFaults, Arc<AgentError>>,
    prober: Prober,
    connect_port: u16,
    capture: Option<std::io::Result<Capture>>,
    meter: Meter,
    interception: Interception,
    reception: Reception,
}

impl NetworkAgent {
    fn hello(&self) -> Result<Hello, AgentError> {
        Ok(Hello {
            version: env!("CARGO_PKG_VERSION").into(),
            probe_port: self.prober.port(),
            connect_port: self.connect_port,
            addresses: addresses().map_err(|e| KernelOperation::ListAddresses.error(e))?,
            gateways: gateways().ok(),
            shaping: match &self.faults {
                Ok(faults) => faults.shaping().clone(),
                Err(cause) => Shaping::Unfiltered(cause.to_string()),
            },
            features: self.faults.as_ref().map(NetworkFaults::features).unwrap_or_default(),
        })
    }
}

impl OrderHandler for NetworkAgent {
    type Order = Order;

    fn due(&self) -> Option<Instant> {
        self.faults.as_ref().ok()?.due().map(Instant::from_std)
    }

    fn run_due_tasks(&mut self) {
        if let Ok(faults) = &mut self.faults {
            faults.sweep();
        }
    }

    fn ignores_sigterm(&self) -> bool {
        self.faults.as_ref().is_ok_and(NetworkFaults::is_silent)
    }

    fn execute(&mut self, id: u64, order: Order, responder: &Responder) {
        let faults =
            self.faults.as_mut().map_err(|cause| NetworkError::NoPacketFilter(cause.clone()));
        let result = match order {
            Order::Hold(links) => faults.and_then(|k| k.set_links(links)).map(|()| Done::Held),
            Order::Resolve(dns) => faults.and_then(|k| k.set_dns(dns)).map(|()| Done::Held),
            Order::Confine(allowed) => faults.and_then(|k| k.confine(allowed)).map(|()| Done::Held),
            Order::Silence(is_silent) => {
                faults.and_then(|k| k.set_silent(is_silent)).map(|()| Done::Held)
            }
            Order::Unplug => faults.and_then(NetworkFaults::unplug).map(|()| Done::Held),
            Order::KeepReady(probes) => {
                faults.map(|faults| faults.keep_ready(probes)).map(|()| Done::Held)
            }
            Order::DropConnections => {
                reset::drop_orphans().map(|()| Done::Held).map_err(NetworkError::ResetConnections)
            }
            Order::Beat => faults.map_or(Ok(()), NetworkFaults::refresh).map(|()| Done::Beaten),
            Order::Count => faults.and_then(NetworkFaults::count).map(Done::Counted),
            Order::Watch(watched) => faults.and_then(|k| k.watch(&watched)).map(Done::Watched),
            Order::Traffic => faults.and_then(|faults| {
                let probes =
                    [(Transport::Udp, self.prober.port()), (Transport::Tcp, self.connect_port)];
                let traffic = self.meter.read(faults.filter(), probes);
                traffic.map(Done::Traffic).map_err(NetworkError::CountPackets)
            }),
            Order::Intercept(rules) => {
                faults.and_then(|k| self.interception.set(rules, k.filter())).map(|()| Done::Held)
            }
            Order::Receive { rules, callers, is_last } => faults
                .and_then(|k| self.reception.set(rules, callers, k.filter()))
                .map(|()| Done::Calls(self.reception.take(is_last))),
            Order::TakeCalls { is_last } => {
                if let Ok(faults) = faults {
                    let is_refusing = faults.has_refusals();
                    self.interception.record_refused(faults.filter(), is_refusing);
                }
                Ok(Done::Calls(self.interception.take(is_last)))
            }
            Order::Search(marks, peers) => {
                let mut scan = Scan::default();
                match self.capture.get_or_insert_with(|| Capture::start(marks)) {
                    Ok(capture) => scan = capture.take(peers),
                    Err(error) => scan.skip("cannot capture packets", error),
                }
                Ok(Done::Searched(scan))
            }
            Order::Callers { port } => {
                callers(port).map(Done::Callers).map_err(NetworkError::ListConnections)
            }
            Order::Heard { probe } => {
                let times = self.prober.arrivals(probe);
                Ok(Done::Heard { over: times.over(), one_way: times.each })
            }
            Order::Connect { to, wait } => {
                let responder = responder.clone();
                runtime::spawn(async move {
                    let (how, took) = connect::connect_uncounted(to, wait).await;
                    responder.succeed(id, Done::Connected { how, took });
                });
                return;
            }
            Order::Call { to, wait } => {
                let responder = responder.clone();
                let answer = move |how, took| responder.succeed(id, Done::Connected { how, took });
                runtime::spawn(connect::call(to, wait, answer));
                return;
            }
            Order::Addresses { host } => {
                let responder = responder.clone();
                runtime::spawn(async move { responder.answer(id, resolve_host(&host).await) });
                return;
            }
            Order::LookUp { name, wait } => {
                let responder = responder.clone();
                runtime::spawn(async move {
                    responder.answer(id, look_up(&name, wait).await);
                });
                return;
            }
            Order::Probe(probe) => {
                let prober = self.prober.clone();
                let responder = responder.clone();
                runtime::spawn(async move {
                    let (sent, times) = prober.probe(&probe).await;
                    let over = times.over();
                    let round_trips = times.each;
                    let done = Done::Probed { sent, round_trips, over };
                    responder.succeed(id, done);
                });
                return;
            }
        };
        responder.answer(id, result);
    }
}

/// Resolves a host. The container shares the node's resolv.conf and hosts file.
async fn resolve_host(host: &str) -> Result<Done, NetworkError> {
    let found = tokio::net::lookup_host((host, 0)).await;
    let found = found.map_err(|cause| NetworkError::ResolveHost { host: host.into(), cause })?;
    let addresses: BTreeSet<IpAddr> = found.map(|address| address.ip().to_canonical()).collect();
    if addresses.is_empty() {
        Err(NetworkError::NoAddress { host: host.into() })
    } else {
        Ok(Done::Addresses(addresses))
    }
}
