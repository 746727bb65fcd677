//! Deserialises values and checks their range. Errors contain the invalid value.

use serde::de::{Deserialize, Deserializer, Error};

use crate::fault::At;
use firedrill_check::quantity::Span;
use firedrill_core::secret::{self, REDACTED, Secret};

/// An integer from `LOW` to `HIGH`.
pub fn whole<'de, D, const LOW: u32, const HIGH: u32>(d: D) -> Result<u32, D::Error>
where
    D: Deserializer<'de>,
{
    let number = u32::deserialize(d)?;
    match (LOW..=HIGH).contains(&number) {
        true => Ok(number),
        false => {
            Err(Error::custom(format!("expected a number from {LOW} to {HIGH}, found `{number}`")))
        }
    }
}

/// Like [`whole`], for an optional field.
pub fn some_whole<'de, D, const LOW: u32, const HIGH: u32>(d: D) -> Result<Option<u32>, D::Error>
where
    D: Deserializer<'de>,
{
    whole::<D, LOW, HIGH>(d).map(Some)
}

/// The name of a scenario.
pub fn name<'de, D: Deserializer<'de>>(d: D) -> Result<String, D::Error> {
    let name = String::deserialize(d)?;
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    // The name becomes part of file names, so it must not refer to a parent folder.
    match name.chars().all(fits) && (1..=100).contains(&name.len()) && !name.starts_with('.') {
        true => Ok(name),
        false => Err(Error::custom(format!(
            "expected a name of letters, digits, `-`, `_` and `.`, at most 100, not beginning \
             with a dot; found `{}`",
            name.chars().take(100).collect::<String>()
        ))),
    }
}

/// A duration above zero.
pub fn some_time<'de, D: Deserializer<'de>>(d: D) -> Result<Span, D::Error> {
    let span = Span::deserialize(d)?;
    match span.0.is_zero() {
        true => Err(Error::custom("expected a duration above 0s, found `0s`")),
        false => Ok(span),
    }
}

/// Like [`some_time`], with its position.
pub fn placed_time<'de, D: Deserializer<'de>>(d: D) -> Result<At<Span>, D::Error> {
    let span = At::<Span>::deserialize(d)?;
    match span.0.is_zero() {
        true => Err(Error::custom("expected a duration above 0s, found `0s`")),
        false => Ok(span),
    }
}

/// A lease from 1 s to 1 h.
pub fn lease<'de, D: Deserializer<'de>>(d: D) -> Result<Span, D::Error> {
    let span = Span::deserialize(d)?;
    match (Span::secs(1)..=Span::secs(3600)).contains(&span) {
        true => Ok(span),
        false => Err(Error::custom(format!("expected a lease from 1s to 1h, found `{span}`"))),
    }
}

/// A client's timeout from 1 ms to 10 min.
pub fn timeout<'de, D: Deserializer<'de>>(d: D) -> Result<Span, D::Error> {
    let span = Span::deserialize(d)?;
    match (Span::millis(1)..=Span::secs(600)).contains(&span) {
        true => Ok(span),
        false => Err(Error::custom(format!("expected a time-out from 1ms to 10m, found `{span}`"))),
    }
}

/// The URL of a service.
pub fn url<'de, D: Deserializer<'de>>(d: D) -> Result<Option<At<Secret>>, D::Error> {
    let url = At::<Secret>::deserialize(d)?;
    // The value of a reference is checked when it is read.
    let why = url.reveal().filter(|url| *url != REDACTED).and_then(no_url);
    why.map_or(Ok(Some(url)), |why| Err(Error::custom(why)))
}

/// Like [`url`], for a required field.
pub fn needed_url<'de, D: Deserializer<'de>>(d: D) -> Result<At<Secret>, D::Error> {
    url(d)?.ok_or_else(|| Error::custom("expected a URL"))
}

/// Whether the text has the form HOST:PORT.
pub fn is_address(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

/// The address of a port.
pub fn address<'de, D: Deserializer<'de>>(d: D) -> Result<String, D::Error> {
    let address = String::deserialize(d)?;
    match is_address(&address) {
        true => Ok(address),
        false => Err(Error::custom(format!("expected HOST:PORT, found `{address}`"))),
    }
}

/// Explains why the text is not a valid HTTP URL. `None`: it is one.
pub fn no_url(url: &str) -> Option<String> {
    if is_http(url) {
        return None;
    }
    let mut shown = url.to_string();
    if let Some(credentials) = secret::credentials(url) {
        shown.replace_range(credentials, REDACTED);
    }
    Some(format!("expected `http://HOST[:PORT]/PATH` or `https://...`, found `{shown}`"))
}

fn is_http(url: &str) -> bool {
    reqwest::Url::parse(url)
        .is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
}

/// The path of a request.
pub fn path<'de, D: Deserializer<'de>>(d: D) -> Result<Option<At<String>>, D::Error> {
    let path = At::<String>::deserialize(d)?;
    match path.starts_with('/') {
        true => Ok(Some(path)),
        false => {
            Err(Error::custom(format!("expected a path that begins with `/`, found `{path}`")))
        }
    }
}

/// The number of keys in a workload.
pub fn keys<'de, D: Deserializer<'de>>(d: D) -> Result<At<u32>, D::Error> {
    let keys = At::<u32>::deserialize(d)?;
    match (1..=1_000_000).contains(&keys.value) {
        true => Ok(keys),
        false => Err(Error::custom(format!("expected 1 to 1000000 keys, found `{keys}`"))),
    }
}
