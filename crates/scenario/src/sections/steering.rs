//! The parts of a scenario that depend on people or on the moment: faults on demand, steps that wait, and the questions
//! before a drill.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::fault::{At, RunbookSteps, Spec};
use crate::sections::probes::{Auth, SteadyProbe};
use crate::values::bounds;
use crate::values::tls::TlsOptions;
use firedrill_core::secret::Secret;
use firedrill_text::quantity::{Level, Span};

/// A fault that is injected only if a person or a program asks for it.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OnDemand {
    /// The name on its button, and in the API.
    #[serde(deserialize_with = "bounds::name")]
    pub name: String,
    /// The fault.
    pub inject: At<Spec>,
    /// How long it lasts, unless it is healed before. Default: `max_hold`.
    #[serde(rename = "for")]
    pub length: Option<Span>,
    /// A hypothesis, which people mark as confirmed or refuted.
    pub expect: Option<String>,
    /// With `team`, the fault ends once people have started its containers again.
    pub repair: Option<At<Repair>>,
    /// The steps with which the team answers the fault, while it lasts: a command, or a list of steps.
    #[serde(default)]
    pub failover: RunbookSteps,
    /// The steps that lead back, after the heal.
    #[serde(default)]
    pub failback: RunbookSteps,
}

/// The party that may end a fault, apart from firedrill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Repair {
    /// People, by starting or unpausing its containers.
    Team,
}

/// The body of a request for a fault.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultRequest {
    /// The fault. `None`: the one on demand that has the request's name.
    pub inject: Option<At<Spec>>,
    /// Its longest duration.
    #[serde(rename = "for")]
    pub length: Option<Span>,
    /// The name of the person or program.
    pub by: Option<String>,
    /// The hypothesis.
    pub expect: Option<String>,
    /// Whether people may end it.
    pub repair: Option<Repair>,
}

/// What a step waits for, after the previous step is healed.
#[derive(Debug, Clone, PartialEq)]
pub enum After {
    /// The steady state.
    Previous,
    /// A person.
    Confirm,
    /// A probe that meets its limits.
    Probe(SteadyProbe),
}

impl<'de> Deserialize<'de> for After {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<After, D::Error> {
        deserializer.deserialize_any(AfterVisitor)
    }
}

struct AfterVisitor;

impl<'de> Visitor<'de> for AfterVisitor {
    type Value = After;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("`previous`, `confirm`, or a probe with its limits")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<After, E> {
        match text.to_ascii_lowercase().as_str() {
            "previous" => Ok(After::Previous),
            "confirm" => Ok(After::Confirm),
            _ => Err(E::unknown_variant(text, &["previous", "confirm"])),
        }
    }
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<After, A::Error> {
        SteadyProbe::deserialize(MapAccessDeserializer::new(map)).map(After::Probe)
    }
}

impl JsonSchema for After {
    fn schema_name() -> Cow<'static, str> {
        "After".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let probe = generator.subschema_for::<SteadyProbe>();
        json_schema!({"anyOf": [{"type": "string", "enum": ["previous", "confirm"]}, probe]})
    }
}

/// A question before the drill: either a `probe` with its limits, or a `webhook`. No answer means no.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Preflight {
    /// The name of a probe that must meet its limits or, without limits, whose condition must hold.
    pub probe: Option<At<String>>,
    /// The maximum figure of the probe.
    pub at_most: Option<Level>,
    /// The minimum figure of the probe.
    pub at_least: Option<Level>,
    /// A service that allows or refuses the drill.
    pub webhook: Option<PreflightWebhook>,
}

/// A service that gets a POST request with the scenario's name, target, labels and duration.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PreflightWebhook {
    /// The URL.
    #[serde(deserialize_with = "bounds::required_url")]
    pub url: At<Secret>,
    /// Headers of the request.
    #[serde(default)]
    pub headers: BTreeMap<String, At<Secret>>,
    /// How to log in.
    pub auth: Option<At<Auth>>,
    /// How to verify the server, and to log in with a certificate.
    pub tls: Option<TlsOptions>,
    /// How long to wait for the answer. Default: 10s.
    pub timeout: Option<Span>,
}

impl Preflight {
    /// The secrets, each with its path below the entry.
    pub(crate) fn secrets(&mut self) -> Vec<(String, &mut At<Secret>)> {
        let Some(PreflightWebhook { url, headers, auth, .. }) = &mut self.webhook else {
            return vec![];
        };
        let mut found = vec![("webhook.url".to_string(), url)];
        found.extend(auth.iter_mut().flat_map(|auth| auth.value.secrets("webhook")));
        found.extend(
            headers.iter_mut().map(|(key, value)| (format!("webhook.headers.{key}"), value)),
        );
        found
    }

    /// The TLS options, to change them.
    pub(crate) fn tls(&mut self) -> Option<&mut TlsOptions> {
        self.webhook.as_mut()?.tls.as_mut()
    }
}
