//! How clients reach the nodes: ports, Services and port-forwarding.
//!
//! May use `objects`, `permissions`, `error`, `api`, `discovery` and `nodes`.

pub(crate) mod backends;
pub(crate) mod entry_point;
pub(crate) mod forward;
pub(crate) mod node_services;
pub(crate) mod notices;
pub(crate) mod ports;
pub(crate) mod relay_state;
pub(crate) mod routing;
pub(crate) mod service_endpoints;
