//! The header `traceparent` of W3C Trace Context. All requests of one operation belong to one trace.

use hyper::header::{HeaderMap, HeaderValue};

use firedrill_core::exchange;

const HEADER: &str = "traceparent";

/// Adds the header, unless the scenario sets it. Its flag `01` asks the servers to keep the trace.
pub(super) fn add(headers: &mut HeaderMap) {
    if headers.contains_key(HEADER) {
        return;
    }
    // An ID of only zeros is invalid.
    let new_trace = || format!("{:032x}", rand::random::<u128>().max(1));
    let of_operation = exchange::note(|exchange| {
        if exchange.trace.is_empty() {
            exchange.trace = new_trace();
        }
        exchange.trace.clone()
    });
    let trace = of_operation.unwrap_or_else(new_trace);
    let parent = rand::random::<u64>().max(1);
    if let Ok(value) = HeaderValue::try_from(format!("00-{trace}-{parent:016x}-01")) {
        headers.insert(HEADER, value);
    }
}
