//! Watches the engine's events for the nodes' containers, and reports when a node's process dies. When a node starts
//! again (by its restart policy, by a user, or with the engine), this module starts a new agent and applies the
//! node's condition again.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bollard::models::{EventMessage, EventMessageTypeEnum};
use bollard::query_parameters::EventsOptionsBuilder;
use futures::StreamExt;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::discover;
use super::member::Member;
use super::up::RunningTarget;
use firedrill_check::history::NodeEventKind;
use firedrill_check::inventory::NodeId;
use firedrill_core::runtime;
use firedrill_target::TargetError;
use firedrill_target::managed::{self, NewAgent};

/// The delay before reconnecting to an engine that went away.
const AGAIN: Duration = Duration::from_millis(200);

/// Until the drill ends, handles the engine's events and the loss of agents.
pub(super) fn watch(up: Arc<RunningTarget>, agents: mpsc::UnboundedReceiver<NewAgent>) {
    runtime::spawn(async move {
        let lost = |id: &NodeId| {
            if let Some(member) = up.members.get(id) {
                spawn_visit(&up, member, "lost contact with its agent");
            }
        };
        tokio::select! {
            () = up.ending.cancelled() => {}
            () = listen(up.clone()) => {}
            () = managed::watch_agents(agents, lost) => {}
        }
    });
}

async fn listen(up: Arc<RunningTarget>) {
    let filters = HashMap::from([
        ("type", vec!["container", "network"]),
        ("event", vec!["die", "start", "connect", "disconnect"]),
    ]);
    loop {
        let options = EventsOptionsBuilder::default().filters(&filters).build();
        let mut events = std::pin::pin!(up.with.api.events(Some(options)));
        while let Some(Ok(event)) = events.next().await {
            heard(&up, event).await;
        }
        // The engine or the connection to it went away. Visit every node to find the changes that were missed.
        tracing::warn!("the stream of engine events ended; subscribing again");
        sleep(AGAIN).await;
        for member in up.members.values() {
            spawn_visit(&up, member, "lost contact with the engine");
        }
    }
}

async fn heard(up: &Arc<RunningTarget>, event: EventMessage) {
    let Some(actor) = event.actor else { return };
    let attributes = actor.attributes.unwrap_or_default();
    // An event of a network names the container in its attributes.
    let of_network = event.typ == Some(EventMessageTypeEnum::NETWORK);
    let id = if of_network { attributes.get("container").cloned() } else { actor.id };
    let Some(id) = id else { return };
    let mut member = None;
    for candidate in up.members.values() {
        // Read the ID without the member's lock, which is held while a fault is applied. The ID does not change then.
        if candidate.container() == id {
            member = Some(candidate);
        }
    }
    match (event.action.as_deref(), member) {
        (Some("die"), Some(member)) => {
            let how = match attributes.get("exitCode").map(String::as_str) {
                Some("137") => "signal 9".to_string(),
                Some(code) => format!("exit code {code}"),
                None => "unknown".to_string(),
            };
            report_end(up, member, how);
        }
        (Some("start"), Some(member)) => {
            member.meant.store(false, Ordering::Release);
            member.told_dead.store(false, Ordering::Release);
            member.notice(&up.with, NodeEventKind::Started);
            spawn_visit(up, member, "it was started");
        }
        (Some("connect" | "disconnect"), Some(member)) => spawn_move(up, member),
        // This may be a node in a new container.
        (Some("start"), None) if !attributes.contains_key(firedrill_agent::control::RUN_LABEL) => {
            rediscover(up).await;
        }
        _ => {}
    }
}

/// Reports the end of a node's process, unless it has been reported.
fn report_end(up: &RunningTarget, member: &Member, how: String) {
    let kind = match member.meant.load(Ordering::Acquire) {
        true => NodeEventKind::Ended(how),
        false => NodeEventKind::Died(how),
    };
    if !member.told_dead.swap(true, Ordering::AcqRel) {
        member.notice(&up.with, kind);
    }
}

async fn rediscover(up: &Arc<RunningTarget>) {
    let Ok(found) =
        discover::find(&up.with.api, &up.with.options.which, &up.with.options.zones).await
    else {
        return;
    };
    for found in found {
        let Some(member) = up.members.get(&found.node) else { continue };
        if member.container() != found.state.container {
            // The old container's `die` event may still be unread, and will then match no node.
            report_end(up, member, "its container was replaced".into());
            let is_running = found.state.running;
            member.rename(found.state).await;
            if !is_running {
                continue; // its start event follows
            }
            member.meant.store(false, Ordering::Release);
            member.told_dead.store(false, Ordering::Release);
            member.notice(&up.with, NodeEventKind::Started);
            spawn_visit(up, member, "it has a new container");
        }
    }
}

