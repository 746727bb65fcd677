//! Notices when a host name of the workload gets other addresses.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use tokio::net::lookup_host;

use super::context::Context;
use firedrill_core::event::EventKind;
use firedrill_record::history::geography::GeographyFact;

const PERIOD: Duration = Duration::from_secs(1);

/// Records each name once, when it has lost an address.
pub(super) async fn follow(context: &Context, names: &[String]) {
    let follow = async |name: &String| {
        let mut known = BTreeSet::new();
        loop {
            match lookup_host((name.as_str(), 0)).await.map(BTreeSet::from_iter) {
                Ok(current) if !current.is_superset(&known) => break,
                Ok(current) => known = current,
                Err(_) => {}
            }
            tokio::time::sleep(PERIOD).await;
        }
        context.emit(EventKind::Geography(GeographyFact::MovedName(name.clone())));
    };
    join_all(names.iter().map(follow)).await;
}
