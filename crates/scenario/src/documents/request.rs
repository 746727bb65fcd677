//! Parses a request for a fault by the rules of scenarios.

use crate::sections::steering::FaultRequest;
use crate::source::diagnostic::{Diagnostic, Sources};
use crate::source::recover;
use crate::source::redact;
use crate::yaml::tree::{self, Value};

impl FaultRequest {
    /// Parses JSON or YAML: a mapping with the fields of the request, or only a fault. An empty text has no field.
    pub fn parse(text: &str) -> Result<FaultRequest, Vec<Diagnostic>> {
        if text.trim().is_empty() {
            return Ok(FaultRequest::default());
        }
        let sources = Sources::new("request", text, redact::guess(text));
        let root = tree::read(text, 0, &mut tree::Ids::default())
            .map_err(|error| vec![sources.diagnose(error.place, error.kind.to_string(), None)])?;
        let is_field = |key: &str| ["inject", "for", "by", "expect", "repair"].contains(&key);
        match &root.value {
            Value::Map(entries)
                if entries.iter().any(|entry| is_field(&entry.key)) || entries.is_empty() =>
            {
                recover::decode(root, &sources)
            }
            _ => Ok(FaultRequest {
                inject: Some(recover::decode(root, &sources)?),
                ..FaultRequest::default()
            }),
        }
    }
}
