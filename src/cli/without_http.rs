//! Replaces the deliveries in a build without the feature `http`. Planning refuses scenarios with `notify`.

use tokio_util::sync::CancellationToken;

use super::endpoint::Endpoint;
use crate::notify::Notice;

/// Sends nothing.
pub(super) struct Outbox;

impl Outbox {
    pub fn send(&self, _: &Notice) {}
    pub async fn finish(&self, _: &CancellationToken) -> Vec<String> {
        vec![]
    }
}

pub(super) fn start(endpoints: &[Endpoint]) -> (Outbox, Vec<String>) {
    let why =
        |to: &Endpoint| format!("{}: this firedrill was built without notifications", to.name);
    (Outbox, endpoints.iter().map(why).collect())
}