fn spawn_visit(up: &Arc<RunningTarget>, member: &Member, why: &'static str) {
    let (up, id) = (up.clone(), member.id.clone());
    runtime::spawn(async move {
        let Some(member) = up.members.get(&id) else { return };
        if let Err(e) = visit(&up, member, why).await {
            tracing::warn!("{e}");
            let (mut known, why) = (member.state.lock().await, e.to_string());
            let process = known.now.pid;
            if member.has_ended(&up.with, &mut known, process).await {
                // The node has ended again. It is visited when it starts.
                return;
            }
            managed::note(&mut known.lapses, why);
        }
    });
}

fn spawn_move(up: &Arc<RunningTarget>, member: &Member) {
    let (up, id) = (up.clone(), member.id.clone());
    runtime::spawn(async move {
        let Some(member) = up.members.get(&id) else { return };
        if let Err(e) = follow(&up, member).await {
            tracing::warn!("{e}");
            member.state.lock().await.lapses.push(e.to_string());
        }
    });
}

/// Applies a running node's faults at its new addresses after it has joined or left a network. Skips a node whose
/// process has changed, because its start event triggers a visit.
async fn follow(up: &Arc<RunningTarget>, member: &Member) -> Result<(), TargetError> {
    let mut known = member.state.lock().await;
    if up.ending.is_cancelled() || !known.now.running {
        return Ok(());
    }
    let process = known.now.pid;
    member.look(&up.with, &mut known).await?;
    if known.now.pid != process || !known.now.running {
        return Ok(());
    }
    let Some(new) = up.moved(member, &known) else { return Ok(()) };
    let held = known.node_network.describe_faults();
    known.node_network.mark_stale();
    up.wire(member, &mut known).await?;
    drop(known);
    up.rewire(&member.id).await?;
    // Addresses that the node has lost carry no traffic, so only new addresses cause a lapse.
    if !new.is_empty() {
        let whole = |what| {
            format!(
                "its networks changed: {what} were unaffected until the faults were applied again"
            )
        };
        member.state.lock().await.lapses.extend(held.into_iter().map(whole));
    }
    Ok(())
}

/// Checks a node's state, and applies its condition again if the node or an agent was restarted. A visit is not
/// cancelled when the drill ends: the engine may be creating an agent, which would be left behind. The end of the
/// drill waits for the node's lock instead.
async fn visit(up: &Arc<RunningTarget>, member: &Member, why: &str) -> Result<(), TargetError> {
    let with = &up.with;
    let mut known = member.state.lock().await;
    if up.ending.is_cancelled() {
        return Ok(());
    }
    let process = known.now.pid;
    member.look(with, &mut known).await?;
    let stands = known.node_network.alive().is_some();
    if !known.now.running {
        if known.life.has_process() && !member.told_dead.swap(true, Ordering::AcqRel) {
            member.notice(with, NodeEventKind::Died(format!("detected after {why}")));
        }
        return Ok(());
    }
    member.told_dead.store(false, Ordering::Release);
    let same_process = known.now.pid == process;
    let lost = known.within.is_lost();
    if same_process && stands && !lost {
        return Ok(());
    }
    let mut moved = false;
    if !same_process || !stands {
        let held = known.node_network.describe_faults();
        known.node_network.remove_agent();
        moved = up.moved(member, &known).is_some();
        up.wire(member, &mut known).await?;
        // If the node restarted, this is not a lapse: the restart is the node's own, and its peers kept their faults.
        // If only the agent was lost, firedrill is responsible.
        if same_process {
            known.lapses.extend(managed::gap(why, held));
        }
    }
    // Restore the network faults first, because that takes less time.
    let suffered = member.suffer(with, &mut known).await;
    member.be_there(with, &mut known).await;
    drop(known);
    if moved {
        up.rewire(&member.id).await?;
    }
    suffered?;
    let mut known = member.state.lock().await;
    let linked = known.node_network.links.is_healthy();
    tokio::select! {
        () = up.ending.cancelled() => Ok(()),
        ready = member.await_ready(with, &mut known, linked, false) => ready,
    }
}
