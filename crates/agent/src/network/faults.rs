//! Applies the active network faults: configures the packet filter, the shaper and the DNS proxies. Reapplies the
//! first two when the interfaces of the namespace change.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::dns::Resolvers;
use super::interfaces::interfaces;
use super::netem::Netem;
use super::netfilter::{Attachment, Netfilter, ProbeRules};
use super::protocol::{
    Counted, Direction, Features, KubeletProbes, LinkFault, Scope, Shaping, Watched,
};
use super::shaper::{Shaper, TestTap};
use super::{devices, kubelet, netem, netfilter, reset, shaper};
use crate::error::NetworkError;
use crate::{AgentError, KernelOperation};
use firedrill_core::condition::{Dns, Link};

/// Attempts to apply a change while interfaces come and go.
const TRIES: u32 = 3;
/// MTU if the namespace has no interface.
const DEFAULT_MTU: u32 = 1500;

/// How long to wait for an agent to exit before its devices are removed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks whether it has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns how an agent would shape traffic in this network namespace.
pub fn shaping() -> Shaping {
    match Netfilter::claim(Features::default()) {
        Ok(filter) => shaping_with(&filter),
        Err(AgentError::Kernel { cause, .. }) if netfilter::is_claimed(&cause) => {
            shaping_by_devices()
        }
        Err(other) => Shaping::Unfiltered(other.to_string()),
    }
}

fn shaping_with(filter: &Netfilter) -> Shaping {
    if filter.features().egress {
        shaping_by_devices()
    } else {
        Shaping::Nothing(
            "this kernel cannot forward outgoing frames; use a host with Linux 5.16 or newer and \
             the option NFT_FWD_NETDEV, which WSL2, Azure Linux and COS lack"
                .into(),
        )
    }
}

fn shaping_by_devices() -> Shaping {
    match netem::check_support() {
        Ok(()) => Shaping::Netem,
        Err(cause) => shaper::check_support(cause.to_string()),
    }
}

