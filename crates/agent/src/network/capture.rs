//! Searches the packets that a node receives from other nodes for a run's marks. Needs NET_RAW.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use socket2::{Domain, Protocol, Socket, Type};

use crate::plaintext::{Marks, Scan};

const ETH_P_ALL: u16 = 3;
const TCP: u8 = 6;
/// The largest packet that a kernel assembles.
const PACKET_MAX: usize = 512 << 10;

/// The addresses of the other nodes, and the result since it was last taken.
type State = (BTreeSet<IpAddr>, Scan);

/// A capture that lasts as long as the agent.
#[derive(Debug)]
pub(super) struct Capture(Arc<Mutex<State>>);

impl Capture {
    pub fn start(marks: Marks) -> io::Result<Capture> {
        let protocol = Protocol::from(i32::from(ETH_P_ALL.to_be()));
        let mut socket = Socket::new(Domain::PACKET, Type::DGRAM, Some(protocol))?;
        socket.set_recv_buffer_size(8 << 20)?;
        let state = Arc::new(Mutex::new(State::default()));
        let shared = state.clone();
        std::thread::Builder::new().spawn(move || {
            let mut buffer = vec![0; PACKET_MAX];
            while let Ok(length) = socket.read(&mut buffer) {
                let (peers, scan) = &mut *shared.lock();
                let packet = &buffer[..length];
                let Some((source, bytes)) =
                    parse(packet).filter(|(source, _)| peers.contains(source))
                else {
                    continue;
                };
                scan.bytes += bytes as u64;
                scan.found.extend(marks.are_in(packet).then(|| source.to_string()));
            }
        })?;
        Ok(Capture(state))
    }

    /// Returns the result since the last call, with the senders' addresses as places.
    pub fn take(&self, peers: BTreeSet<IpAddr>) -> Scan {
        std::mem::replace(&mut *self.0.lock(), (peers, Scan::default())).1
    }
}

/// The sender of an IP packet, and the length of its TCP data. Other data does not count, because agents send some.
fn parse(packet: &[u8]) -> Option<(IpAddr, usize)> {
    let (source, protocol, header) = match packet.first()? >> 4 {
        4 => (
            <[u8; 4]>::try_from(packet.get(12..16)?).ok()?.into(),
            packet[9],
            4 * usize::from(packet[0] & 15),
        ),
        6 => (<[u8; 16]>::try_from(packet.get(8..24)?).ok()?.into(), packet[6], 40),
        _ => return None,
    };
    let data_length = match packet.get(header + 12) {
        Some(offset) if protocol == TCP => {
            packet.len().saturating_sub(header + 4 * usize::from(offset >> 4))
        }
        _ => 0,
    };
    Some((source, data_length))
}
