//! Translates links into packet filter rules.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Expressions, Version};
use super::refusals;
use super::selector::{Selector, comment, selectors};
use crate::network::interfaces::Interface;
use crate::network::protocol::{Direction, Features, LinkFault};
use firedrill_core::condition::{Delivery, Link};

/// Returns true if the packet filter must apply the loss before netem. If netem draws both a loss and a duplicate for
/// a frame, they cancel out and one copy passes.
pub(in crate::network) fn filter_applies_loss(link: &Link) -> bool {
    let certain = link.loss == firedrill_text::quantity::Ratio::ALL;
    let is_independent = link.correlation.fraction() == 0.0 || certain;
    link.loss.fraction() > 0.0 && link.duplicate.fraction() > 0.0 && is_independent
}

/// Base of the mark that shaped frames carry on their second pass through an interface, so that they are not shaped
/// again. The interface index is added to it, so that a lane returns each frame to the interface it came from. The
/// mark does not leave the namespace.
const MARK: u32 = 0x6669_7265;

/// Mark of outgoing packets that are dropped later, where their sender does not notice.
pub(super) const DROP_MARK: u32 = 0x6669_7263;

/// An interface, and the shaper's device in front of it, if any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::network) struct Attachment {
    pub(in crate::network) interface: Interface,
    pub(in crate::network) shaper: Option<Device>,
}

impl Attachment {
    /// An interface without a shaper.
    pub(in crate::network) fn bare(interface: Interface) -> Attachment {
        Attachment { interface, shaper: None }
    }
}

/// A device of the agent's own shaper.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::network) struct Device {
    pub(in crate::network) index: u32,
    pub(in crate::network) name: String,
}

/// A lane through netem for the frames of one link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::network) struct Lane {
    /// Index of the link in the list of active links; `None` if the lane only drains.
    pub(in crate::network) link: Option<usize>,
    /// Index of the device that the frames are forwarded to.
    pub(in crate::network) entry: u32,
    /// Name of the device that the frames come out of.
    pub(in crate::network) exit: String,
}

fn mark(interface: &Interface) -> u32 {
    MARK.wrapping_add(interface.index)
}

/// Without the feature `egress`, no link can be shaped.
pub(super) fn write(
    batch: &mut Batch,
    links: &[LinkFault],
    attachments: &[Attachment],
    lanes: &[Lane],
    features: Features,
) {
    for direction in [Direction::In, Direction::Out] {
        cuts(batch, links, direction, features);
    }
    refusals::write(batch, links, features);
    if features.ingress {
        for attachment in attachments {
            devices(batch, links, attachment, features);
            if attachment.interface.ethernet.is_some() {
                into_lanes(batch, links, attachment, lanes);
            }
            if let Some(tap) = &attachment.shaper {
                through_tap(batch, links, attachment, tap);
            }
            let device = &attachment.interface.name;
            unshaped_losses(batch, links, Direction::In, &ingress_chain(device));
            if features.egress {
                unshaped_losses(batch, links, Direction::Out, &egress_chain(device));
            }
        }
    }
    for lane in lanes {
        out_of_lane(batch, attachments, lane);
    }
}

/// Returns the name of the chain that drops the packets of this direction.
fn cut_chain(direction: Direction) -> &'static str {
    match direction {
        Direction::In => "arriving",
        Direction::Out => "leaving",
    }
}

fn drop_frame(e: &mut Expressions, direction: Direction) {
    match direction {
        Direction::In => e.drop(),
        Direction::Out => e.discard(),
    }
}

