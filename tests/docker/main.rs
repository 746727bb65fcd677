//! Tests drills of containers on a real Docker engine.

mod compose;
mod consent;
mod engine;
mod faults;
mod host_unchanged;
mod image;
mod installed;
mod killed;
mod members;
mod ownership;
mod remote;
mod resources;
mod safety;
mod services;
mod shaping;
mod witnesses;
