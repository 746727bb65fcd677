//! Applies the active network faults: configures the packet filter, the shaper and the DNS proxies. Reapplies the
//! first two when the interfaces of the namespace change.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::dns::Resolvers;
use super::interfaces::interfaces;
use super::netem::Netem;
use super::netfilter::{Netfilter, Wire};
use super::protocol::{Counted, Direction, LinkFault, Shaping, Watched};
use super::shaper::Shaper;
use super::{destroy, devices, netem, netfilter, shaper};
use crate::error::NetworkError;
use crate::{AgentError, KernelOperation};
use firedrill_core::condition::{Dns, Link};

/// Attempts to apply a change while interfaces come and go.
const TRIES: u32 = 3;
/// MTU if the namespace has no interface.
const MTU: u32 = 1500;

/// How long to wait for an agent to exit before its devices are removed.
const ENDING: Duration = Duration::from_secs(2);
/// Interval between checks whether it has exited.
const LOOK: Duration = Duration::from_millis(20);

/// Returns how an agent would shape traffic in this network namespace.
pub fn shaping() -> Shaping {
    match Netfilter::claim(true) {
        Ok(filter) => shaping_with(&filter),
        Err(AgentError::Kernel { cause, .. }) if netfilter::is_claimed(&cause) => by_devices(),
        Err(other) => Shaping::Unfiltered(other.to_string()),
    }
}

fn shaping_with(filter: &Netfilter) -> Shaping {
    match filter.has_egress() {
        true => by_devices(),
        false => Shaping::Nothing(
            "this kernel has no nf_tables hook for outgoing frames (Linux 5.16 or newer has it)"
                .into(),
        ),
    }
}

fn by_devices() -> Shaping {
    match netem::check_support() {
        Ok(()) => Shaping::Netem,
        Err(why) => shaper::check_support(why.to_string()),
    }
}

/// Removes the devices that a killed agent left in this namespace, and returns how many there were. If an agent is
/// running, there is nothing to do: it removed old devices at its start, and removes its own when it exits.
pub fn sweep() -> Result<usize, AgentError> {
    let deadline = Instant::now() + ENDING;
    let _claimed = loop {
        match Netfilter::claim(true) {
            Ok(filter) => break filter,
            Err(AgentError::Kernel { cause, .. }) if netfilter::is_claimed(&cause) => {
                if Instant::now() >= deadline {
                    return Ok(0);
                }
                std::thread::sleep(LOOK);
            }
            Err(other) => return Err(other),
        }
    };
    swept()
}

/// The caller must have claimed the namespace.
fn swept() -> Result<usize, AgentError> {
    devices::sweep().map_err(|e| KernelOperation::RemoveDevices.error(e))
}

/// The active faults of this namespace. The drop order matters: the packet filter goes first, so that no more traffic
/// reaches the shapers.
#[derive(Debug)]
pub(super) struct Keeper {
    filter: Netfilter,
    netem: Netem,
    /// Started when first needed.
    shaper: Option<Shaper>,
    held: Vec<LinkFault>,
    wires: Vec<Wire>,
    shaping: Shaping,
    resolvers: Resolvers,
}

impl Keeper {
    /// Claims the namespace, and removes the devices that a previous agent left there. `egress`: see
    /// [`Netfilter::claim`].
    pub(super) fn claim(egress: bool) -> Result<Keeper, AgentError> {
        let filter = Netfilter::claim(egress)?;
        swept()?;
        let shaping = shaping_with(&filter);
        let (netem, shaper, resolvers) = (Netem::default(), None, Resolvers::default());
        let (held, wires) = (vec![], vec![]);
        let mut keeper = Keeper { filter, netem, shaper, held, wires, shaping, resolvers };
        // The kernel takes tens of milliseconds to attach the first chains to a device. Do this now, not during the
        // first fault.
        if let Err(why) = keeper.apply(&[]) {
            tracing::warn!("the kernel is not ready for link faults yet: {why}");
        }
        Ok(keeper)
    }

