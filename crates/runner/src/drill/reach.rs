//! Finds out before the first write whether the workload's `url` or program leads to another system than the nodes.

use std::time::Duration;

use tokio::time::sleep;

use super::traffic::{Options, Url};
use crate::error::Abort;
use firedrill_host::sockets;
use firedrill_platform::Network;
use firedrill_record::history::traffic::Reading;
use firedrill_record::history::{Outcome, Process, Reply};
use firedrill_workload::client::Driver;

/// How often the first request may miss the nodes, and the pause before the next one.
const TRIES: u32 = 4;
const PAUSE: Duration = Duration::from_millis(300);
/// The process that sends the first request of an `exec` client. The load does not use this number.
const TEST_PROCESS: Process = 1_000_000;

/// Sends requests that change nothing, and looks for them in the nodes' traffic.
pub(super) struct ReachTest<'a> {
    pub network: Option<&'a dyn Network>,
    pub options: &'a Options,
}

impl ReachTest<'_> {
    /// Fails if a server answers at the workload's `url`, and no node notices. Without an answer, or with that of a
    /// gateway that has no backend yet, the record decides later.
    pub async fn url(&self) -> Result<(), Abort> {
        for url in &self.options.urls {
            self.test_url(url).await?;
        }
        Ok(())
    }

    async fn test_url(&self, Url { client, address, url }: &Url) -> Result<(), Abort> {
        self.traffic().await;
        let mut status = 0;
        for _ in 0..TRIES {
            status = client.get(url).send().await.map_or(500, |answer| answer.status().as_u16());
            if status >= 500 || self.may_have_reached_node().await {
                return Ok(());
            }
            sleep(PAUSE).await;
        }
        let (address, owner) = (address.clone(), self.owner(address).await);
        Err(Abort::UrlMissesNodes { address, owner, status })
    }

    async fn owner(&self, address: &str) -> Option<String> {
        let all: Vec<_> = tokio::net::lookup_host(address).await.ok()?.collect();
        let local = all.iter().find(|address| address.ip().is_loopback());
        let container = match local.zip(self.network) {
            Some((address, network)) => network.owner_of_port(address.port()).await,
            None => None,
        };
        container.or_else(|| all.into_iter().find_map(sockets::describe_listener))
    }

    /// Fails if an `exec` client answers reads, and no node notices.
    pub async fn program(&self, driver: &dyn Driver) -> Result<(), Abort> {
        let Some(read) = &self.options.program_read else { return Ok(()) };
        let Ok(mut client) = driver.client(TEST_PROCESS) else { return Ok(()) };
        self.traffic().await;
        for _ in 0..TRIES {
            let outcome = client.invoke(read).await;
            if !outcome.is_ok() || self.may_have_reached_node().await {
                return Ok(());
            } else if !read.is_read() && outcome != Outcome::Ok(Reply::Value(None)) {
                break; // it has taken an element of another system
            }
            sleep(PAUSE).await;
        }
        Err(Abort::ProgramMissesNodes)
    }

    /// Forgets the traffic so far. No subscriber may start before this, or its traffic would be forgotten too.
    pub async fn before_subscriptions(&self) {
        if self.options.has_tested_program {
            self.traffic().await;
        }
    }

    /// Fails if an `exec` client has got subscriptions since [`Self::before_subscriptions`], and no node has noticed.
    pub async fn after_subscriptions(&self) -> Result<(), Abort> {
        if self.options.has_tested_program && !self.may_have_reached_node().await {
            Err(Abort::ProgramMissesNodes)
        } else {
            Ok(())
        }
    }

    async fn may_have_reached_node(&self) -> bool {
        self.traffic().await.is_none_or(|reading| {
            let mut used = reading.flows.iter().filter(|(_, volume)| volume.messages > 0);
            !reading.unmeasured.is_empty()
                || used.any(|(route, _)| route.caller.node().and(route.server.node()).is_none())
        })
    }

    async fn traffic(&self) -> Option<Reading> {
        self.network?.traffic().await
    }
}
