//! The timeout of requests to the API server.

use std::error::Error;
use std::io;
use std::time::Duration;

/// How long the API server may take to answer a request, including retries, and how long it may pause within a
/// response.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Whether the request failed because of a timeout.
pub(crate) fn is_timeout(error: &(dyn Error + 'static)) -> bool {
    let timed_out =
        error.downcast_ref::<io::Error>().map(io::Error::kind) == Some(io::ErrorKind::TimedOut);
    timed_out || error.source().is_some_and(is_timeout)
}
