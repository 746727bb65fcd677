//! Types and helpers that all parts of firedrill share.

pub mod condition;
pub mod event;
mod error;
pub mod image_reference;
pub mod model;
pub mod notification;
pub mod runtime;
pub mod secret;
pub mod ssl_mode;
