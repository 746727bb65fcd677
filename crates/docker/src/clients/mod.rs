//! How clients reach the nodes: the ports of nodes and groups, and the route to them.
//!
//! May use `error`, `api` and `discovery`.

pub(crate) mod groups;
pub(crate) mod ports;
pub(crate) mod relay;
pub(crate) mod route;
