//! Starts agents and helpers in containers of their own.
//!
//! May use `error`, `api` and `image`.

pub(crate) mod agent_container;
pub(crate) mod agent_image;
pub(crate) mod data_helper;
pub(crate) mod helper_container;
pub(crate) mod network_agent;
pub(crate) mod resource_agents;
