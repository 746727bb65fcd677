//! Deserialises values and checks their range. Errors contain the invalid value.

use serde::de::{Deserialize, Deserializer, Error};

use crate::error::place::At;
use crate::error::{MessageError, ValueError};
use firedrill_core::secret::{self, REDACTED, Secret};
use firedrill_record::history::deliveries::MAX_SUBSCRIBERS;
use firedrill_text::quantity::Span;
use firedrill_text::shorten;

/// An integer from `LOW` to `HIGH`.
pub fn integer<'de, D, const LOW: u32, const HIGH: u32>(d: D) -> Result<u32, D::Error>
where
    D: Deserializer<'de>,
{
    let number = u32::deserialize(d)?;
    if (LOW..=HIGH).contains(&number) {
        Ok(number)
    } else {
        Err(Error::custom(ValueError::NumberOutOfRange { low: LOW, high: HIGH, found: number }))
    }
}

/// Like [`integer`], for an optional field.
pub fn optional_integer<'de, D, const LOW: u32, const HIGH: u32>(
    d: D,
) -> Result<Option<u32>, D::Error>
where
    D: Deserializer<'de>,
{
    integer::<D, LOW, HIGH>(d).map(Some)
}

/// The name of a scenario.
pub fn name<'de, D: Deserializer<'de>>(d: D) -> Result<String, D::Error> {
    let name = String::deserialize(d)?;
    let is_short = (1..=super::name::LENGTH_MAX).contains(&name.chars().count());
    // The name becomes part of file names, so it must not refer to a parent folder.
    if name.chars().all(super::name::is_allowed) && is_short && !name.starts_with('.') {
        Ok(name)
    } else {
        Err(Error::custom(ValueError::InvalidScenarioName(shorten::text(&name, 100))))
    }
}

/// A duration above zero.
pub fn positive_duration<'de, D: Deserializer<'de>>(d: D) -> Result<Span, D::Error> {
    let span = Span::deserialize(d)?;
    if span.0.is_zero() { Err(Error::custom(ValueError::ZeroDuration)) } else { Ok(span) }
}

/// Like [`positive_duration`], with its position.
pub fn positive_duration_with_place<'de, D: Deserializer<'de>>(d: D) -> Result<At<Span>, D::Error> {
    let span = At::<Span>::deserialize(d)?;
    if span.0.is_zero() { Err(Error::custom(ValueError::ZeroDuration)) } else { Ok(span) }
}

/// A lease from 1 s to 1 h.
pub fn lease<'de, D: Deserializer<'de>>(d: D) -> Result<Span, D::Error> {
    let span = Span::deserialize(d)?;
    if (Span::secs(1)..=Span::secs(3600)).contains(&span) {
        Ok(span)
    } else {
        Err(Error::custom(ValueError::LeaseOutOfRange(span)))
    }
}

/// A client's timeout from 1 ms to 10 min.
pub fn timeout<'de, D: Deserializer<'de>>(d: D) -> Result<Span, D::Error> {
    let span = Span::deserialize(d)?;
    if (Span::millis(1)..=Span::secs(600)).contains(&span) {
        Ok(span)
    } else {
        Err(Error::custom(ValueError::TimeoutOutOfRange(span)))
    }
}

/// Like [`timeout`], for a field that may be missing.
pub fn optional_timeout<'de, D: Deserializer<'de>>(d: D) -> Result<Option<Span>, D::Error> {
    timeout(d).map(Some)
}

/// The URL of a service.
pub fn url<'de, D: Deserializer<'de>>(d: D) -> Result<Option<At<Secret>>, D::Error> {
    let url = At::<Secret>::deserialize(d)?;
    // The value of a reference is checked when it is read.
    let text = url.reveal().filter(|url| *url != REDACTED);
    text.map_or(Ok(()), validate_url).map_err(Error::custom)?;
    Ok(Some(url))
}

/// Like [`url`], for a required field.
pub fn required_url<'de, D: Deserializer<'de>>(d: D) -> Result<At<Secret>, D::Error> {
    url(d)?.ok_or_else(|| Error::custom(ValueError::MissingUrl))
}

/// The URL of a WebSocket.
pub fn websocket_url<'de, D: Deserializer<'de>>(d: D) -> Result<At<Secret>, D::Error> {
    let url = At::<Secret>::deserialize(d)?;
    if url.reveal().is_none_or(|text| text == REDACTED || is_websocket(text)) {
        Ok(url)
    } else {
        Err(Error::custom(MessageError::InvalidUrl))
    }
}

/// Whether the text is the URL of a WebSocket.
pub fn is_websocket(url: &str) -> bool {
    url.strip_prefix("ws").is_some_and(|rest| is_http(&format!("http{rest}")))
}

/// The number of elements that wait in queues.
pub fn backlog<'de, D: Deserializer<'de>>(d: D) -> Result<Option<At<u32>>, D::Error> {
    let count = At::<u32>::deserialize(d)?;
    let high = 10_000;
    if count.value > high {
        return Err(Error::custom(ValueError::NumberOutOfRange {
            low: 0,
            high,
            found: count.value,
        }));
    }
    Ok(Some(count))
}

/// The number of subscribers of a channel.
pub fn subscribers<'de, D: Deserializer<'de>>(d: D) -> Result<Option<At<u32>>, D::Error> {
    let count = At::<u32>::deserialize(d)?;
    let high = MAX_SUBSCRIBERS;
    if (1..=high).contains(&count.value) {
        Ok(Some(count))
    } else {
        Err(Error::custom(ValueError::NumberOutOfRange { low: 1, high, found: count.value }))
    }
}

/// Whether the text has the form HOST:PORT.
pub fn is_address(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

/// The address of a port.
pub fn address<'de, D: Deserializer<'de>>(d: D) -> Result<String, D::Error> {
    let address = String::deserialize(d)?;
    if is_address(&address) {
        Ok(address)
    } else {
        Err(Error::custom(ValueError::InvalidAddress(address)))
    }
}

/// The same, or a text with a placeholder, which the plan checks.
pub fn address_or_placeholder<'de, D: Deserializer<'de>>(d: D) -> Result<String, D::Error> {
    let address = String::deserialize(d)?;
    if !is_address(&address) && !address.contains("{nodes.") {
        return Err(Error::custom(ValueError::InvalidAddress(address)));
    }
    Ok(address)
}

/// Checks that the text is an HTTP URL.
pub fn validate_url(url: &str) -> Result<(), ValueError> {
    if is_http(url) {
        return Ok(());
    }
    let mut redacted = url.to_string();
    if let Some(credentials) = secret::credentials(url) {
        redacted.replace_range(credentials, REDACTED);
    }
    Err(ValueError::InvalidUrl(redacted))
}

fn is_http(url: &str) -> bool {
    reqwest::Url::parse(url)
        .is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
}

/// The path of a request.
pub fn path<'de, D: Deserializer<'de>>(d: D) -> Result<Option<At<String>>, D::Error> {
    let path = At::<String>::deserialize(d)?;
    if path.starts_with('/') {
        Ok(Some(path))
    } else {
        Err(Error::custom(ValueError::RelativeUrlPath(path.value)))
    }
}

/// The number of keys in a workload.
pub fn keys<'de, D: Deserializer<'de>>(d: D) -> Result<At<u32>, D::Error> {
    let keys = At::<u32>::deserialize(d)?;
    if (1..=1_000_000).contains(&keys.value) {
        Ok(keys)
    } else {
        Err(Error::custom(ValueError::KeysOutOfRange(keys.value)))
    }
}
