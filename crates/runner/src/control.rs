//! The commands that a drill takes, and their channel.
//!
//! Invariant: a command to stop takes effect when it is sent. It does not wait in a queue, because the drill may be
//! blocked, for example by a teardown command, and because it must also skip all later drills on the same channel.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::error::Rejection;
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

/// A fault that is not in the plan. Like a planned one, it waits for the steady state, and is proven and judged.
#[derive(Debug)]
pub struct Injection {
    /// The fault.
    pub fault: Spec,
    /// Its duration, from the confirmed injection to the heal.
    pub length: Duration,
    /// Receives the fault's ID in the events when it is admitted, or the reason why it is not. Dropping the receiver
    /// before that withdraws the request.
    pub reply: oneshot::Sender<Result<u32, Rejection>>,
}

/// Creates the channel for the commands of one or several consecutive drills.
pub fn channel() -> (Controller, Commands) {
    let (stop, (sender, injections)) = (Stop::default(), mpsc::unbounded_channel());
    (Controller { stop: stop.clone(), injections: sender }, Commands { stop, injections })
}

/// The sending end of the channel. Dropping it does not stop the drill.
#[derive(Debug, Clone)]
pub struct Controller {
    stop: Stop,
    injections: mpsc::UnboundedSender<Injection>,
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
        let (reply, decision) = oneshot::channel();
        self.send(Command::Inject(Box::new(Injection { fault, length, reply })));
        decision.await.unwrap_or(Err(Rejection::PlanEnded))
    }

    /// Whether a command or the target has stopped the drill.
    pub fn is_stopped(&self) -> bool {
        self.stop.soft.is_cancelled()
    }
}

/// The receiving end of the channel.
#[derive(Debug)]
pub struct Commands {
    pub(crate) stop: Stop,
    pub(crate) injections: mpsc::UnboundedReceiver<Injection>,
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
    }
}

/// The commands to stop that were sent so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stop {
    pub soft: CancellationToken,
    /// Implies `soft`.
    pub hard: CancellationToken,
}
