//! What happened when: the load, outages, faults, heals, and firedrill's own delays.
//!
//! May use `spec`.

pub(crate) mod analysis;
pub(crate) mod client_delay;
pub(crate) mod early_detection;
pub(crate) mod heals;
pub(crate) mod intervals;
pub(crate) mod load;
pub(crate) mod member_status;
pub(crate) mod outages;
pub(crate) mod proxy_errors;
pub(crate) mod saturation;
pub(crate) mod stalls;
pub(crate) mod starvation;
pub(crate) mod timeline;
pub(crate) mod tracing_cost;
pub(crate) mod window;
