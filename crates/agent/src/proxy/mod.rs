//! User-space proxies for the links between nodes, and from clients to nodes. Each connection goes through a front,
//! which identifies the client. The front then passes, delays, holds or resets the data of each direction according
//! to the *current* state of the link. This includes connections that are already open.
//!
//! Differences between this model and a cut wire:
//! - A cut direction holds its data in order and delivers it after the heal, as TCP retransmission would. Neither an
//!   end of stream nor a reset passes. The other direction still works. On a real one-way cut, the other direction
//!   would lose its acknowledgements and stall after one window. A one-way cut here is therefore milder: it affects
//!   messages, not segments.
//! - A new connection needs both directions, as a TCP handshake does, and its first byte waits for one round trip of
//!   the configured latency. However, the client's connect succeeds immediately and is followed by silence; on a cut
//!   wire the connect itself would hang. If the client gives up and closes meanwhile, its data is not delivered after
//!   the heal.
//! - A front refuses connections while its node does (`listeners`). It learns the caller only after it has accepted.
//!   So while a node that is down is cut off from one peer, its other peers get a reset.
//! - The proxy buffers at most 1 MiB per direction, in addition to the kernel's socket buffers. After that the sender
//!   is throttled. Latency therefore limits the throughput of a connection to 1 MiB per delay.
//! - Timers are those of tokio: a delay is up to one millisecond longer than configured, never shorter.
//!
//! Not supported: UDP, and the loss, duplication and corruption of packets, which do not exist in a byte stream.
//!
//! # Why the proxy identifies the client
//!
//! Proxies need no privileges. Each port of a node has two fronts: one for peers and one for clients. All peers use the
//! same address, because systems such as etcd have one member list. The front therefore finds the calling node in the
//! kernel's socket tables, by the process that owns the connection's inode (`dialer`).
//!
//! Rejected alternatives:
//! - One listener for each pair of nodes breaks shared member lists.
//! - Network namespaces need privileges.

mod callers;
mod connection;
mod delay;
mod dialer;
mod front;
mod listeners;
mod meter;
mod pump;
mod socket;
mod survey;
mod switchboard;

pub use callers::Callers;
pub use front::Fronts;
pub use listeners::{Front, Listener, Listeners, Phase};
pub use meter::Meter;
pub use survey::Survey;
pub use switchboard::Switchboard;
