//! The commands that a drill takes, and their channel.
//!
//! Invariant: a command to stop takes effect when it is sent. It does not wait in a queue, because the drill may be
//! blocked, for example by a teardown command, and because it must also skip all later drills on the same channel.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::error::{Abort, Rejection};
use firedrill_record::history::action::ActionKind;
use firedrill_scenario::fault::Spec;

/// A request to the drill.
#[derive(Debug)]
pub enum Command {
    /// Inject no more faults, heal, and report. The first Ctrl-C.
    Stop,
    /// Like `Stop`, but without waiting for anything. The watchdog heals the rest. The second Ctrl-C.
    StopNow,
    /// Inject a fault that is not in the plan. Before the load has started, the request waits for it.
    Inject(Box<Injection>),
}

/// Whether people steer a drill.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Steering {
    /// No one does.
    #[default]
    None,
    /// They may, so the drill emits its status.
    Plan,
    /// In addition, the drill continues until [`ActionKind::Finish`].
    OpenEnded,
}

/// Who asks for a fault, and under which name.
#[derive(Debug, Clone)]
pub struct Demand {
    /// The fault's name.
    pub name: String,
    /// The person or program.
    pub by: String,
    /// The hypothesis.
    pub expect: Option<String>,
    /// Whether people may end it, by starting its nodes.
    pub allows_repair: bool,
}

/// An action that waits for the drill's decision.
#[derive(Debug)]
pub(crate) struct Request {
    pub kind: ActionKind,
    pub by: String,
    pub reply: oneshot::Sender<Result<(), Rejection>>,
}

/// A fault that is not in the plan. Like a planned one, it waits for the steady state, and is proven and judged.
#[derive(Debug)]
pub struct Injection {
    /// The fault.
    pub fault: Spec,
    /// Its duration, from the confirmed injection to the heal.
    pub length: Duration,
    /// With a demand, planned faults wait for this one if the blast radius requires it. Without, they cause its
    /// rejection.
    pub demand: Option<Demand>,
    /// Receives the fault's ID in the events when it is admitted, or the reason why it is not. Dropping the receiver
    /// before that withdraws the request.
    pub reply: oneshot::Sender<Result<u32, Rejection>>,
}

/// Creates the channel for the commands of one or several consecutive drills.
pub fn channel() -> (Controller, Commands) {
    let stop = Stop::default();
    let (sender, injections) = mpsc::unbounded_channel();
    let (request_sender, requests) = mpsc::unbounded_channel();
    let controller =
        Controller { stop: stop.clone(), injections: sender, requests: request_sender };
    (
        controller,
        Commands { stop, injections, requests, steering: Steering::None, has_program: false },
    )
}

/// The sending end of the channel. Dropping it does not stop the drill.
#[derive(Debug, Clone)]
pub struct Controller {
    pub(crate) stop: Stop,
    injections: mpsc::UnboundedSender<Injection>,
    requests: mpsc::UnboundedSender<Request>,
}

impl Controller {
    /// Sends a command. Never waits.
    pub fn send(&self, command: Command) {
        match command {
            Command::Stop => self.stop.soft.cancel(),
            Command::StopNow => {
                self.stop.soft.cancel();
                self.stop.hard.cancel();
            }
            // Without a receiver, the reply is dropped, which the caller sees.
            Command::Inject(injection) => drop(self.injections.send(*injection)),
        }
    }

    /// Sends [`Command::Inject`], and waits for the decision.
    pub async fn inject(&self, fault: Spec, length: Duration) -> Result<u32, Rejection> {
        self.demand(fault, length, None).await
    }

    /// Like [`Controller::inject`], and records who asked.
    pub async fn demand(
        &self,
        fault: Spec,
        length: Duration,
        demand: Option<Demand>,
    ) -> Result<u32, Rejection> {
        let (reply, decision) = oneshot::channel();
        self.send(Command::Inject(Box::new(Injection { fault, length, demand, reply })));
        decision.await.unwrap_or(Err(Rejection::PlanEnded))
    }

    /// Requests an action, and waits until it is recorded. Before the load has started, the request waits for it.
    pub async fn act(&self, kind: ActionKind, by: &str) -> Result<(), Rejection> {
        if kind == ActionKind::Stop {
            self.stop.request(format!("stopped by {by}"), Some(by.into()));
            return Ok(());
        }
        let (reply, decision) = oneshot::channel();
        let _ = self.requests.send(Request { kind, by: by.into(), reply });
        decision.await.unwrap_or(Err(Rejection::PlanEnded))
    }

    /// Why the drill was stopped, unless a signal did that.
    pub fn stop_reason(&self) -> Option<&str> {
        self.stop.cause.get().map(|(reason, _)| reason.as_str())
    }

    /// Whether a command or the target has stopped the drill.
    pub fn is_stopped(&self) -> bool {
        self.stop.soft.is_cancelled()
    }

    /// Waits until [`Controller::is_stopped`] holds.
    pub async fn stopped(&self) {
        self.stop.soft.cancelled().await;
    }

    /// Waits for [`Command::StopNow`].
    pub async fn stopped_now(&self) {
        self.stop.hard.cancelled().await;
    }
}

/// The receiving end of the channel.
#[derive(Debug)]
pub struct Commands {
    pub(crate) stop: Stop,
    pub(crate) injections: mpsc::UnboundedReceiver<Injection>,
    pub(crate) requests: mpsc::UnboundedReceiver<Request>,
    /// Whether people steer the drills.
    pub steering: Steering,
    /// Whether the caller runs a program that needs [`crate::EventKind::Addresses`].
    pub has_program: bool,
}

impl Commands {
    /// Waits for [`Command::Stop`] or [`Command::StopNow`].
    pub async fn stopped(&self) {
        self.stop.soft.cancelled().await;
    }

    /// Waits for [`Command::StopNow`].
    pub async fn stopped_now(&self) {
        self.stop.hard.cancelled().await;
    }

    /// Rejects the waiting injections, so that they do not reach a later drill.
    pub(crate) fn reject_waiting(&mut self) {
        while let Ok(injection) = self.injections.try_recv() {
            let _ = injection.reply.send(Err(Rejection::PlanEnded));
        }
        while self.requests.try_recv().is_ok() {}
    }
}

/// The commands to stop that were sent so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stop {
    pub soft: CancellationToken,
    /// Implies `soft`.
    pub hard: CancellationToken,
    /// The reason, and the person who stopped the drill.
    pub cause: Arc<OnceLock<(String, Option<String>)>>,
}

impl Stop {
    /// Stops the drill as [`Command::Stop`] does, with a reason for the report.
    pub fn request(&self, reason: String, by: Option<String>) {
        if !self.soft.is_cancelled() {
            let _ = self.cause.set((reason, by));
        }
        self.soft.cancel();
    }

    /// Describes why a drill ends early.
    pub fn describe(&self, abort: &Abort) -> String {
        match (abort, self.cause.get()) {
            (Abort::Interrupted, Some((reason, _))) => reason.clone(),
            _ => abort.to_string(),
        }
    }
}
