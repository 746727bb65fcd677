//! Waits after the load until the members of each system have caught up, for the checks and for the steady state.
//!
//! No workload runs during this time, so that the duration does not affect other measurements.

use std::time::Duration;

use futures::future::try_join_all;

use super::context::Context;
use super::groups::{System, Systems};
use super::members::{LatestPoll, Watch};
use super::nodes::NodeStates;
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_record::history::run::Stage;
use firedrill_record::history::{Call, Time, WorkloadFacts};

pub(super) struct CatchUp<'a> {
    context: &'a Context,
    /// The polls of each system, and how long its members may take to recover.
    watches: Vec<(Watch, Duration)>,
}

impl<'a> CatchUp<'a> {
    /// Starts to poll the members of the systems that need it. `redundancy`: the limit for the workload's system.
    /// `steady_wait`: the limit for systems without one, if the members are a part of the steady state.
    pub fn start(
        context: &'a Context,
        systems: &Systems,
        workload: &WorkloadFacts,
        redundancy: Option<Duration>,
        steady_wait: Option<Duration>,
    ) -> CatchUp<'a> {
        let watches = systems.with_clients().filter_map(|system| {
            let within = system.group.as_ref().map_or(redundancy, |group| group.redundancy);
            within.or(steady_wait).map(|within| (watch(context, system, workload), within))
        });
        CatchUp { context, watches: watches.collect() }
    }

    pub fn latest(&self) -> Vec<LatestPoll> {
        self.watches.iter().map(|(watch, _)| watch.latest()).collect()
    }

    /// Waits until all members have recovered after `healed`, at most as long as the checks permit. With `None`, only
    /// ends the polls. `final_calls`: the calls that will read all data of the workload.
    pub async fn wait(
        self,
        healed: Option<Time>,
        final_calls: &[Call],
        nodes: &NodeStates,
    ) -> Result<(), Abort> {
        let CatchUp { context, watches } = self;
        if !watches.is_empty() && healed.is_some() {
            context.emit(EventKind::Stage(Stage::CatchUp));
        }
        let reads: Vec<_> = final_calls.iter().filter(|call| call.is_read()).cloned().collect();
        watches.iter().for_each(|(watch, _)| watch.end_load(&reads));
        let waits = watches.into_iter().map(|(mut watch, within)| async move {
            let Some(healed) = healed else {
                tokio::select! {
                    biased;
                    () = context.stop.hard.cancelled() => {}
                    _ = watch.end() => {}
                }
                return Ok(());
            };
            let limit = healed + within;
            if !watch.has_recovered(healed) && context.now() < limit {
                context.emit(EventKind::WaitingForMembers { limit: limit.since(context.now()) });
            }
            context.unless_stopped(watch.wait_for_recovery(healed, limit)).await?;
            let is_lost = !watch.has_recovered(healed);
            let absent = watch.end().await;
            if is_lost {
                // They would not answer the final reads either.
                nodes.dead.lock().extend(absent);
            }
            Ok(())
        });
        try_join_all(waits).await.map(drop)
    }
}

fn watch(context: &Context, system: &System, workload: &WorkloadFacts) -> Watch {
    // If some nodes have ports, the ones without are not members.
    let (_, mut nodes) = system.book.read();
    if nodes.values().any(|endpoints| !endpoints.is_empty()) {
        nodes.retain(|_, endpoints| !endpoints.is_empty());
    }
    let roster = system.roster.clone();
    let driver = system.driver.clone();
    let reads = match (&system.group, workload.model.as_str()) {
        (Some(_), _) => {
            system.marker_key().map(|key| Call::Elements { key }).into_iter().collect::<Vec<_>>()
        }
        (None, "set") => (0..workload.keys).map(|key| Call::Elements { key }).collect(),
        (None, "log") => (0..workload.keys).map(|key| Call::ReadLog { key, from: 0 }).collect(),
        (None, "register") => (0..workload.keys).map(|key| Call::Read { key }).collect(),
        (None, "counter") => (0..workload.keys).map(|key| Call::Total { key }).collect(),
        (None, "bank") => vec![Call::Balances],
        _ => vec![],
    };
    let nodes = nodes.into_keys().collect();
    let group = system.name().map(String::from);
    Watch::start(nodes, roster, driver, context.bus.clone(), group, reads)
}
