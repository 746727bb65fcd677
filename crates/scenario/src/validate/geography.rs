//! Rules for `regions`, `dns_cache` and `links`. The plan checks their zones.

use std::collections::BTreeSet;

use super::Rules;
use crate::error::{GeographyError as Invalid, RuleError};
use crate::fault::{At, Clients, Place, Spec};
use crate::workload::ClientFamily;
use crate::{ClientSpec, Target, Workload, split_url};
use firedrill_core::model::Model;
use firedrill_text::quantity::Span;

/// Each region is judged on a copy of the record.
const REGIONS_MAX: usize = 16;

impl Rules<'_> {
    fn refuse_place(&mut self, place: Place, error: Invalid) {
        self.refuse(place, RuleError::Geography(error));
    }

    pub(super) fn geography(&mut self) {
        self.links();
        let Some(workload) = &self.scenario.workload else { return };
        if let Some(first) = workload.regions.values().map(|entries| entries.place).min() {
            self.regions(workload, first);
            self.entries(workload);
        }
        for check in &self.scenario.checks {
            let region = check.region().map(String::from);
            if let Some(name) = region.filter(|name| !workload.regions.contains_key(name)) {
                let known = workload.regions.keys().cloned().reduce(|a, b| format!("{a}, {b}"));
                self.refuse_place(
                    check.place,
                    Invalid::UnknownRegion(name, known.unwrap_or("none".into())),
                );
            }
        }
        let has_names = workload.http().is_some_and(|http| {
            http.node_access().is_none() || workload.entry_urls().next().is_some()
        });
        if let Some(cache) = workload.dns_cache
            && !has_names
        {
            self.refuse_place(cache.place, Invalid::CacheWithoutName);
        }
    }

    fn links(&mut self) {
        let mut known = BTreeSet::new();
        for link in &self.scenario.links {
            let error = match link.pairs().find(|pair| !known.insert(*pair)) {
                Some([a, b]) => Invalid::DuplicateLink(a.into(), b.into()),
                None if link.pairs().next().is_none() => Invalid::OneZone,
                None if link.latency > Span::secs(1) => Invalid::TooFar,
                None => continue,
            };
            self.refuse_place(link.place, error);
        }
    }

    fn regions(&mut self, workload: &Workload, place: Place) {
        self.names(place, "region", workload.regions.keys());
        let client = &workload.client.value;
        let count = workload.regions.len();
        if client.knows_members() && !matches!(client, ClientSpec::Exec(_)) {
            self.refuse_place(place, Invalid::Client(client.name()));
        } else if workload.model == Model::Access {
            self.refuse_place(place, Invalid::Access);
        } else if count > REGIONS_MAX {
            self.refuse_place(place, Invalid::TooManyRegions(REGIONS_MAX));
        } else if workload.workers.is_some_and(|workers| (workers as usize) < count) {
            self.refuse_place(place, Invalid::TooFewWorkers(count));
        }
        if let Some(zone) = &workload.clients_in {
            self.refuse_place(zone.place, Invalid::InZone("clients_in"));
        }
        for (entry, fault) in self.scenario.all_faults() {
            if let Spec::DatacenterPartition(cut) = &fault.value
                && cut.clients != Clients::Everywhere
            {
                self.refuse_place(fault.place.or(entry), Invalid::InZone("clients"));
            }
        }
        let common = client.http().filter(|http| http.node_access().is_none());
        if let Some(url) = common.and_then(|http| http.url.as_ref()) {
            self.refuse_place(url.place, Invalid::CommonUrl);
        }
    }

    fn entries(&mut self, workload: &Workload) {
        for entries in workload.regions.values() {
            let mut known = BTreeSet::new();
            if entries.is_empty() {
                self.refuse_place(entries.place, Invalid::NoEntry);
            } else if let Some(At { value, place }) =
                entries.iter().find(|one| !known.insert(&one.value))
            {
                self.refuse_place(*place, Invalid::DuplicateEntry(value.clone()));
            }
        }
        for url in workload.entry_urls() {
            let (scheme, host, _) = split_url(url).unwrap_or_default();
            let is_known =
                workload.http().is_none() || ["http", "https", "ws", "wss"].contains(&scheme);
            if workload.client.family() == ClientFamily::Broker {
                self.refuse_place(url.place, Invalid::UrlOfBroker(workload.client.name()));
            } else if !is_known || host.is_empty() || url.contains(['@', '?', '#', '{', ' ']) {
                self.refuse_place(url.place, Invalid::InvalidUrl);
            }
        }
        if let (Target::Kubernetes(pods), Some(zone)) =
            (&self.scenario.target.value, workload.entry_zones().next())
            && (pods.service.is_some() || pods.ingress.is_some())
        {
            self.refuse_place(zone.place, Invalid::CommonService);
        }
    }
}
