//! The target `sites`.
//!
//! NAT hides a caller from its server, and two sites may use the same addresses. So a fault between sites acts at each
//! caller, on both directions of its connections to the other site's gateways.

mod abilities;
mod between;
mod error;
mod layout;
mod leaks;
mod names;
mod paths;
mod planning;
mod site;
mod target;
mod traffic;

pub use planning::SitesProvider;
