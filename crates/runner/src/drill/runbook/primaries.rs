//! Counts the primaries of each system before the first fault, and after the load.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Runbooks;
use super::reach::is_closed;
use crate::drill::context::Context;
use crate::drill::groups::{System, Systems};
use firedrill_core::event::EventKind;
use firedrill_judge::runbooks::describe_primaries;
use firedrill_record::abilities::TargetKind;
use firedrill_record::history::runbook::{Primaries, RunbookFact};
use firedrill_record::inventory::NodeId;
use firedrill_text::shorten;

const PAUSE: Duration = Duration::from_millis(500);
/// How often to ask a member that does not answer, before its role counts as unknown.
const ATTEMPTS: usize = 5;

pub(in crate::drill) struct PrimaryCount<'a> {
    context: &'a Context,
    systems: &'a Systems,
    /// Those that began with one primary.
    single: Mutex<Vec<System>>,
    /// Cancelled at the first fault.
    pub has_faults: CancellationToken,
}

impl<'a> PrimaryCount<'a> {
    pub fn new(context: &'a Context, systems: &'a Systems) -> PrimaryCount<'a> {
        PrimaryCount {
            context,
            systems,
            single: Mutex::default(),
            has_faults: CancellationToken::new(),
        }
    }

    /// Asks until the first fault, because the members of a system may still be starting.
    pub async fn count_at_start(&self) {
        let count = |system: &'a System| async move {
            while let Some(nodes) = system.primaries().await {
                if nodes.len() == 1 {
                    return self.single.lock().push(system.clone());
                }
                sleep(PAUSE).await;
            }
        };
        self.has_faults.run_until_cancelled(join_all(self.systems.all().map(count))).await;
    }

    /// `within`: how long a second primary may need to step down.
    pub async fn count_at_end(&self, runbooks: &Runbooks<'_>, within: Duration) {
        let deadline = self.context.now() + within;
        let single = self.single.lock().clone();
        for system in single {
            let mut primaries = count(&system, runbooks).await;
            if primaries.nodes.len() > 1 && !within.is_zero() {
                let what = format!("{} are primaries", shorten::list(&primaries.nodes, 5));
                let remaining = deadline.since(self.context.now());
                self.context.emit(EventKind::NotBackYet { what, remaining });
            }
            while primaries.nodes.len() > 1 && self.context.now() < deadline {
                sleep(PAUSE).await;
                primaries = count(&system, runbooks).await;
            }
            if primaries.nodes.len() > 1 {
                self.context.emit(EventKind::Note(describe_primaries(&primaries)));
            }
            if !primaries.nodes.is_empty() || !primaries.silent.is_empty() {
                self.context.emit(EventKind::Runbook(RunbookFact::Primaries(primaries)));
            }
        }
    }
}

async fn count(system: &System, runbooks: &Runbooks<'_>) -> Primaries {
    let mut primaries = Primaries::new(system.name().map(String::from), BTreeSet::new());
    for _ in 0..ATTEMPTS {
        primaries.nodes = system.primaries().await.unwrap_or_default();
        primaries.silent = &runbooks.unexplained_silence(system).await - &primaries.nodes;
        if primaries.silent.is_empty() {
            break;
        }
    }
    primaries
}

impl Runbooks<'_> {
    /// The members that run without a fault or a fence, but have not told their role.
    pub(super) async fn unexplained_silence(&self, system: &System) -> BTreeSet<NodeId> {
        let mut all = BTreeSet::new();
        for node in &system.silent_nodes() - &self.reconciler.states.down() {
            if self.reconciler.is_healthy(&node) && !self.is_switched_off(system, &node).await {
                all.insert(node);
            }
        }
        all
    }

    /// Whether a node is external, and accepts no connection. That is all that firedrill sees of a fence there.
    async fn is_switched_off(&self, system: &System, node: &NodeId) -> bool {
        self.prepared.is_some_and(|prepared| {
            prepared.plan.layout().kind_of(node) == Some(TargetKind::External)
        }) && is_closed(system, node).await
    }
}
