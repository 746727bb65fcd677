//! Rules for probes, and for what refers to them.

use super::Rules;
use crate::error::RuleError;
use crate::fault::{At, Place};
use crate::values::bounds::{is_address, validate_url};
use crate::{Auth, ProbeSpec, TlsOptions};
use firedrill_judge::Spec;

impl Rules<'_> {
    pub(super) fn probes(&mut self) {
        let scenario = self.scenario;
        let mut names: Vec<&str> = vec![];
        for probe in &scenario.probes {
            if names.contains(&probe.name.as_str()) {
                self.refuse(probe.name.place, RuleError::DuplicateProbe(probe.name.value.clone()));
            }
            names.push(&probe.name);
            self.probe(probe);
        }
        for check in &scenario.checks {
            let Spec::Probe(spec) = &check.value else { continue };
            self.probe_exists(check.place, &spec.name, &names);
            if let Some(message) = spec.conflict() {
                self.refuse(check.place, RuleError::InvalidCheck(message.into()));
            }
        }
        for check in &scenario.checks {
            let Spec::Alert(spec) = &check.value else { continue };
            if let Some(message) = spec.conflict() {
                self.refuse(check.place, RuleError::InvalidCheck(message.into()));
            }
            if let Some(Err(error)) = spec.prometheus.as_deref().map(validate_url) {
                self.refuse(check.place, error.into());
            }
            if let Some(address) = spec.receiver.as_ref().filter(|a| !is_address(a)) {
                self.refuse(check.place, RuleError::InvalidAlertReceiver(address.clone()));
            }
        }
        for receiver in &scenario.notify {
            let (auth, tls) = receiver.access();
            self.access(receiver.place, auth, tls);
        }
        for steady in &scenario.steady_state.probes {
            self.probe_exists(steady.probe.place, &steady.probe, &names);
        }
        for guard in &scenario.guards {
            let on_no_data = guard.on_no_data();
            let place = guard.abort_when.place;
            let guard = &guard.abort_when.value;
            match (&guard.availability, &guard.probe) {
                (Some(_), None) if guard.above.is_some() || guard.below.is_some() => {
                    self.refuse(place, RuleError::LimitsWithoutProbe);
                }
                (Some(_), None) if on_no_data.is_some() => {
                    self.refuse(place, RuleError::OnNoDataWithoutProbe);
                }
                (Some(_), None) => {}
                (None, Some(probe)) => self.probe_exists(probe.place, probe, &names),
                _ => self.refuse(place, RuleError::AvailabilityOrProbe),
            }
        }
    }

    pub(super) fn probe_exists(&mut self, place: Place, name: &str, known: &[&str]) {
        if !known.contains(&name) {
            let known = known.iter().map(ToString::to_string).collect();
            self.refuse(place, RuleError::UnknownProbe { name: name.into(), known });
        }
    }

    fn probe(&mut self, probe: &At<ProbeSpec>) {
        self.exactly_one(probe.place, &probe.kinds());
        let prometheus = probe.prometheus.as_ref().map(|p| (p.place, &p.auth, &p.tls));
        let http = probe.http.as_ref().map(|p| (p.place, &p.auth, &p.tls));
        for (place, auth, tls) in prometheus.into_iter().chain(http) {
            self.access(place, auth.as_ref(), tls.as_ref());
        }
    }

    /// Checks the login and the TLS options of the probe or receiver at `place`.
    pub(super) fn access(
        &mut self,
        place: Place,
        auth: Option<&At<Auth>>,
        tls: Option<&TlsOptions>,
    ) {
        if let Some(auth) = auth
            && let Err(error) = auth.validate()
        {
            self.refuse(auth.place, error);
        }
        if let Some(Err(error)) = tls.map(TlsOptions::validate) {
            self.refuse(place, error);
        }
    }
}
