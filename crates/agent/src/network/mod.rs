//! The network agent of a node. It runs in the node's network namespace, in a container of its own or in a pod's
//! ephemeral container, and injects network faults through the kernel. The kernel reverts them when the agent exits
//! for any reason. A killed agent may leave devices behind; they carry no traffic, and [`sweep`] or the next agent
//! removes them.
//!
//! The agent needs NET_ADMIN, and `/dev/net/tun` to shape traffic. It needs no shell, no `/proc` and no `/sys`. It
//! reads the node's resolvers from `/etc/resolv.conf`. It knows only addresses, not the names of nodes and zones.

mod callers;
mod client;
pub mod connect;
mod destroy;
mod devices;
mod dns;
mod gateways;
mod interfaces;
mod keeper;
mod netem;
mod netfilter;
mod netlink;
pub mod probe;
pub mod protocol;
mod serve;
mod shaper;

pub use client::serve_client;
pub use interfaces::addresses;
pub use keeper::{shaping, sweep};
pub(crate) use netem::check_link as check_netem_link;
pub use serve::serve;
