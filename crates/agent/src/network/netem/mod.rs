//! Shapes outgoing traffic with the kernel's netem, with a separate lane for each shaped link.
//!
//! The path of a frame: the packet filter marks it with its outgoing interface and forwards it into the lane, a pair
//! of veth devices. At the entry, netem delays, drops or corrupts it. At the exit, the packet filter forwards it to
//! its interface. The rules there drop it if the link has been cut since; otherwise the mark lets it pass. (An ifb
//! device would reinsert the frame after the rules, where a cut could not stop it.) Before netem, a token bucket
//! splits long frames into frames of wire size, so that probabilities apply to packets.
//!
//! Invariants: a link changes in place, and its frames keep their order. An unused lane is removed after its queued
//! frames had time to leave, at most [`DRAIN`], because netem cannot release them earlier. Lanes do not disappear
//! with the process: dropping [`Netem`] removes all of them. Those of a killed agent carry no traffic; the next
//! agent removes them, or the watchdog with the journal.
//!
//! Differences from the agent's own shaper: corruption may hit the Ethernet header; reordered frames also overtake
//! frames that wait for bandwidth; a link with low bandwidth and many small frames drops some of them earlier.

mod probability;
mod qdisc;

use std::io;
use std::time::{Duration, Instant};

use rustix::io::Errno;

use self::qdisc::Settings;
use super::devices::{bring_up, create_veth_pair, index_of, remove};
use super::interfaces::DEVICE_PREFIX;
use super::netfilter::Lane as LaneDevices;
use super::protocol::{Direction, LinkFault};
use super::shaper::{Jitter, TestTap};
use crate::error::NetemError;
use firedrill_core::condition::Link;
use firedrill_text::quantity::Span;

/// Maximum time to wait for the frames in an unused lane.
const DRAIN: Duration = Duration::from_secs(3);
/// Interval between delay changes on a link with jitter.
const STEP: Duration = Duration::from_millis(5);
/// Maximum time from the lane's queue to the wire.
const GRACE: Duration = Duration::from_millis(100);
/// The kernel's default device queue length; netem has its own limit.
const QUEUE: u32 = 1000;
/// MTU of the exit device: any frame fits.
const MTU_MAX: u32 = 65_535;
/// The highest jitter that netem supports: its nanoseconds are a signed 32-bit number.
const JITTER_MAX: Span = Span::millis(2147);

/// Checks that the kernel has everything a lane needs. The error names the missing part.
pub(super) fn check_support() -> Result<(), NetemError> {
    let try_on = |name: &str| {
        let index = index_of(name).map_err(NetemError::FindDevice)?;
        let settings = Settings::new(&Link::default(), 1500);
        qdisc::set_token_bucket(index, &settings)
            .map_err(|cause| module_error("sch_tbf", cause))?;
        qdisc::set_netem(index, &settings, Duration::ZERO)
            .map_err(|cause| module_error("sch_netem", cause))
    };
    // Try first on a TAP device, which disappears with this process: the kernel may take long to load modules, and a
    // veth pair would remain if the process is killed meanwhile.
    if let Ok(device) = TestTap::open() {
        try_on(device.name())?;
    }
    let [entry, exit] = ["-try-i", "-try-o"].map(|end| format!("{DEVICE_PREFIX}{end}"));
    create_veth_pair(&entry, &exit).map_err(|cause| module_error("veth", cause))?;
    let result = try_on(&entry);
    let removed = index_of(&entry).and_then(remove);
    result.and(removed.map_err(NetemError::RemoveDevice))
}

fn module_error(module: &'static str, cause: io::Error) -> NetemError {
    match Errno::from_io_error(&cause) {
        Some(Errno::NOENT | Errno::OPNOTSUPP) => NetemError::MissingModule { module },
        _ => NetemError::Module { module, cause },
    }
}

/// Checks that the kernel's netem can apply this link.
pub(crate) fn check_link(link: &Link) -> Result<(), NetemError> {
    if link.jitter.0 > JITTER_MAX.0 {
        Err(NetemError::JitterTooHigh { max: JITTER_MAX, found: link.jitter })
    } else {
        Ok(())
    }
}

/// The lanes of this namespace.
#[derive(Debug, Default)]
pub(super) struct Netem {
    lanes: Vec<Lane>,
}

#[derive(Debug)]
struct Lane {
    number: usize,
    /// The fault for which it was created, which selects its packets.
    first_fault: LinkFault,
    /// Index of the device where frames enter.
    entry: u32,
    settings: Settings,
    /// The jitter state, and when the delay changes next. The agent varies the delay itself, because netem's own
    /// jitter either reorders frames or raises their mean delay.
    jitter_state: Jitter,
    next_jitter_step: Option<Instant>,
    link: Link,
    /// When an unused lane is removed.
    remove_at: Option<Instant>,
}