/// Removes the devices that a killed agent left in this namespace, and returns how many there were. If an agent is
/// running, there is nothing to do: it removed old devices at its start, and removes its own when it exits.
pub fn sweep() -> Result<usize, AgentError> {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    let _claimed = loop {
        match Netfilter::claim(Features::default()) {
            Ok(filter) => break filter,
            Err(AgentError::Kernel { cause, .. }) if netfilter::is_claimed(&cause) => {
                if Instant::now() >= deadline {
                    return Ok(0);
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            Err(other) => return Err(other),
        }
    };
    remove_old_devices()
}

/// The caller must have claimed the namespace.
fn remove_old_devices() -> Result<usize, AgentError> {
    devices::sweep().map_err(|e| KernelOperation::RemoveDevices.error(e))
}

/// The active faults of this namespace. The drop order matters: the packet filter goes first, so that no more traffic
/// reaches the shapers.
#[derive(Debug)]
pub(super) struct NetworkFaults {
    filter: Netfilter,
    netem: Netem,
    /// Started when first needed.
    shaper: Option<Shaper>,
    links: Vec<LinkFault>,
    attachments: Vec<Attachment>,
    shaping: Shaping,
    /// Whether the agent's own shaper can work.
    has_tap: bool,
    resolvers: Resolvers,
    /// The only addresses whose traffic passes, unless the node is silent. `None`: all.
    allowed: Option<BTreeSet<IpAddr>>,
    is_silent: bool,
    /// The probes that succeed while the node is silent.
    probes: ProbeRules,
}

impl NetworkFaults {
    /// Claims the namespace, and removes the devices that a previous agent left there. `allowed`: see
    /// [`Netfilter::claim`].
    pub(super) fn claim(allowed: Features) -> Result<NetworkFaults, AgentError> {
        let filter = Netfilter::claim(allowed)?;
        remove_old_devices()?;
        let shaping = shaping_with(&filter);
        let has_tap = match shaping {
            Shaping::Netem => TestTap::open().is_ok(),
            Shaping::Tap(_) => true,
            Shaping::Nothing(_) | Shaping::Unfiltered(_) => false,
        };
        let mut faults = NetworkFaults {
            filter,
            netem: Netem::default(),
            shaper: None,
            links: vec![],
            attachments: vec![],
            shaping,
            has_tap,
            resolvers: Resolvers::default(),
            allowed: None,
            is_silent: false,
            probes: ProbeRules::default(),
        };
        // The kernel takes tens of milliseconds to attach the first chains to a device. Do this now, not during the
        // first fault.
        if let Err(cause) = faults.apply(&[]) {
            tracing::warn!("the kernel is not ready for link faults yet: {cause}");
        }
        Ok(faults)
    }

    /// Returns how traffic can be shaped.
    pub(super) fn shaping(&self) -> &Shaping {
        &self.shaping
    }

    /// Returns what the packet filter can do.
    pub(super) fn features(&self) -> Features {
        self.filter.features()
    }

    /// Replaces the active links with exactly these. After an error, either set may be active.
    pub(super) fn set_links(&mut self, links: Vec<LinkFault>) -> Result<(), NetworkError> {
        self.validate(&links)?;
        if !links.iter().any(|fault| fault.link.delivery.is_refusal()) {
            return self.replace_links(links);
        }
        if !self.features().rewriting {
            // The peers get their reset at their next packet.
            return self.replace_links(links).and_then(|()| self.prompt_refused());
        }
        // The peers come first: a socket that has been reset can no longer be prompted to reset its peer.
        self.filter.reset_peers(&links).map_err(NetworkError::ResetConnections)?;
        let peers_reset = self.replace_links(links).and_then(|()| self.prompt_refused());
        self.filter.reset_peers(&[]).map_err(NetworkError::ResetConnections)?;
        peers_reset?;
        self.prompt_refused()
    }

    fn replace_links(&mut self, links: Vec<LinkFault>) -> Result<(), NetworkError> {
        self.apply(&links).map_err(NetworkError::ChangeRejected)?;
        self.links = links;
        Ok(())
    }

    fn prompt_refused(&self) -> Result<(), NetworkError> {
        reset::prompt_refused(&self.links).map_err(NetworkError::ResetConnections)
    }

    /// Drops the traffic with all addresses except these. `None` heals.
    pub(super) fn confine(
        &mut self,
        allowed: Option<BTreeSet<IpAddr>>,
    ) -> Result<(), NetworkError> {
        self.allowed = allowed;
        self.set_silent(self.is_silent)
    }

    /// Drops the traffic with all other hosts, or ends that.
    pub(super) fn set_silent(&mut self, is_silent: bool) -> Result<(), NetworkError> {
        let result = if is_silent {
            self.filter.confine(Some(&BTreeSet::new()), &self.probes)
        } else {
            let listener = self.probes.listener;
            self.filter
                .confine(self.allowed.as_ref(), &ProbeRules { listener, ..Default::default() })
        };
        result.map_err(NetworkError::ChangeRejected)?;
        self.is_silent = is_silent;
        self.refresh()
    }

    /// Sets the probes that succeed during the next silence. If the kernel cannot redirect them to the agent, they
    /// reach the node's processes.
    pub(super) fn keep_ready(&mut self, probes: KubeletProbes) {
        if self.probes.listener.is_none() && !probes.answered_ports.is_empty() {
            let listener = self.filter.prepare_probes().and_then(|()| kubelet::answer_probes());
            self.probes.listener = listener.ok();
        }
        self.probes.probes = probes;
    }

    /// Whether a link refuses connections.
    pub(super) fn has_refusals(&self) -> bool {
        self.links.iter().any(|fault| fault.link.delivery.is_refusal())
    }

    pub(super) fn is_silent(&self) -> bool {
        self.is_silent
    }

    /// Takes all interfaces down, which outlasts the agent.
    pub(super) fn unplug(&mut self) -> Result<(), NetworkError> {
        for interface in interfaces().map_err(NetworkError::ListInterfaces)? {
            devices::take_down(interface.index).map_err(NetworkError::ChangeRejected)?;
        }
        Ok(())
    }

    /// Replaces the active DNS faults with exactly these. On an error the previous ones stay active.
    pub(super) fn set_dns(&mut self, dns: Dns) -> Result<(), NetworkError> {
        if !dns.is_healthy() && !self.features().rewriting {
            return Err(NetworkError::NoRewriting);
        }
        Ok(self.resolvers.set_faults(dns, &mut self.filter)?)
    }

    /// Writes the rules of the interfaces again, if these have changed during a fault.
    pub(super) fn refresh(&mut self) -> Result<(), NetworkError> {
        let same = || -> io::Result<bool> {
            let now = interfaces()?;
            Ok(now.iter().eq(self.attachments.iter().map(|attachment| &attachment.interface)))
        };
        let is_idle = self.links.is_empty() && !self.is_silent && self.allowed.is_none();
        if is_idle || same().map_err(NetworkError::ListInterfaces)? {
            return Ok(());
        }
        let links = self.links.clone();
        self.apply(&links).map_err(NetworkError::Reapply)
    }

    /// Returns when [`NetworkFaults::sweep`] is due.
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
        let packets = self.filter.count(self.links.len());
        let packets = packets.map_err(NetworkError::ReadRules)?;
        let counted = |(fault, packets): (&LinkFault, u64)| Counted {
            peers: fault.peers.clone(),
            way: fault.way,
            ports: fault.ports.clone(),
            packets,
        };
        Ok(self.links.iter().zip(packets).map(counted).collect())
    }

    /// Starts to count these packets. Returns the counts for the previous call.
    pub(super) fn watch(&mut self, watched: &[Watched]) -> Result<Vec<u64>, NetworkError> {
        self.filter.watch(watched).map_err(NetworkError::CountPackets)
    }

    /// The packet filter, which also counts the traffic.
    pub(super) fn filter(&mut self) -> &mut Netfilter {
        &mut self.filter
    }

    fn validate(&self, links: &[LinkFault]) -> Result<(), NetworkError> {
        let mut shaped = BTreeSet::new();
        for fault in links.iter().filter(|fault| fault.link.is_shaped()) {
            let Link { delivery, bandwidth, .. } = fault.link;
            if (fault.way, &fault.scope) == (Direction::In, &Scope::Peer)
                && fault.link != (Link { delivery, bandwidth, ..Link::default() })
            {
                return Err(NetworkError::IncomingOnlyLimited);
            }
            match &self.shaping {
                Shaping::Nothing(reason) | Shaping::Unfiltered(reason) => {
                    return Err(NetworkError::NoShaping(reason.clone()));
                }
                Shaping::Netem => netem::check_link(&fault.link).map_err(NetworkError::Netem)?,
                Shaping::Tap(_) => {}
            }
            if !matches!(fault.scope, Scope::Peer | Scope::Shared(_)) {
                continue;
            }
            let mut peers = fault.peers.iter();
            if let Some(duplicate) =
                peers.find(|peer| !shaped.insert((fault.way, peer.to_canonical(), &fault.ports)))
            {
                return Err(NetworkError::ShapedTwice(*duplicate));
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
                Err(cause) if tries < TRIES && cause.kind() == io::ErrorKind::NotFound => {}
                applied => return applied,
            }
        }
    }

    /// Splits the shaped links into those that netem handles and those that the agent's own shaper handles. With
    /// netem, the second list contains only links of incoming traffic.
    fn shaped(&self, links: &[LinkFault]) -> [Vec<LinkFault>; 2] {
        let shaped = links.iter().filter(|fault| fault.is_shaped()).cloned();
        let (netem_links, mut tap_links): (_, Vec<_>) =
            shaped.partition(|fault| self.shaping == Shaping::Netem && fault.way == Direction::Out);
        if !self.has_tap {
            tap_links.retain(|fault| fault.link.is_shaped()); // the filter can apply a plain loss
        }
        [netem_links, tap_links]
    }

    fn apply_once(&mut self, links: &[LinkFault]) -> io::Result<()> {
        let interfaces = interfaces()?;
        let shaped = self.shaped(links);
        let before = self.shaped(&self.links);
        if self.shaper.is_none() && !shaped[1].is_empty() {
            self.shaper = Some(Shaper::start()?);
        }
        let attachments = match &self.shaper {
            Some(shaper) => shaper.attach_taps(interfaces)?,
            None => interfaces.into_iter().map(Attachment::bare).collect(),
        };
        let result = self.configure(links, &shaped, &before, &attachments);
        match result {
            Ok(()) => self.attachments = attachments,
            Err(_) => self.roll_back(&before),
        }
        result
    }

    /// Prepares netem and the shaper before the rules forward frames of new links to them, and releases old links after
    /// the rules have changed.
    fn configure(
        &mut self,
        links: &[LinkFault],
        [netem_links, tap_links]: &[Vec<LinkFault>; 2],
        before: &[Vec<LinkFault>; 2],
        attachments: &[Attachment],
    ) -> io::Result<()> {
        self.netem.sweep();
        self.netem.prepare(netem_links, max_mtu(attachments))?;
        if let Some(shaper) = &self.shaper {
            let replaces = |new: &LinkFault, old: &LinkFault| {
                (new.way, new.gateway(), &new.ports) == (old.way, old.gateway(), &old.ports)
                    && !new.peers.is_disjoint(&old.peers)
            };
            let kept =
                before[1].iter().filter(|old| !tap_links.iter().any(|new| replaces(new, old)));
            shaper.set(tap_links.iter().chain(kept).cloned().collect());
        }
        self.filter.set_links(links, attachments, &self.netem.lane_devices(links))?;
        self.netem.retire_unused(netem_links);
        if let Some(shaper) = &self.shaper {
            shaper.set(tap_links.clone());
        }
        Ok(())
    }

    /// Restores the previous links after a failed change, as far as the kernel allows.
    fn roll_back(&mut self, [netem_links, tap_links]: &[Vec<LinkFault>; 2]) {
        if let Err(cause) = self.netem.prepare(netem_links, max_mtu(&self.attachments)) {
            tracing::warn!("cannot restore the previous state of a shaped link: {cause}");
        }
        self.netem.retire_unused(netem_links);
        if let Some(shaper) = &self.shaper {
            shaper.set(tap_links.clone());
        }
    }
}

/// Returns the largest MTU of all interfaces.
fn max_mtu(attachments: &[Attachment]) -> u32 {
    attachments.iter().map(|attachment| attachment.interface.mtu).max().unwrap_or(DEFAULT_MTU)
}