/// Drops packets, on any device. If the kernel has no hook for the frames of this direction, the chain is in the table
/// [`Table::Internet`].
fn cuts(batch: &mut Batch, links: &[LinkFault], direction: Direction, features: Features) {
    let name = cut_chain(direction);
    let is_outgoing = direction == Direction::Out;
    let in_frame = if is_outgoing { features.egress } else { features.ingress };
    let table = if in_frame { Table::Device } else { Table::Internet };
    let hook = if is_outgoing { Hook::RerouteLast } else { Hook::Prerouting };
    batch.empty_chain(table, name, (!in_frame).then_some(hook));
    if !in_frame {
        batch.empty_chain(table, "lost", Some(Hook::Input));
        batch.rule(table, "lost", "", |e| {
            e.marked(DROP_MARK);
            e.drop();
        });
        batch.rule(table, name, "", |e| {
            match direction {
                Direction::In => e.arrived_on_loopback(),
                Direction::Out => e.on_loopback(),
            }
            e.accept();
        });
    }
    if in_frame {
        announcements(batch, links, direction);
    }
    // Let other neighbour discovery pass, as ARP does. Without it, senders would get errors, not silence.
    batch.rule(table, name, "", |e| {
        e.neighbour_discovery();
        e.accept();
    });
    for selector in selectors(links, direction).filter(|s| in_frame || s.address().is_some()) {
        let Selector { number, fault, .. } = selector;
        let share = match fault.link.delivery {
            Delivery::Drop => 1.0,
            _ if in_frame => continue, // the chains of the interfaces apply a loss
            _ => fault.link.loss.fraction(),
        };
        if share == 0.0 {
            continue;
        }
        batch.rule(table, name, &comment(number), |e| {
            selector.write(e, direction, in_frame);
            e.share(share);
            e.count();
            match selector.address() {
                Some(peer) if !in_frame && is_outgoing => drop_unnoticed(e, peer, features),
                _ => drop_frame(e, direction),
            }
        });
    }
}

/// Applies a loss to the frames that no shaper has taken. Such a frame can hold many segments, which are lost together.
fn unshaped_losses(batch: &mut Batch, links: &[LinkFault], direction: Direction, chain: &str) {
    for selector in shaped(links, direction) {
        let share = selector.fault.link.loss.fraction();
        if share > 0.0 {
            batch.rule(Table::Device, chain, &comment(selector.number), |e| {
                selector.write(e, direction, true);
                e.share(share);
                e.count();
                drop_frame(e, direction);
            });
        }
    }
}

/// Drops the announcements of floating addresses that would cross a cut, so that a node cannot take such an address
/// from a node on the other side.
fn announcements(batch: &mut Batch, links: &[LinkFault], direction: Direction) {
    let is_cut =
        |fault: &&LinkFault| fault.link.delivery == Delivery::Drop && fault.ports.is_empty();
    for fault in links.iter().filter(|fault| fault.way == direction).filter(is_cut) {
        let mut drop_if = |condition: &dyn Fn(&mut Expressions)| {
            batch.rule(Table::Device, cut_chain(direction), "", |e| {
                condition(e);
                drop_frame(e, direction);
            });
        };
        let [peers, assigned] = [&fault.peers, &fault.segment.assigned]
            .map(|all| all.iter().map(IpAddr::to_canonical).collect::<Vec<_>>());
        for version in [Version::V4, Version::V6] {
            if direction == Direction::In {
                for mac in &fault.segment.hardware {
                    drop_if(&|e| {
                        e.hardware(End::Source, *mac);
                        e.announcement(version, &peers, None);
                    });
                }
            }
            if direction == Direction::Out && !assigned.is_empty() {
                drop_if(&|e| {
                    e.group_frame();
                    e.announcement(version, &assigned, None);
                });
                for peer in peers.iter().filter(|peer| Version::from(**peer) == version) {
                    drop_if(&|e| e.announcement(version, &assigned, Some(*peer)));
                }
            }
        }
    }
}

/// Drops an outgoing packet to this peer without an error for the sender. If it cannot be readdressed, its mark leads
/// it to the loopback device, or the chain of its interface discards it.
pub(super) fn drop_unnoticed(e: &mut Expressions, peer: IpAddr, features: Features) {
    if features.rewriting {
        let localhost = match peer {
            IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        };
        e.set_address(End::Destination, localhost);
        e.untracked();
    }
    e.mark(DROP_MARK);
    e.accept();
}

/// Returns the name of the chain for frames that an interface receives, before any other rule.
fn ingress_chain(device: &str) -> String {
    format!("from {device}")
}

/// Returns the name of the chain for frames that an interface sends.
fn egress_chain(device: &str) -> String {
    format!("to {device}")
}

