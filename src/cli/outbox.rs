//! Starts the deliveries to the receivers of notifications.

use super::endpoint::Endpoint;
use crate::notify::Delivery;
pub(super) use crate::notify::Outbox;
use crate::probe::web::Access;
use crate::secret::Secret;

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
    Delivery::new(name, access.builder(&url)?, url, receiver)
}
