//! What a scenario does with its dependencies.

use std::collections::BTreeMap;

use crate::Scenario;
use crate::fault::{Place, Spec};
use crate::system::dependency::Dependency;
use firedrill_judge::Spec as CheckSpec;
use firedrill_judge::calls::CallsCheck;

impl Scenario {
    /// The host and the port of each dependency that is no group.
    pub fn dependency_hosts(&self) -> BTreeMap<String, (String, u16)> {
        let all = self.dependencies.iter();
        all.filter_map(|(name, dependency)| Some((name.clone(), dependency.address()?))).collect()
    }

    /// Names each outside host whose calls a fault changes, or whose calls are decrypted.
    pub fn describe_outside_calls(&self) -> Vec<String> {
        let mut hosts = BTreeMap::<_, bool>::new();
        for (_, fault) in self.all_faults() {
            let Spec::Dependency(fault) = &fault.value else { continue };
            let listed = self.dependencies.get(fault.to.as_str()).map(|found| found.value.clone());
            let found = listed.or_else(|| {
                Dependency::from_address(&fault.to, |name| self.members.contains_key(name))
            });
            let Some(address) = found.and_then(|found| found.address()) else { continue };
            *hosts.entry(address).or_default() |=
                fault.lose.is_some() || fault.latency.is_some() || fault.hang;
        }
        let describe = |((host, port), may_repeat)| {
            let risk = if may_repeat {
                "; it may carry out a call twice, if the caller repeats it"
            } else {
                ""
            };
            format!("faults change the calls to the outside host {host}:{port}{risk}")
        };
        let decrypted = self.dependencies.values().filter(|dependency| dependency.is_decrypted());
        let decrypted = decrypted.filter_map(|dependency| dependency.address());
        let decrypted =
            decrypted.map(|(host, port)| format!("firedrill decrypts the calls to {host}:{port}"));
        hosts.into_iter().map(describe).chain(decrypted).collect()
    }

    /// The checks `calls`, each with its position.
    pub fn call_checks(&self) -> impl Iterator<Item = (Place, &CallsCheck)> {
        self.checks.iter().filter_map(|check| match &check.value {
            CheckSpec::Calls(calls) => Some((check.place, calls)),
            _ => None,
        })
    }
}
