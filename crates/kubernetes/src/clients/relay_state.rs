//! Which relays exist, which of them clients may use, and the delays that they have caused.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::objects::pod::PodState;
use firedrill_record::inventory::NodeId;

/// The state of the relays.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    /// The Service's address, if clients reach it without relays.
    pub direct: OnceLock<SocketAddr>,
    /// The relay of each zone.
    pub by_zone: Mutex<BTreeMap<String, Relay>>,
    /// The Jobs that may exist, with the times of their creation.
    pub jobs: Mutex<BTreeMap<String, Instant>>,
    /// The Kubernetes nodes that faults switch off or disconnect, by the node of the fault.
    pub lost_machines: Mutex<BTreeMap<NodeId, String>>,
    /// The start and the length of the delay that is not recorded yet.
    pub delay: Mutex<Option<(Instant, Duration)>>,
    /// Whether the record says that no relay was available.
    pub has_gap: AtomicBool,
}

#[derive(Debug)]
pub(crate) struct Relay {
    pub pod: PodState,
    pub address: String,
    pub is_responsive: bool,
    /// When the last ping that it answered was sent. Any later operation may have failed because of the relay.
    pub alive_at: Instant,
}

impl Relays {
    /// The addresses from which the relays connect.
    pub fn addresses(&self) -> Vec<IpAddr> {
        self.by_zone.lock().values().flat_map(|relay| &relay.pod.addresses).copied().collect()
    }

    pub fn is_usable(&self, relay: &Relay) -> bool {
        relay.is_responsive && self.lost_machines.lock().values().all(|m| *m != relay.pod.machine)
    }

    /// Records a delay of the relay of this zone, if clients use it.
    pub fn record_delay(&self, zone: &str, length: Duration) {
        if let Some(relay) = self.by_zone.lock().get(zone).filter(|relay| self.is_usable(relay)) {
            let mut delay = self.delay.lock();
            let (from, longest) = delay.unwrap_or((relay.alive_at, length));
            *delay = Some((from.min(relay.alive_at), longest.max(length)));
        }
    }
}
