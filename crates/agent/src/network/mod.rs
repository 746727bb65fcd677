//! The network agent of a node. It runs in the node's network namespace, in a container of its own or in a pod's
//! ephemeral container, and injects network faults through the kernel. The kernel reverts them when the agent exits
//! for any reason. A killed agent may leave devices behind; they carry no traffic, and [`sweep`] or the next agent
//! removes them.
//!
//! The agent needs NET_ADMIN, and `/dev/net/tun` to shape traffic. It needs no shell, no `/proc` and no `/sys`. It
//! reads the node's resolvers from `/etc/resolv.conf`. It knows only addresses, not the names of nodes and zones.
//!
//! | module | content |
//! |---|---|
//! | [`protocol`], `serve`, `client` | the orders, and the main loops that execute them |
//! | `faults` | the active faults; configures the four modules below |
//! | `netfilter` | cuts and refusals; forwards frames to the shapers |
//! | `netem` | delays, limits and random faults, if the kernel has netem |
//! | `shaper` | the same in user space, because many kernels have no netem |
//! | `dns` | DNS faults |
//! | `interception`, `conntrack` | leads the calls to dependencies through [`crate::calls`] |
//! | `kubelet` | answers the probes of a silent pod |
//! | `meter` | the traffic of the node's own processes |
//! | [`probe`], [`connect`] | measurements of links |

mod callers;
mod capture;
mod client;
pub mod connect;
mod conntrack;
mod devices;
mod dns;
mod faults;
mod gateways;
mod interception;
mod interfaces;
mod kubelet;
mod meter;
mod netem;
mod netfilter;
mod netlink;
pub mod probe;
pub mod protocol;
mod reset;
mod serve;
mod shaper;

pub use client::serve_client;
pub use faults::{shaping, sweep};
pub use interfaces::addresses;
pub(crate) use netem::check_link as check_netem_link;
pub use serve::serve;
