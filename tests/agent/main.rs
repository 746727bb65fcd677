//! Tests the agent on a real kernel: two network namespaces connected by a veth pair, with the agent in one of them.
//!
//! Needs root and iproute2. Without them, each test is skipped and prints the reason; as root in CI, it fails instead.
//! Traffic shaping uses the mechanisms that this machine's kernel offers. `guest` repeats these tests on a kernel with
//! netem, and runs the tests that need cgroup v2.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::unreachable,
    clippy::print_stdout
)]

mod calls;
mod cgroups;
mod clock_skew;
mod clocks;
mod cuts;
mod devices;
mod dns;
mod guest;
mod lifecycle;
mod link_layer;
mod namespaces;
mod old_kernels;
mod refusals;
mod resolver;
mod shaping;
mod shaping_accuracy;
