//! One site during a drill. Its API server or engine may stop answering, and must not hold up the others then.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use firedrill_platform::provider::Prepared;
use firedrill_platform::state_store::{StateStore, StoreError};
use firedrill_platform::{Target, TargetError};
use firedrill_record::history::scaling::ALL_NODES;

/// The pause between two requests that test whether a site answers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of one such request. A busy API server needs seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// A site is gone if two requests in a row have failed, and it has not answered for this long.
const SILENCE: Duration = Duration::from_secs(5);

/// The folder to which the target of a site writes.
pub(super) fn folder(run: &Path, site: &str) -> PathBuf {
    run.join(format!("site-{site}"))
}

pub(super) struct RunningSite {
    pub name: String,
    pub target: Arc<dyn Target>,
    /// Whether the clients reach it through its API server.
    pub is_forwarded: bool,
    /// Whether the workload may connect to its nodes.
    pub has_load: bool,
    /// The names of its groups.
    pub groups: BTreeSet<String>,
    /// Why it counts as gone.
    pub gone: watch::Sender<Option<String>>,
    /// Answers as long as the site does. External sites have none.
    store: Option<Arc<dyn StateStore>>,
}

impl RunningSite {
    pub fn new(
        name: String,
        target: Arc<dyn Target>,
        store: Option<Arc<dyn StateStore>>,
        own: &Prepared,
    ) -> RunningSite {
        let groups = own.scenario.members.keys().cloned().chain([ALL_NODES.into()]).collect();
        RunningSite {
            name,
            target,
            groups,
            is_forwarded: own.platform.is_forwarded(),
            has_load: own.scenario.workload.is_some(),
            gone: Default::default(),
            store,
        }
    }

    /// Returns why the site does not answer now.
    pub async fn failure(&self) -> Option<String> {
        let why = match timeout(ANSWER_TIMEOUT, self.store.as_ref()?.halt()).await {
            Ok(Ok(_) | Err(StoreError::Forbidden(_))) => return None,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer within {} s", ANSWER_TIMEOUT.as_secs()),
        };
        Some(format!("site {} does not answer ({why})", self.name))
    }

    /// Waits until the site is gone. Returns why, and when it answered last.
    pub async fn await_silence(&self) -> (String, Instant) {
        let mut answered_at = Instant::now();
        let mut has_failed = false;
        loop {
            sleep(POLL_INTERVAL).await;
            match self.failure().await {
                None => (answered_at, has_failed) = (Instant::now(), false),
                Some(why) if has_failed && answered_at.elapsed() >= SILENCE => {
                    return (why, answered_at);
                }
                Some(_) => has_failed = true,
            }
        }
    }

    pub async fn await_answer(&self) {
        while self.failure().await.is_some() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until it is certain whether the site works or is gone.
    pub async fn await_certainty(&self) -> Result<(), TargetError> {
        loop {
            let failure = self.failure().await;
            let is_gone = self.gone.borrow().is_some();
            match failure {
                None if !is_gone => return Ok(()),
                Some(why) if is_gone => return Err(TargetError::SiteGone(why)),
                _ => sleep(POLL_INTERVAL / 4).await,
            }
        }
    }

    /// Does the work, unless the site is gone or until it is.
    pub async fn unless_gone<T>(&self, work: impl Future<Output = T>) -> Result<T, TargetError> {
        let mut gone = self.gone.subscribe();
        let reason = async { gone.wait_for(Option::is_some).await.ok()?.clone() };
        tokio::select! {
            biased;
            Some(why) = reason => Err(TargetError::SiteGone(why)),
            output = work => Ok(output),
        }
    }

    /// Like [`RunningSite::unless_gone`]. The end of a site makes work fail before it is certain, so a failure waits
    /// for that.
    pub async fn attempt<T>(
        &self,
        work: impl Future<Output = T>,
        has_failed: fn(&T) -> bool,
    ) -> Result<T, TargetError> {
        let settled = async {
            let output = work.await;
            if has_failed(&output) {
                self.await_answer().await;
            }
            output
        };
        self.unless_gone(settled).await
    }

    /// Adds the site's name to an error of its target.
    pub fn error(&self, error: TargetError) -> TargetError {
        match error {
            TargetError::Node { node, why } => {
                TargetError::Node { node: node.qualified(&self.name), why }
            }
            TargetError::Exited { node, why, code, output } => {
                TargetError::Exited { node: node.qualified(&self.name), why, code, output }
            }
            gone @ TargetError::SiteGone(_) => gone,
            other => {
                firedrill_platform::Refused::because(format!("site {}: {other}", self.name)).into()
            }
        }
    }
}
