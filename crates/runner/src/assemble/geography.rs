//! Converts the parts of a scenario that say where users are.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::LATE_WRITES;
use crate::drill::entries;
use firedrill_core::model::Model;
use firedrill_judge::Spec;
use firedrill_record::inventory::{EntryPoint, Inventory, Region};
use firedrill_scenario::{ClientSpec, Scenario, split_url};

pub(super) fn regions(scenario: &Scenario, inventory: &Inventory) -> Vec<Region> {
    let entry = |name: &str| {
        if EntryPoint::is_url(name) {
            EntryPoint::single(name.trim_end_matches('/'))
        } else {
            EntryPoint::new(name, inventory.in_zone(name).cloned().collect())
        }
    };
    let all = scenario.workload.iter().flat_map(|workload| &workload.regions);
    all.map(|(name, entries)| {
        Region::new(name.clone(), entries.iter().map(|one| entry(one)).collect())
    })
    .collect()
}

/// `None`: no check looks at the data of the entries.
pub(super) fn entries(scenario: &Scenario) -> Option<entries::Options> {
    let workload = scenario.workload.as_ref()?;
    let is_http = workload.http().is_some_and(|http| http.node_access().is_some());
    let can_read = (is_http || matches!(workload.client.value, ClientSpec::Exec(_)))
        && matches!(workload.model, Model::Register | Model::Counter | Model::Set | Model::Log);
    if !can_read {
        return None;
    }
    let wait_for_losses = scenario
        .all_checks()
        .filter_map(|check| match check {
            Spec::LostWrites(rule) => Some(rule.wait.map_or(LATE_WRITES, |wait| wait.0)),
            _ => None,
        })
        .max();
    let is_each_server = is_http
        && scenario.all_checks().any(|check| *check == Spec::Convergence(Default::default()));
    let has_other_checks = is_each_server || scenario.has_check("data-loss");
    if wait_for_losses.is_none() && !has_other_checks {
        return None;
    }
    Some(entries::Options {
        wait: wait_for_losses.unwrap_or(LATE_WRITES),
        is_each_server,
        is_only_for_losses: !has_other_checks,
    })
}

/// The host names that clients resolve for each connection.
pub(super) fn uncached_names(scenario: &Scenario) -> Vec<String> {
    let Some(workload) = scenario.workload.as_ref().filter(|load| load.dns_cache.is_none()) else {
        return vec![];
    };
    let urls = workload.entry_urls().map(|url| url.as_str());
    let urls = urls.chain(workload.http().and_then(|http| http.url.as_ref()?.reveal()));
    let hosts = urls.filter_map(|url| split_url(url)?.1.rsplit('@').next());
    let hosts = hosts.filter_map(|host| host.split(':').next());
    let names = hosts.filter(|host| {
        !host.contains(['[', '{']) && *host != "localhost" && host.parse::<IpAddr>().is_err()
    });
    names.into_iter().collect::<BTreeSet<_>>().into_iter().map(String::from).collect()
}