    /// Returns how traffic can be shaped.
    pub(super) fn shaping(&self) -> &Shaping {
        &self.shaping
    }

    /// Replaces the active links with exactly these. On an error the previous ones stay active.
    pub(super) fn hold(&mut self, links: Vec<LinkFault>) -> Result<(), NetworkError> {
        self.refuse_impossible(&links)?;
        self.apply(&links).map_err(NetworkError::ChangeRejected)?;
        self.held = links;
        let reset = self.held.iter().filter(|held| held.link.delivery.is_refusal());
        let reset: BTreeSet<IpAddr> =
            reset.flat_map(|held| &held.peers).map(IpAddr::to_canonical).collect();
        match reset.is_empty() {
            true => Ok(()),
            false => destroy::connections(&reset).map_err(NetworkError::ResetConnections),
        }
    }

    /// Drops the traffic with all addresses except these. `None` heals.
    pub(super) fn confine(
        &mut self,
        allowed: Option<&BTreeSet<IpAddr>>,
    ) -> Result<(), NetworkError> {
        self.filter.confine(allowed).map_err(NetworkError::ChangeRejected)
    }

    /// Replaces the active DNS faults with exactly these. On an error the previous ones stay active.
    pub(super) fn resolve(&mut self, dns: Dns) -> Result<(), NetworkError> {
        Ok(self.resolvers.hold(dns, &mut self.filter)?)
    }

    /// Reapplies the active links if the interfaces have changed.
    pub(super) fn refresh(&mut self) -> Result<(), NetworkError> {
        let same = || -> io::Result<bool> {
            let now = interfaces()?;
            Ok(now.iter().eq(self.wires.iter().map(|wire| &wire.interface)))
        };
        if self.held.is_empty() || same().map_err(NetworkError::ListInterfaces)? {
            return Ok(());
        }
        let held = self.held.clone();
        self.apply(&held).map_err(NetworkError::Reapply)
    }

    /// Returns when [`Keeper::sweep`] is due.
    pub(super) fn due(&self) -> Option<Instant> {
        let resolvers = self.resolvers.sweep_at().map(tokio::time::Instant::into_std);
        self.netem.due().into_iter().chain(resolvers).min()
    }

    /// Removes lanes and DNS proxies that stayed up for a grace period after their fault ended.
    pub(super) fn sweep(&mut self) {
        let now = Instant::now();
        if self.netem.due().is_some_and(|due| due <= now) {
            self.netem.sweep();
        }
        if self.resolvers.sweep_at().is_some_and(|due| due.into_std() <= now) {
            self.resolvers.sweep(&mut self.filter);
        }
    }

    /// Returns the number of packets that each active link matched.
    pub(super) fn count(&mut self) -> Result<Vec<Counted>, NetworkError> {
        let packets = self.filter.count(self.held.len());
        let packets = packets.map_err(NetworkError::ReadRules)?;
        let counted = |(held, packets): (&LinkFault, u64)| Counted {
            peers: held.peers.clone(),
            way: held.way,
            packets,
        };
        Ok(self.held.iter().zip(packets).map(counted).collect())
    }

    /// Starts to count these packets. Returns the counts for the previous call.
    pub(super) fn watch(&mut self, watched: &[Watched]) -> Result<Vec<u64>, NetworkError> {
        self.filter.watch(watched).map_err(NetworkError::CountPackets)
    }

