//! Runs the workload's clients, in this process or in load generators.

use std::sync::Arc;

use futures::future::OptionFuture;
use futures::future::join_all;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::groups::System;
use super::live_checker::LiveChecker;
use super::monitor::Monitor;
use super::pace;
use super::reach::ReachTest;
use super::subscribers::{Audience, Messaging};
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_core::runtime;
use firedrill_record::history::Time;
use firedrill_workload::remote::{Generators, RemoteLoad};
use firedrill_workload::{Sink, engine};

/// The workload has no end time of its own. It ends with the plan.
const NEVER: Time = Time(u64::MAX);

/// The load of a drill.
#[derive(Debug, Default)]
pub struct Options {
    /// The clients' workload. `None`: the users are the load, and only probes observe the system.
    pub workload: Option<engine::Options>,
    /// The processes that run its clients. `None`: this one does.
    pub generators: Option<Arc<Generators>>,
    /// How its rate changes. `None`: it is constant, and clients do not retry.
    pub pace: Option<pace::Options>,
    /// The host names that its clients resolve for each connection.
    pub names: Vec<String>,
    /// The subscribers, for the model `messages`.
    pub messaging: Option<Messaging>,
    /// A checker that aborts the drill when it finds a violation.
    pub live_checker: Option<Box<dyn LiveChecker>>,
}

/// Where the operations start.
#[derive(Clone)]
pub(super) enum Source {
    /// In this process, with this reserve of workers.
    Local(Arc<engine::Reserve>),
    Remote(Arc<RemoteLoad>),
}

impl Source {
    pub fn remote(&self) -> Option<Arc<RemoteLoad>> {
        match self {
            Source::Local(_) => None,
            Source::Remote(remote) => Some(remote.clone()),
        }
    }

    /// Runs an injection, and keeps spare workers ready meanwhile.
    pub async fn during<T>(&self, injection: impl Future<Output = T>) -> T {
        match self {
            Source::Local(reserve) => reserve.during(injection).await,
            Source::Remote(remote) => remote.during(injection).await,
        }
    }
}

/// Clients that are ready to start.
pub(super) struct Load<'a> {
    context: &'a Context,
    options: &'a Options,
    pub source: Source,
    /// The load generators. In the model `messages`, they run only the subscribers.
    generators: Option<Arc<RemoteLoad>>,
    /// The workers of this process by region, until they start.
    workers: Vec<engine::Workers>,
    task: Option<JoinHandle<engine::Summary>>,
}

impl<'a> Load<'a> {
    /// Connects the generators and the subscribers, fills the queues, and creates the clients.
    pub async fn prepare(
        context: &'a Context,
        options: &'a Options,
        System { driver, book, .. }: &System,
        (audience, monitor, reach): (&Audience<'_>, &Arc<Monitor>, &ReachTest<'_>),
    ) -> Result<Load<'a>, Abort> {
        let generators = options.generators.clone().map(|all| {
            RemoteLoad::start(all, driver.clone(), book.clone(), &context.run, context.clock)
        });
        let generators = context.unless_stopped(OptionFuture::from(generators)).await?;
        let generators = generators.transpose().map_err(Abort::failed)?;
        let driver = audience.subscribe(driver, generators.clone(), monitor.clone(), reach).await?;
        if let Some(workload) = &options.workload {
            let fill = engine::fill_queues(workload, driver.clone(), &**monitor, context.clock);
            context.unless_stopped(fill).await?;
        }
        let mut source = Source::Local(Arc::default());
        let mut workers = vec![];
        match (generators.clone(), &options.workload) {
            // Publishers stay in the runner.
            (Some(remote), Some(workload)) if options.messaging.is_none() => {
                context.unless_stopped(remote.prepare(workload)).await?.map_err(Abort::failed)?;
                source = Source::Remote(remote);
            }
            (_, Some(workload)) => {
                let start =
                    engine::Workers::start_regions(workload, driver, book.regions().len() as u32);
                workers = context.unless_stopped(start).await?;
            }
            (_, None) => {}
        }
        Ok(Load { context, options, source, generators, workers, task: None })
    }

    /// Sends operations from the time `from` until `end`.
    pub fn start(
        &mut self,
        from: Time,
        pace: Option<Arc<engine::Pace>>,
        sink: Arc<dyn Sink>,
        end: CancellationToken,
    ) {
        let Some(options) = self.options.workload.clone() else { return };
        let options = engine::Options { from, until: NEVER, ..options };
        self.task = match self.source.clone() {
            Source::Remote(remote) => Some(runtime::spawn(remote.run(options, pace, sink, end))),
            Source::Local(reserve) => {
                let regions = join_all(self.workers.drain(..).map(|workers| {
                    let workers = workers.with_pace(pace.clone()).with_reserve(reserve.clone());
                    engine::run_with(
                        workers,
                        options.clone(),
                        sink.clone(),
                        self.context.clock,
                        end.clone(),
                    )
                }));
                Some(runtime::spawn(async { engine::Summary::sum(regions.await) }))
            }
        };
    }

    /// Waits for the operations that are in flight after the end. `None`: there is no workload.
    pub async fn finish(self) -> Result<Option<engine::Summary>, Abort> {
        let Load { context, options, generators, task, .. } = self;
        let ended = tokio::select! {
            biased;
            () = context.stop.hard.cancelled() => Err(Abort::Interrupted),
            ended = OptionFuture::from(task) => ended.transpose().map_err(Abort::Workload),
        };
        generators.iter().for_each(|remote| context.emit(EventKind::Note(remote.note())));
        let resends = options.pace.as_ref().is_some_and(|pace| pace.retries.resend);
        if let (Ok(Some(summary)), true) = (&ended, resends) {
            let count = summary.resent;
            context
                .emit(EventKind::Note(format!("writes that were sent again as copies: {count}")));
        }
        // A generator may have been lost while the last operations were in flight.
        let is_complete = options.generators.iter().try_for_each(|all| all.check());
        is_complete.map_err(Abort::failed).and(ended)
    }
}
