//! Runs drills.

pub mod drill;
