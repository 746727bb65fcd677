//! Types and helpers that all parts of firedrill share.
//!
//! | module | content |
//! |---|---|
//! | [`condition`] | the faults that a node should have now, and how they combine |
//! | [`address_book`] | the current addresses of the nodes, which a target updates and clients read |
//! | [`event`] | the events that a drill emits |
//! | [`exchange`] | what a client sent and received for one operation |
//! | [`secret`] | references to secrets, and their redaction |
//! | [`runtime`] | starts async runtimes and tasks; use it instead of `tokio::spawn` |
//! | [`wait`], [`transcript`] | show the user a long wait, and what clients send and receive |
//! | [`shared_copy`] | a started system that the drills of a suite use in turn |
//! | [`image_reference`] | parses the names of container images |
//! | [`model`], [`notification`], [`ssl_mode`] | enums that scenarios share with clients and receivers |

pub mod address_book;
pub mod condition;
mod error;
pub mod event;
pub mod exchange;
pub mod image_reference;
pub mod model;
pub mod notification;
pub mod runtime;
pub mod secret;
pub mod shared_copy;
pub mod ssl_mode;
pub mod status;
pub mod store_bug;
pub mod transcript;
pub mod wait;
