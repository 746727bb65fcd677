//! Tests the agent on a real kernel: two network namespaces connected by a veth pair, with the agent in one of them.
//!
//! Needs root and iproute2. Without them, each test is skipped and prints the reason; as root in CI, it fails instead.
//! Traffic shaping uses the mechanisms that this machine's kernel offers. `guest` repeats these tests on a kernel with
//! netem, and runs the tests that need cgroup v2.

#[path = "agent/cuts.rs"]
mod cuts;
#[path = "agent/ends.rs"]
mod ends;
#[path = "agent/groups.rs"]
mod groups;
#[path = "agent/guest.rs"]
mod guest;
#[path = "agent/lab.rs"]
mod lab;
#[path = "agent/lanes.rs"]
mod lanes;
#[path = "agent/look_ups.rs"]
mod look_ups;
#[path = "agent/measured.rs"]
mod measured;
#[path = "agent/names.rs"]
mod names;
#[path = "agent/older.rs"]
mod older;
#[path = "agent/refusals.rs"]
mod refusals;
#[path = "agent/segment.rs"]
mod segment;
#[path = "agent/shaping.rs"]
mod shaping;