impl Netem {
    /// Creates or updates a lane for each of these links; the other lanes stay unchanged. `mtu` is the largest MTU of
    /// all interfaces.
    pub(super) fn prepare(&mut self, links: &[LinkFault], mtu: u32) -> io::Result<()> {
        for fault in links {
            let settings = Settings::new(&fault.link, mtu);
            match self.lanes.iter_mut().find(|lane| lane.serves(fault)) {
                Some(lane) => lane.change(fault.link, settings)?,
                None => {
                    let used = |n: &usize| self.lanes.iter().any(|lane| lane.number == *n);
                    let number = (0..=self.lanes.len()).find(|n| !used(n)).unwrap_or_default();
                    self.lanes.push(Lane::create(number, fault, settings)?);
                }
            }
        }
        Ok(())
    }

    /// Returns the lanes for the packet filter, including unused ones that still drain.
    pub(super) fn lane_devices(&self, links: &[LinkFault]) -> Vec<LaneDevices> {
        let devices = |lane: &Lane| LaneDevices {
            link: links.iter().position(|fault| {
                fault.way == Direction::Out && fault.is_shaped() && lane.serves(fault)
            }),
            entry: lane.entry,
            exit: Lane::names(lane.number)[1].clone(),
        };
        self.lanes.iter().map(devices).collect()
    }

    /// Schedules the removal of lanes that serve none of these links. The packet filter must have stopped forwarding
    /// to them.
    pub(super) fn retire_unused(&mut self, links: &[LinkFault]) {
        let now = Instant::now();
        for lane in self.lanes.iter_mut().filter(|lane| !links.iter().any(|h| lane.serves(h))) {
            lane.remove_at.get_or_insert(now + (lane.settings.max_delay() + GRACE).min(DRAIN));
        }
    }

    /// Returns when the next lane must be changed or removed.
    pub(super) fn due(&self) -> Option<Instant> {
        self.lanes.iter().flat_map(|lane| [lane.remove_at, lane.next_jitter_step]).flatten().min()
    }

    /// Varies the delays, and removes the lanes that have drained.
    pub(super) fn sweep(&mut self) {
        let now = Instant::now();
        for lane in
            self.lanes.iter_mut().filter(|lane| lane.next_jitter_step.is_some_and(|at| at <= now))
        {
            if let Err(cause) = lane.update_netem() {
                tracing::warn!("cannot vary a delay: {cause}");
            }
        }
        self.lanes.retain(|lane| lane.remove_at.is_none_or(|remove_at| remove_at > now));
    }
}

impl Lane {
    /// Returns the names of the entry and exit devices.
    fn names(number: usize) -> [String; 2] {
        ["i", "o"].map(|end| format!("{DEVICE_PREFIX}{number}{end}"))
    }

    fn create(number: usize, fault: &LinkFault, settings: Settings) -> io::Result<Lane> {
        let [entry, exit] = Lane::names(number);
        create_veth_pair(&entry, &exit)?;
        // Dropping the lane removes the devices, so create it before the remaining steps.
        let index = index_of(&entry)?;
        let mut lane = Lane {
            number,
            first_fault: fault.clone(),
            entry: index,
            settings,
            jitter_state: Jitter::default(),
            next_jitter_step: None,
            link: fault.link,
            remove_at: None,
        };
        bring_up(index, settings.mtu, QUEUE)?;
        qdisc::set_token_bucket(index, &settings)?;
        lane.update_netem()?;
        bring_up(index_of(&exit)?, MTU_MAX, QUEUE)?;
        Ok(lane)
    }

    fn serves(&self, fault: &LinkFault) -> bool {
        self.remove_at.is_none() && self.first_fault.has_same_peers(fault)
    }

    /// Sends all settings to netem, with the current delay.
    fn update_netem(&mut self) -> io::Result<()> {
        let now = Instant::now();
        self.next_jitter_step = (!self.link.jitter.0.is_zero()).then(|| now + STEP);
        let delay = self.jitter_state.delay(&self.link, now, &mut rand::rng());
        qdisc::set_netem(self.entry, &self.settings, delay)
    }

    fn change(&mut self, link: Link, settings: Settings) -> io::Result<()> {
        if settings == self.settings {
            return Ok(());
        }
        if settings.mtu != self.settings.mtu {
            bring_up(self.entry, settings.mtu, QUEUE)?;
        }
        qdisc::set_token_bucket(self.entry, &settings)?;
        let before = std::mem::replace(&mut self.settings, settings);
        let link = std::mem::replace(&mut self.link, link);
        let result = self.update_netem();
        if result.is_err() {
            self.settings = before;
            self.link = link;
        }
        result
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        // If the removal fails, the next agent removes the device.
        let _ = remove(self.entry);
    }
}
