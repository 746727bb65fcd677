//! The rules of `reset` and `reject`, which answer packets as a firewall between the two ends would.

use super::batch::{Batch, Hook, Table};
use super::expression::{Expressions, RST, Refusal, Version};
use super::intercept::REFUSED_CHAIN;
use super::selector::{Selector, comment, selectors};
use super::traffic::{ACK, SYN};
use crate::network::protocol::{Direction, Features, LinkFault, Scope};
use firedrill_core::condition::Delivery;

/// Mark of the outgoing packets that return to the node to be rejected.
const REJECT_MARK: u32 = 0x6669_7163;
/// Mark of the segments with which `reset.rs` prompts a socket to send.
pub(in crate::network) const PROMPT_MARK: u32 = REJECT_MARK + 1;
const FIN: u8 = 0x01;

/// The chain that each interface applies to its outgoing frames.
pub(super) const TURNING_BACK: &str = "turning back";
const TURNED_BACK: &str = "turned back";
const RESETTING_PEERS: &str = "resetting peers";

pub(super) fn write(batch: &mut Batch, links: &[LinkFault], features: Features) {
    let can_turn_back = features.egress && features.rewriting;
    refuse(batch, links, Direction::In, true);
    refuse(batch, links, Direction::Out, !can_turn_back);
    if can_turn_back {
        reject_after_sending(batch, links);
    }
}

/// Turns the segments that the node sends on the refusing ones of these links into resets.
pub(super) fn write_peer_resets(batch: &mut Batch, links: &[LinkFault]) {
    let table = Table::Internet;
    batch.empty_chain(table, RESETTING_PEERS, Some(Hook::FirstOutput));
    // A socket answers only two stray segments in a second, but each FIN outside of its window. The kernel derives a
    // first sequence number from the addresses and the time, so the prompt's own is in the window of a young socket.
    batch.rule(table, RESETTING_PEERS, "", |e| {
        e.marked(PROMPT_MARK);
        e.untracked();
        e.set_tcp_flags(FIN | ACK);
        e.set_tcp_sequence(0);
    });
    batch.rule(table, RESETTING_PEERS, "", |e| {
        e.on_loopback();
        e.accept();
    });
    for selector in refusing(links, Direction::Out) {
        batch.rule(table, RESETTING_PEERS, "", |e| {
            selector.write(e, Direction::Out, false);
            e.tcp_flags(SYN | ACK, ACK);
            e.set_tcp_flags(RST | ACK);
        });
    }
}

/// The selectors of the refusing links, for the packets of this direction. The links of that direction come first, so
/// that their counters include the packets that they have rejected.
fn refusing(links: &[LinkFault], direction: Direction) -> Vec<Selector<'_>> {
    selectors(links, direction)
        .chain(selectors(links, direction.other()))
        .filter(|selector| selector.fault.link.delivery.is_refusal())
        // Outgoing packets have no Ethernet header yet.
        .filter(|selector| direction == Direction::In || selector.address().is_some())
        .collect()
}

fn rejects_datagrams(fault: &LinkFault, direction: Direction) -> bool {
    fault.link.delivery == Delivery::Reject && fault.way == direction
}

/// Lets ICMP errors pass, because they may come from a rule at the other hook or at the peer.
fn accept_icmp_errors(batch: &mut Batch, table: Table, chain: &str) {
    for version in [Version::V4, Version::V6] {
        batch.rule(table, chain, "", |e| {
            e.unreachable(version);
            e.accept();
        });
    }
}

/// Answers TCP segments with resets, and `with_datagrams`, other packets with ICMP errors.
fn refuse(batch: &mut Batch, links: &[LinkFault], direction: Direction, with_datagrams: bool) {
    let table = Table::Internet;
    let (chain, hook) = match direction {
        Direction::In => ("input", Hook::Input),
        Direction::Out => ("output", Hook::Output),
    };
    batch.empty_chain(table, chain, Some(hook));
    let refused = refusing(links, direction);
    if refused.is_empty() {
        return;
    }
    accept_icmp_errors(batch, table, chain);
    let passing: [fn(&mut Expressions); 3] =
        [|e| e.reset(), |e| e.neighbour_discovery(), |e| e.marked(PROMPT_MARK)];
    for only in passing {
        batch.rule(table, chain, "", |e| {
            only(e);
            e.accept();
        });
    }
    if refused.iter().any(|selector| selector.fault.scope == Scope::Others) {
        batch.rule(table, chain, "", |e| {
            match direction {
                Direction::In => e.arrived_on_loopback(),
                Direction::Out => e.on_loopback(),
            }
            e.accept();
        });
    }
    for selector in refused {
        if direction == Direction::Out {
            batch.rule(table, chain, "", |e| {
                selector.write(e, direction, false);
                e.jump(REFUSED_CHAIN);
            });
        }
        let mut refuse = |tcp, refusal| {
            batch.rule(table, chain, &comment(selector.number), |e| {
                selector.write(e, direction, false);
                e.tcp(tcp);
                e.count();
                e.refuse(refusal);
            });
        };
        // Refuse TCP in both directions, whichever one was requested: a connection that works only one way is
        // useless, and a client whose answers alone were refused would hang.
        refuse(true, Refusal::Reset);
        if with_datagrams && rejects_datagrams(selector.fault, direction) {
            refuse(false, Refusal::Unreachable);
        }
    }
}

/// Rejects outgoing datagrams after they have reached their device. Before that, `send` itself would fail.
fn reject_after_sending(batch: &mut Batch, links: &[LinkFault]) {
    batch.empty_chain(Table::Device, TURNING_BACK, None);
    batch.empty_chain(Table::Internet, TURNED_BACK, Some(Hook::Prerouting));
    let mut rejected = refusing(links, Direction::Out);
    rejected.retain(|selector| rejects_datagrams(selector.fault, Direction::Out));
    if rejected.is_empty() {
        return;
    }
    accept_icmp_errors(batch, Table::Device, TURNING_BACK);
    for selector in rejected {
        batch.rule(Table::Device, TURNING_BACK, &comment(selector.number), |e| {
            selector.write(e, Direction::Out, true);
            e.tcp(false);
            e.count();
            e.mark(REJECT_MARK);
            e.turn_back();
        });
        // A frame without an Ethernet header cannot turn back.
        batch.rule(Table::Device, TURNING_BACK, "", |e| {
            e.marked(REJECT_MARK);
            e.discard();
        });
    }
    batch.rule(Table::Internet, TURNED_BACK, "", |e| {
        e.marked(REJECT_MARK);
        e.refuse(Refusal::Unreachable);
    });
}
