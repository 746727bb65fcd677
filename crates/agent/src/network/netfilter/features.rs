//! Finds out what the packet filter can do, by trying it. The kernel's version does not tell: vendors leave out parts,
//! and a user namespace forbids others.

use std::io;
use std::net::Ipv4Addr;

use rustix::io::Errno;

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Expressions, Refusal};
use super::rules::DROP_MARK;
use crate::network::netlink::Netlink;
use crate::network::protocol::Features;

/// A chain that no packet passes through.
const UNUSED: &str = "unused";

/// Returns those of the `allowed` features that work. Creates the table of devices if the kernel has it.
pub(super) fn find(socket: &mut Netlink, allowed: Features) -> io::Result<Features> {
    let ingress = allowed.ingress
        && is_accepted(socket, |batch| {
            batch.table(Table::Device);
            batch.empty_chain(Table::Device, "ingress", Some(Hook::Ingress("lo")));
        })?;
    let egress = ingress
        && allowed.egress
        && is_accepted(socket, |batch| {
            batch.empty_chain(Table::Device, "egress", Some(Hook::Egress("lo")));
            batch.rule(Table::Device, "egress", "", |e| {
                e.marked(DROP_MARK);
                e.discard();
            });
        })?;
    let mut has = |rule: fn(&mut Expressions)| {
        is_accepted(socket, |batch| {
            batch.empty_chain(Table::Internet, UNUSED, None);
            batch.rule(Table::Internet, UNUSED, "", rule);
        })
    };
    let rewrite = |e: &mut Expressions| {
        e.set_address(End::Destination, Ipv4Addr::LOCALHOST.into());
        e.untracked();
    };
    Ok(Features {
        ingress,
        egress,
        rewriting: allowed.rewriting && has(rewrite)?,
        rejecting: allowed.rejecting && has(|e| e.refuse(Refusal::Unreachable))?,
        random: allowed.random && has(|e| e.share(0.5))?,
    })
}

fn is_accepted(socket: &mut Netlink, write: impl FnOnce(&mut Batch)) -> io::Result<bool> {
    let mut batch = Batch::begin(socket.messages());
    write(&mut batch);
    let Err(cause) = socket.execute(batch.end()) else { return Ok(true) };
    match Errno::from_io_error(&cause) {
        Some(Errno::OPNOTSUPP | Errno::AFNOSUPPORT | Errno::NOENT | Errno::PERM) => Ok(false),
        _ => Err(cause),
    }
}
