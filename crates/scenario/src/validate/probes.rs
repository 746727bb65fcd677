//! Rules for probes, and for what refers to them.

use super::Rules;
use crate::bounds::{is_address, no_url};
use crate::fault::{At, Place};
use crate::{Auth, ProbeSpec, TlsOptions, suggest};
use firedrill_check::check::Spec;

impl Rules<'_> {
    pub(super) fn probes(&mut self) {
        let scenario = self.scenario;
        let mut names: Vec<&str> = vec![];
        for probe in &scenario.probes {
            if names.contains(&probe.name.as_str()) {
                self.refuse(probe.name.place, format!("duplicate probe `{}`", *probe.name), None);
            }
            names.push(&probe.name);
            self.probe(probe);
        }
        for check in &scenario.checks {
            let Spec::Probe(spec) = &check.value else { continue };
            self.named(check.place, &spec.name, &names);
            if let Some(why) = spec.conflict() {
                self.refuse(check.place, why, None);
            }
        }
        for check in &scenario.checks {
            let Spec::Alert(spec) = &check.value else { continue };
            if let Some(why) = spec.conflict() {
                self.refuse(check.place, why, None);
            }
            if let Some(why) = spec.prometheus.as_deref().and_then(no_url) {
                self.refuse(check.place, why, None);
            }
            if let Some(address) = spec.receiver.as_ref().filter(|a| !is_address(a)) {
                let message = format!("expected HOST:PORT as the `receiver`, found `{address}`");
                self.refuse(check.place, message, Some("for example 0.0.0.0:9099".into()));
            }
        }
        for receiver in &scenario.notify {
            let (auth, tls) = receiver.access();
            if let Some((auth, why)) = auth.and_then(|auth| Some((auth, auth.conflict()?))) {
                self.refuse(auth.place, why, None);
            }
            if let Some(why) = tls.and_then(TlsOptions::wrong) {
                self.refuse(receiver.place, why, None);
            }
        }
        for wanted in &scenario.steady_state.probes {
            self.named(wanted.probe.place, &wanted.probe, &names);
        }
        for guard in &scenario.guards {
            let on_no_data = guard.on_no_data();
            let (place, guard) = (guard.abort_when.place, &guard.abort_when.value);
            match (&guard.availability, &guard.probe) {
                (Some(_), None) if guard.above.is_some() || guard.below.is_some() => {
                    self.refuse(place, "`above` and `below` are for figures of a `probe`", None);
                }
                (Some(_), None) if on_no_data.is_some() => {
                    self.refuse(place, "`on_no_data` is for a `probe`", None);
                }
                (Some(_), None) => {}
                (None, Some(probe)) => self.named(probe.place, probe, &names),
                _ => self.refuse(place, "expected either `availability` or `probe`", None),
            }
        }
    }

    fn named(&mut self, place: Place, name: &str, known: &[&str]) {
        if !known.contains(&name) {
            let message = format!("unknown probe `{name}`: it is not in `probes`");
            self.refuse(place, message, suggest::remedy(name, known));
        }
    }

    fn probe(&mut self, probe: &At<ProbeSpec>) {
        let kinds = "`prometheus`, `http`, `command` and `tcp`";
        match probe.sources().as_slice() {
            [] => self.refuse(probe.place, format!("expected one of {kinds}, found none"), None),
            [_] => {}
            [_, (_, second), ..] => {
                self.refuse(*second, format!("expected one of {kinds}, found several"), None);
            }
        }
        let prometheus = probe.prometheus.as_ref().map(|p| (p.place, &p.auth, &p.tls));
        let http = probe.http.as_ref().map(|p| (p.place, &p.auth, &p.tls));
        for (place, auth, tls) in prometheus.into_iter().chain(http) {
            if let Some((auth, why)) = auth.as_ref().and_then(|a| Some((a, Auth::conflict(a)?))) {
                self.refuse(auth.place, why, None);
            }
            if let Some(why) = tls.as_ref().and_then(TlsOptions::wrong) {
                self.refuse(place, why, None);
            }
        }
    }
}
