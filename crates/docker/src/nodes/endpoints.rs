//! The addresses at which clients reach a node. A published port of a node that may die silently gets a relay.

use std::collections::btree_map::Entry;
use std::io;

use crate::clients::relay::{Mode, Relay};
use crate::nodes::member::{Context, Member, NodeState};
use firedrill_record::inventory::Endpoints;

impl Member {
    /// The addresses at which clients currently reach the node's ports.
    pub fn endpoints(&self, state: &NodeState) -> Endpoints {
        if state.has_completed {
            return Endpoints::new();
        }
        let relays = self.relays.lock();
        let endpoint = |(name, port): (&String, &u16)| {
            let relay = relays.get(port).map(|relay| relay.address.to_string());
            Some((name.clone(), relay.or_else(|| state.observed.endpoint(*port))?))
        };
        self.ports.iter().filter_map(endpoint).collect()
    }

    /// Starts the node's relays, and lets them show its state.
    pub fn update_relays(&self, context: &Context, state: &NodeState) {
        if !context.options.relayed.contains(&self.id) {
            return;
        }
        for port in self.ports.values() {
            // Without a relay, a pass lists the silence as not tested.
            if let Err(error) = self.update_relay(*port, state) {
                tracing::warn!("{}: the relay for port {port} has failed: {error}", self.id);
            }
        }
    }

    fn update_relay(&self, port: u16, state: &NodeState) -> io::Result<()> {
        let endpoint = if state.observed.running { state.observed.endpoint(port) } else { None };
        let is_published =
            endpoint.is_some() && state.observed.published.get(&port) == endpoint.as_ref();
        let mut relays = self.relays.lock();
        let relay = match relays.entry(port) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) if is_published => entry.insert(Relay::start()?),
            Entry::Vacant(_) => return Ok(()),
        };
        relay.set(if state.is_silent {
            Mode::Silent
        } else {
            endpoint.map_or(Mode::Refusing, Mode::Open)
        })
    }
}