    fn refuse_impossible(&self, links: &[LinkFault]) -> Result<(), NetworkError> {
        let cut = |held: &&LinkFault| held.link == Link::CUT;
        if let Some(held) = links.iter().find(|held| !held.ports.is_empty() && !cut(held)) {
            return Err(NetworkError::PortsOnlyCut(held.ports.clone()));
        }
        let mut shaped = BTreeSet::new();
        for held in links.iter().filter(|held| held.is_shaped()) {
            let Link { delivery, bandwidth, .. } = held.link;
            if held.way == Direction::In
                && held.link != (Link { delivery, bandwidth, ..Link::default() })
            {
                return Err(NetworkError::IncomingOnlyLimited);
            }
            match &self.shaping {
                Shaping::Nothing(reason) | Shaping::Unfiltered(reason) => {
                    return Err(NetworkError::NoShaping(reason.clone()));
                }
                Shaping::Netem => netem::check_link(&held.link).map_err(NetworkError::Netem)?,
                Shaping::Tap(_) => {}
            }
            if let Some(twice) =
                held.peers.iter().find(|peer| !shaped.insert((held.way, peer.to_canonical())))
            {
                return Err(NetworkError::ShapedTwice(*twice));
            }
        }
        Ok(())
    }

    fn apply(&mut self, links: &[LinkFault]) -> io::Result<()> {
        let mut tries = 0;
        loop {
            tries += 1;
            match self.apply_once(links) {
                // An interface was removed between the listing and its use.
                Err(why) if tries < TRIES && why.kind() == io::ErrorKind::NotFound => {}
                applied => return applied,
            }
        }
    }

    /// Splits the shaped links into those that netem handles and those that the agent's own shaper handles. With
    /// netem, the second list contains only links of incoming traffic.
    fn shaped(&self, links: &[LinkFault]) -> [Vec<LinkFault>; 2] {
        let shaped = links.iter().filter(|held| held.is_shaped()).cloned();
        let (laned, taken) =
            shaped.partition(|held| self.shaping == Shaping::Netem && held.way == Direction::Out);
        [laned, taken]
    }

    fn apply_once(&mut self, links: &[LinkFault]) -> io::Result<()> {
        let interfaces = interfaces()?;
        let (shaped, before) = (self.shaped(links), self.shaped(&self.held));
        if self.shaper.is_none() && !shaped[1].is_empty() {
            self.shaper = Some(Shaper::start()?);
        }
        let wires = match &self.shaper {
            Some(shaper) => shaper.stand_before(interfaces)?,
            None => interfaces.into_iter().map(Wire::bare).collect(),
        };
        let told = self.tell(links, &shaped, &before, &wires);
        match told {
            Ok(()) => self.wires = wires,
            Err(_) => self.put_back(&before),
        }
        told
    }

    /// Prepares netem and the shaper before the rules forward frames of new links to them, and releases old links after
    /// the rules have changed.
    fn tell(
        &mut self,
        links: &[LinkFault],
        [laned, taken]: &[Vec<LinkFault>; 2],
        before: &[Vec<LinkFault>; 2],
        wires: &[Wire],
    ) -> io::Result<()> {
        self.netem.sweep();
        self.netem.prepare(laned, longest(wires))?;
        if let Some(shaper) = &self.shaper {
            let replaces = |new: &LinkFault, old: &LinkFault| {
                new.way == old.way && !new.peers.is_disjoint(&old.peers)
            };
            let kept = before[1].iter().filter(|old| !taken.iter().any(|new| replaces(new, old)));
            shaper.set(taken.iter().chain(kept).cloned().collect());
        }
        self.filter.hold(links, wires, &self.netem.ways(links))?;
        self.netem.settle(laned);
        if let Some(shaper) = &self.shaper {
            shaper.set(taken.clone());
        }
        Ok(())
    }

    /// Restores the previous links after a failed change, as far as the kernel allows.
    fn put_back(&mut self, [laned, taken]: &[Vec<LinkFault>; 2]) {
        if let Err(why) = self.netem.prepare(laned, longest(&self.wires)) {
            tracing::warn!("cannot restore the previous state of a shaped link: {why}");
        }
        self.netem.settle(laned);
        if let Some(shaper) = &self.shaper {
            shaper.set(taken.clone());
        }
    }
}

/// Returns the largest MTU of all interfaces.
fn longest(wires: &[Wire]) -> u32 {
    wires.iter().map(|wire| wire.interface.mtu).max().unwrap_or(MTU)
}
