//! Tests drills of pods in a real Kubernetes cluster.

mod clients;
mod events;
mod faults;
mod image;
mod killed;
mod node_faults;
mod outage;
mod ownership;
mod permissions;
mod portability;
mod resources;
mod restricted;
mod selection;
mod shipped_scenarios;
mod verdicts;
mod witnesses;