/// Creates the chains of one interface, which jump to the drop rules.
fn devices(batch: &mut Batch, links: &[LinkFault], attachment: &Attachment, features: Features) {
    let table = Table::Device;
    let device = attachment.interface.name.as_str();
    let (from, to) = (ingress_chain(device), egress_chain(device));
    batch.empty_chain(table, &from, Some(Hook::Ingress(device)));
    batch.rule(table, &from, "", |e| e.jump(cut_chain(Direction::In)));
    if !features.egress {
        return;
    }
    batch.empty_chain(table, &to, Some(Hook::Egress(device)));
    batch.rule(table, &to, "", |e| e.jump(cut_chain(Direction::Out)));
    if features.rewriting {
        batch.rule(table, &to, "", |e| e.jump(refusals::TURNING_BACK));
    } else {
        batch.rule(table, &to, "", |e| {
            e.marked(DROP_MARK);
            e.discard();
        });
    }
    if links.iter().any(LinkFault::is_shaped) {
        batch.rule(table, &to, "", |e| {
            e.marked(mark(&attachment.interface));
            e.accept();
        });
    }
}

/// Iterates over the selectors of the shaped links of this direction.
fn shaped(links: &[LinkFault], direction: Direction) -> impl Iterator<Item = Selector<'_>> {
    let passes = |fault: &LinkFault| fault.link.delivery != Delivery::Drop && fault.is_shaped();
    selectors(links, direction).filter(move |selector| passes(selector.fault))
}

/// Forwards frames to the agent's own shaper, and back to the interface.
fn through_tap(batch: &mut Batch, links: &[LinkFault], attachment: &Attachment, tap: &Device) {
    let table = Table::Device;
    let Interface { index, name, .. } = &attachment.interface;
    for selector in shaped(links, Direction::Out) {
        batch.rule(table, &egress_chain(name), &comment(selector.number), |e| {
            selector.write(e, Direction::Out, true);
            e.count();
            e.forward(tap.index);
        });
    }
    let back = format!("shaped {name}");
    batch.empty_chain(table, &back, Some(Hook::Ingress(&tap.name)));
    if let Some(hardware) = attachment.interface.ethernet {
        for selector in shaped(links, Direction::In) {
            batch.rule(table, &ingress_chain(name), &comment(selector.number), |e| {
                // Match only unicast frames: a broadcast would be sent back to the network.
                e.received_by(hardware);
                selector.write(e, Direction::In, true);
                e.count();
                e.forward(tap.index);
            });
        }
        // Shaped incoming frames enter the namespace here, unless their link has been cut meanwhile.
        batch.rule(table, &back, "", |e| {
            e.received_by(hardware);
            e.receive();
            e.jump(cut_chain(Direction::In));
        });
        batch.rule(table, &back, "", |e| {
            e.received_by(hardware);
            e.accept();
        });
    }
    batch.rule(table, &back, "", |e| {
        e.mark(mark(&attachment.interface));
        e.forward(*index);
    });
}

/// Forwards frames into netem's lanes.
fn into_lanes(batch: &mut Batch, links: &[LinkFault], attachment: &Attachment, lanes: &[Lane]) {
    let table = Table::Device;
    let to = egress_chain(&attachment.interface.name);
    for selector in shaped(links, Direction::Out) {
        let Selector { number, fault, .. } = selector;
        let Some(lane) = lanes.iter().find(|lane| lane.link == Some(number)) else { continue };
        if filter_applies_loss(&fault.link) {
            batch.rule(table, &to, &comment(number), |e| {
                selector.write(e, Direction::Out, true);
                e.share(fault.link.loss.fraction());
                e.count();
                e.discard();
            });
        }
        batch.rule(table, &to, &comment(number), |e| {
            selector.write(e, Direction::Out, true);
            e.count();
            e.mark(mark(&attachment.interface));
            e.forward(lane.entry);
        });
    }
}

/// Forwards the frames from a lane to the interface that they were about to leave by.
fn out_of_lane(batch: &mut Batch, attachments: &[Attachment], lane: &Lane) {
    let back = format!("shaped {}", lane.exit);
    batch.empty_chain(Table::Device, &back, Some(Hook::Ingress(&lane.exit)));
    for Attachment { interface, .. } in
        attachments.iter().filter(|attachment| attachment.interface.ethernet.is_some())
    {
        batch.rule(Table::Device, &back, "", |e| {
            e.marked(mark(interface));
            e.forward(interface.index);
        });
    }
}
