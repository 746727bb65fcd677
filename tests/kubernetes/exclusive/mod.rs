//! Tests that cordon or break Kubernetes nodes. Like every test in a module of this name, each has a cluster to itself.

mod machines;
mod node_faults;
mod outage;
mod wire;
mod zones;
