//! Rules for the targets `external` and `sites`.

use std::collections::BTreeMap;

use super::Rules;
use crate::error::place::{At, Place};
use crate::error::{RuleError, SiteError};
use crate::{Address, ClientSpec, External, Site, Target};
use firedrill_record::history::protection::Place as Searched;

/// The most sites of a target.
const SITES_MAX: usize = 32;

impl Rules<'_> {
    fn refuse_site(&mut self, place: Place, error: SiteError) {
        self.refuse(place, RuleError::Site(error));
    }

    pub(super) fn external(&mut self, external: &External) {
        let scenario = self.scenario;
        for (name, address) in &external.nodes {
            self.names(address.place, "node", [name].into_iter());
            if address.port.is_none() || !address.host.is_single() {
                self.refuse_site(address.place, SiteError::NodeAddress);
            }
        }
        let members = external
            .groups
            .values()
            .flat_map(|all| all.iter())
            .map(|name| (&name.value, name.place));
        let placed = external.zones.iter().map(|(name, zone)| (name, zone.place));
        for (name, place) in
            members.chain(placed).filter(|(name, _)| !external.nodes.contains_key(*name))
        {
            let known = external.nodes.keys().cloned().collect::<Vec<_>>().join(", ");
            self.refuse_site(place, SiteError::UnknownNode(name.clone(), known));
        }
        if scenario.site.is_some() {
            if external.nodes.is_empty() {
                self.refuse(scenario.target.place, RuleError::NoneOf(vec!["nodes"]));
            }
            return;
        }
        if let Some(load) = &scenario.workload
            && external.nodes.is_empty()
        {
            let has_urls =
                load.entry_urls().next().is_some() && load.entry_zones().next().is_none();
            let has_url = load.http().is_some_and(|http| has_urls || http.node_access().is_none());
            if !has_url && !matches!(load.client.value, ClientSpec::Exec(_)) {
                self.refuse_site(load.client.place, SiteError::NoServer(load.client.name()));
            }
        }
        let searches =
            [Searched::Data, Searched::Links, Searched::Logs].map(|place| scenario.searches(place));
        for check in &scenario.checks {
            let is_search =
                ["erasure", "no-plaintext"].contains(&check.name()) && searches.contains(&true);
            if is_search || ["calls", "scaling"].contains(&check.name()) {
                self.refuse_site(check.place, SiteError::CheckNeedsAccess(check.name()));
            }
        }
    }

    pub(super) fn sites(&mut self, sites: &BTreeMap<String, At<Site>>) {
        let scenario = self.scenario;
        if !(1..=SITES_MAX).contains(&sites.len()) {
            return self.refuse_site(scenario.target.place, SiteError::Count(SITES_MAX));
        }
        let mut addresses = Vec::<(&String, &Address)>::new();
        for (name, site) in sites {
            self.site(name, site);
            if let Some((other, _)) = scenario.site_of_group(name) {
                self.refuse_site(site.place, SiteError::SimilarNames(name.clone(), other.into()));
            }
            for address in
                site.gateways.iter().chain(site.external.iter().flat_map(|all| all.nodes.values()))
            {
                let overlaps = |(other, known): &&(&String, &Address)| {
                    let has_other_port = known.port.zip(address.port).is_some_and(|(a, b)| a != b);
                    *other != name && known.host == address.host && !has_other_port
                };
                if let Some((other, _)) = addresses.iter().find(overlaps) {
                    self.refuse_site(address.place, SiteError::SharedGateway(other.to_string()));
                }
                addresses.push((name, address));
            }
        }
        let mut in_clusters = vec![];
        for (name, target) in scenario.target.sites() {
            let scenario = &scenario.of_site(name, target);
            let mut rules = Rules { scenario, errors: std::mem::take(&mut self.errors) };
            rules.target();
            for (name, place) in scenario.target.group_names() {
                rules.names(place, "group", [name].into_iter());
            }
            self.errors = rules.errors;
            if matches!(scenario.target.value, Target::Kubernetes(_)) {
                in_clusters.extend(scenario.controller_groups().map(|(at, _)| at));
            }
        }
        for (at, (place, fault)) in scenario.all_faults().enumerate() {
            if fault.controller_group().is_some() && !in_clusters.contains(&at) {
                self.refuse_site(fault.place.or(place), SiteError::NoCluster);
            }
        }
    }

    fn site(&mut self, name: &String, At { value: site, place }: &At<Site>) {
        let Site { kubernetes, docker, external, zone, gateways } = site;
        self.names(*place, "site", [name].into_iter());
        zone.iter().for_each(|zone| self.names(zone.place, "zone", [&zone.value].into_iter()));
        let kinds = [
            ("kubernetes", kubernetes.as_ref().map(|at| at.place)),
            ("docker", docker.as_ref().map(|at| at.place)),
            ("external", external.as_ref().map(|at| at.place)),
        ];
        self.exactly_one(*place, &kinds);
        let mut errors = vec![];
        let mut refuse_if =
            |is_set: bool, place: Place, error| errors.extend(is_set.then_some((place, error)));
        if let Some(pods) = kubernetes {
            refuse_if(!pods.zones.is_empty(), pods.place, SiteError::OwnZones("zones"));
            refuse_if(pods.service.is_some(), pods.place, SiteError::EntryPoint("service"));
            refuse_if(pods.ingress.is_some(), pods.place, SiteError::EntryPoint("ingress"));
        }
        if let Some(docker) = docker {
            refuse_if(docker.compose.is_some(), docker.place, SiteError::Compose);
            refuse_if(!docker.zones.is_empty(), docker.place, SiteError::OwnZones("zones"));
            refuse_if(docker.zone_label.is_some(), docker.place, SiteError::OwnZones("zone_label"));
        }
        if let Some(external) = external {
            refuse_if(!external.zones.is_empty(), external.place, SiteError::OwnZones("zones"));
            refuse_if(!gateways.is_empty(), *place, SiteError::ExternalGateways);
        }
        errors.into_iter().for_each(|(place, error)| self.refuse_site(place, error));
    }
}
