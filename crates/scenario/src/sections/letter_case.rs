//! Matches the names in faults with those of the target if they differ only in letter case: `Leader`, `ALL`, `N1`.
//!
//! Invariant: an exact name has priority, so a node may be called `Leader`. A name that could mean several things is
//! left as it is, and the plan reports it.

use serde_json::Value;

use crate::Scenario;
use crate::fault::{NODE_KEYWORDS, ZONE_KEYWORDS};
use firedrill_record::inventory::Inventory;

impl Scenario {
    /// Returns the scenario with the names of nodes and zones, and words such as `leader`, in their own letter case.
    #[must_use]
    pub fn match_names(&self, inventory: &Inventory) -> Scenario {
        let mut scenario = self.clone();
        let nodes: Vec<&str> = inventory.ids().map(|node| node.as_str()).collect();
        let zones: Vec<&str> = inventory.zones().into_iter().collect();
        let names = Names { nodes, zones };
        let planned = scenario.faults.iter_mut().flat_map(|step| &mut step.value.faults);
        for spec in
            planned.chain(scenario.on_demand.iter_mut().map(|entry| &mut entry.value.inject))
        {
            let Ok(mut json) = serde_json::to_value(&spec.value) else { continue };
            // A fault that is not changed keeps the positions of its names.
            if names.fault(&mut json)
                && let Ok(matched) = serde_json::from_value(json)
            {
                spec.value = matched;
            }
        }
        let workload = scenario.workload.as_mut();
        if let Some(zone) = workload.and_then(|workload| workload.clients_in.as_mut())
            && let Some(name) = match_ignoring_case(&zone.value, &names.zones, &[])
        {
            zone.value = name;
        }
        scenario
    }
}

/// The only name that differs from `found` in nothing but letter case. `None` if `found` itself exists.
fn match_ignoring_case(found: &str, names: &[&str], keywords: &[&str]) -> Option<String> {
    if names.contains(&found) {
        return None;
    }
    let mut all = names.iter().chain(keywords).filter(|name| name.eq_ignore_ascii_case(found));
    let first = all.next().filter(|name| **name != found)?;
    all.next().is_none().then(|| first.to_string())
}

struct Names<'a> {
    nodes: Vec<&'a str>,
    zones: Vec<&'a str>,
}

impl Names<'_> {
    /// Matches all names in a fault. Returns whether one changed.
    fn fault(&self, json: &mut Value) -> bool {
        let Value::Object(fields) = json else { return false };
        let mut changed = false;
        for (field, value) in fields {
            changed |= match (field.as_str(), value) {
                ("nodes" | "isolate" | "bridge", value) => self.selection(value),
                ("halves" | "between", Value::Array(sides)) => {
                    // No short circuit: both sides must be matched.
                    sides.iter_mut().fold(false, |any, side| self.selection(side) | any)
                }
                ("zones", Value::Array(zones)) => {
                    zones.iter_mut().fold(false, |any, zone| self.zone(zone, &[]) | any)
                }
                ("zone", zone) => self.zone(zone, ZONE_KEYWORDS),
                (_, value) => self.fault(value),
            };
        }
        changed
    }

    fn selection(&self, value: &mut Value) -> bool {
        match value {
            Value::Array(names) => {
                let keywords = if names.len() == 1 { NODE_KEYWORDS } else { &[] };
                let mut changed = false;
                for name in names.iter_mut() {
                    let matched = name
                        .as_str()
                        .and_then(|name| match_ignoring_case(name, &self.nodes, keywords));
                    changed |= matched.is_some();
                    *name = matched.map_or_else(|| name.take(), Value::String);
                }
                // A word is written alone, not in a list.
                if let [Value::String(word)] = names.as_slice()
                    && changed
                    && !self.nodes.contains(&word.as_str())
                {
                    *value = Value::String(word.clone());
                }
                changed
            }
            other => self.fault(other),
        }
    }

    fn zone(&self, value: &mut Value, keywords: &[&str]) -> bool {
        let matched =
            value.as_str().and_then(|name| match_ignoring_case(name, &self.zones, keywords));
        let changed = matched.is_some();
        *value = matched.map_or_else(|| value.take(), Value::String);
        changed
    }
}
