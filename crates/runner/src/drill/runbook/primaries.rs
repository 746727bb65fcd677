//! Counts the primaries of each system before the first fault, and after the load.

use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::drill::context::Context;
use crate::drill::groups::{System, Systems};
use firedrill_core::event::EventKind;
use firedrill_judge::runbooks::describe_primaries;
use firedrill_record::history::runbook::{Primaries, RunbookFact};

const PAUSE: Duration = Duration::from_millis(500);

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

    pub async fn count_at_end(&self) {
        let single = self.single.lock().clone();
        for system in single {
            let Some(nodes) = system.primaries().await.filter(|all| !all.is_empty()) else {
                continue;
            };
            let primaries = Primaries::new(system.name().map(String::from), nodes);
            if primaries.nodes.len() > 1 {
                self.context.emit(EventKind::Note(describe_primaries(&primaries)));
            }
            self.context.emit(EventKind::Runbook(RunbookFact::Primaries(primaries)));
        }
    }
}
