//! Where the traces of the drill's requests can be seen.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::{Deserializer, Error};

use crate::error::ValueError;
use firedrill_text::shorten;

/// Send the header `traceparent` with each HTTP request, and link failed, slow and lost operations to their traces.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Traces {
    /// The page of a trace, with `{trace}` in place of its ID, such as `https://jaeger.example/trace/{trace}`.
    #[serde(deserialize_with = "url")]
    pub url: String,
}

/// A report links to it, so it must be a web page.
fn url<'de, D: Deserializer<'de>>(d: D) -> Result<String, D::Error> {
    let url = String::deserialize(d)?;
    let is_web = ["http://", "https://"].iter().any(|scheme| url.starts_with(scheme));
    if is_web && url.contains("{trace}") {
        Ok(url)
    } else {
        Err(Error::custom(ValueError::InvalidTraceUrl(shorten::text(&url, 100))))
    }
}
