//! The agent's main loop: executes orders and answers them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::time::Instant;

use super::callers::callers;
use super::connect;
use super::dns::look_up;
use super::gateways::gateways;
use super::interfaces::addresses;
use super::keeper::Keeper;
use super::netfilter::is_claimed;
use super::probe::Prober;
use super::protocol::{Done, Hello, Order, Shaping};
use crate::conversation::{ExitReason, Obedient, Say, SessionOptions, converse};
use crate::error::NetworkError;
use crate::{AgentError, KernelOperation};
use firedrill_core::runtime;

/// Serves until the input ends, the lease expires or SIGTERM arrives. The caller must then exit: the end of the
/// process reverts the faults. Without `egress`, the agent works as on a kernel before 5.16.
pub async fn serve(options: SessionOptions, egress: bool) -> Result<ExitReason, AgentError> {
    let prober = Prober::bind().map_err(|e| KernelOperation::ListenForProbes.error(e))?;
    let connect_port =
        connect::accept_all().await.map_err(|e| KernelOperation::ListenForConnects.error(e))?;
    let keeper = match Keeper::claim(egress) {
        // The runner learns the reason from the agent's first line.
        Err(AgentError::Kernel { operation, cause }) if !is_claimed(&cause) => {
            Err(Arc::new(operation.error(cause)))
        }
        claimed => Ok(claimed?),
    };
    let mut node = Node { keeper, prober, connect_port };
    let hello = node.hello()?;
    converse(options, &hello, &mut node).await
}

struct Node {
    /// The reason if the kernel supports no network fault.
    keeper: Result<Keeper, Arc<AgentError>>,
    prober: Prober,
    connect_port: u16,
}

impl Node {
    fn hello(&self) -> Result<Hello, AgentError> {
        Ok(Hello {
            version: env!("CARGO_PKG_VERSION").into(),
            probe_port: self.prober.port(),
            connect_port: self.connect_port,
            addresses: addresses().map_err(|e| KernelOperation::ListAddresses.error(e))?,
            gateways: gateways().ok(),
            shaping: match &self.keeper {
                Ok(keeper) => keeper.shaping().clone(),
                Err(why) => Shaping::Unfiltered(why.to_string()),
            },
        })
    }
}

impl Obedient for Node {
    type Order = Order;

    fn due(&self) -> Option<Instant> {
        self.keeper.as_ref().ok()?.due().map(Instant::from_std)
    }

    fn do_due(&mut self) {
        if let Ok(keeper) = &mut self.keeper {
            keeper.sweep();
        }
    }

    fn obey(&mut self, id: u64, order: Order, say: &Say) {
        let keeper = self.keeper.as_mut().map_err(|why| NetworkError::NoPacketFilter(why.clone()));
        let result = match order {
            Order::Hold(links) => keeper.and_then(|k| k.hold(links)).map(|()| Done::Held),
            Order::Resolve(dns) => keeper.and_then(|k| k.resolve(dns)).map(|()| Done::Held),
            Order::Confine(allowed) => {
                keeper.and_then(|k| k.confine(allowed.as_ref())).map(|()| Done::Held)
            }
            Order::Beat => keeper.map_or(Ok(()), Keeper::refresh).map(|()| Done::Beaten),
            Order::Count => keeper.and_then(Keeper::count).map(Done::Counted),
            Order::Watch(watched) => keeper.and_then(|k| k.watch(&watched)).map(Done::Watched),
            Order::Callers { port } => {
                callers(port).map(Done::Callers).map_err(NetworkError::ListConnections)
            }
            Order::Heard { probe } => {
                let times = self.prober.heard(probe);
                Ok(Done::Heard { over: times.over(), one_way: times.each })
            }
            Order::Connect { to, wait } => {
                let say = say.clone();
                runtime::spawn(async move {
                    let (how, took) = connect::connect(to, wait).await;
                    say.succeed(id, Done::Connected { how, took });
                });
                return;
            }
            Order::Addresses { host } => {
                let say = say.clone();
                runtime::spawn(async move { say.answer(id, addresses_of(&host).await) });
                return;
            }
            Order::LookUp { name, wait } => {
                let say = say.clone();
                runtime::spawn(async move {
                    let result = look_up(&name, wait).await;
                    say.answer(id, result.map(|(how, took)| Done::LookedUp { how, took }));
                });
                return;
            }
            Order::Probe(probe) => {
                let (prober, say) = (self.prober.clone(), say.clone());
                runtime::spawn(async move {
                    let (sent, times) = prober.probe(&probe).await;
                    let (over, round_trips) = (times.over(), times.each);
                    let done = Done::Probed { sent, round_trips, over };
                    say.succeed(id, done);
                });
                return;
            }
        };
        say.answer(id, result);
    }
}

/// Resolves a host. The container shares the node's resolv.conf and hosts file.
async fn addresses_of(host: &str) -> Result<Done, NetworkError> {
    let found = tokio::net::lookup_host((host, 0)).await;
    let found = found.map_err(|cause| NetworkError::ResolveHost { host: host.into(), cause })?;
    let addresses: BTreeSet<IpAddr> = found.map(|address| address.ip().to_canonical()).collect();
    match addresses.is_empty() {
        true => Err(NetworkError::NoAddress { host: host.into() }),
        false => Ok(Done::Addresses(addresses)),
    }
}
