//! Starts the deliveries to the receivers of notifications.

use super::endpoint::Endpoint;
use firedrill_core::secret::Secret;
use firedrill_http::client::Access;
use firedrill_report::notify::Delivery;
pub(super) use firedrill_report::notify::Outbox;

/// Starts the deliveries. Also returns why others cannot work, for example because a certificate cannot be read.
pub(super) fn start(endpoints: &[Endpoint]) -> (Outbox, Vec<String>) {
    let (mut deliveries, mut unusable) = (vec![], vec![]);
    for endpoint in endpoints {
        match delivery(endpoint) {
            Ok(delivery) => deliveries.push(delivery),
            Err(why) => unusable.push(format!("{}: {why}", endpoint.name)),
        }
    }
    (Outbox::start(deliveries), unusable)
}

fn delivery(endpoint: &Endpoint) -> Result<Delivery, String> {
    let Endpoint { name, url, headers, tls, receiver } = endpoint.clone();
    let headers = headers.into_iter().map(|(name, value)| (name, Secret::literal(value)));
    let access =
        Access { headers: headers.collect(), tls: tls.map(Into::into), ..Access::default() };
    let url = Secret::literal(url);
    Delivery::new(name, &access, url, receiver).map_err(|e| e.to_string())
}
