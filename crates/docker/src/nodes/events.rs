//! Watches the engine's events for the nodes' containers, and reports when a node's process dies. When a node starts
//! again (by its restart policy, by a user, or with the engine), this module starts a new agent and applies the
//! node's condition again.
//!
//! The node's peers then get its new address. Cuts are at both ends of a link, so there is no gap between a restart and
//! the new agent.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bollard::models::{EventMessage, EventMessageTypeEnum};
use bollard::query_parameters::EventsOptionsBuilder;
use futures::StreamExt;
use tokio::time::sleep;

use crate::discovery::discover;
use crate::nodes::member::Member;
use crate::nodes::running::RunningTarget;
use crate::nodes::taken_addresses;
use firedrill_core::runtime;
use firedrill_platform::Exit;
use firedrill_platform::TargetError;
use firedrill_platform::agents::Losses;
use firedrill_record::history::NodeEventKind;
use firedrill_record::inventory::NodeId;

/// The delay before reconnecting to an engine that went away.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// Until the drill ends, handles the engine's events and the loss of agents.
pub(crate) fn watch(target: Arc<RunningTarget>, agents: Losses) {
    runtime::spawn(async move {
        let lost = |id: &NodeId| {
            if let Some(member) = target.members.get(id) {
                spawn_reconcile(&target, member, "lost contact with its agent");
            }
        };
        tokio::select! {
            () = target.context.agents.shutdown.cancelled() => {}
            () = listen(target.clone()) => {}
            () = agents.watch(lost) => {}
        }
    });
}

async fn listen(target: Arc<RunningTarget>) {
    let filters = HashMap::from([
        ("type", vec!["container", "network"]),
        ("event", vec!["die", "oom", "start", "pause", "unpause", "connect", "disconnect"]),
    ]);
    loop {
        let options = EventsOptionsBuilder::default().filters(&filters).build();
        let mut events = std::pin::pin!(target.context.api.events(Some(options)));
        while let Some(Ok(event)) = events.next().await {
            handle_event(&target, event).await;
        }
        // The engine or the connection to it went away. Reconcile every node to find the changes that were missed.
        tracing::warn!("the stream of engine events ended; subscribing again");
        sleep(RECONNECT_DELAY).await;
        while target.context.api.ping().await.is_err() {
            sleep(RECONNECT_DELAY).await;
        }
        for member in target.members.values() {
            spawn_reconcile(&target, member, "lost contact with the engine");
        }
    }
}

async fn handle_event(target: &Arc<RunningTarget>, event: EventMessage) {
    let Some(actor) = event.actor else { return };
    let attributes = actor.attributes.unwrap_or_default();
    // An event of a network names the container in its attributes.
    let is_network_event = event.typ == Some(EventMessageTypeEnum::NETWORK);
    let id = if is_network_event { attributes.get("container").cloned() } else { actor.id };
    let Some(id) = id else { return };
    let mut member = None;
    for candidate in target.members.values() {
        // Read the ID without the member's lock, which is held while a fault is applied. The ID does not change then.
        if candidate.container() == id {
            member = Some(candidate);
        }
    }
    match (event.action.as_deref(), member) {
        (Some("die"), Some(member)) => {
            member.is_paused.store(false, Ordering::Release);
            let code = attributes.get("exitCode").and_then(|code| code.parse().ok());
            let (cause, exit) = match code {
                Some(137) => ("signal 9".to_string(), Some(Exit::Signal(9))),
                Some(code) => (format!("exit code {code}"), Some(Exit::Code(code))),
                None => ("unknown".to_string(), None),
            };
            // From SIGILL to SIGFPE, and SIGSEGV. An autoscaler may remove such a container, too.
            let is_crash = matches!(code, Some(132..=136 | 139));
            if !is_crash
                && !member.expects_exit.load(Ordering::Acquire)
                && target.is_scaled_down(member).await
            {
                member.expects_exit.store(true, Ordering::Release);
                return report_exit(target, member, "scaled down".into(), None);
            }
            report_exit(target, member, cause, exit);
        }
        (Some("oom"), Some(member)) => member.has_oom_kill.store(true, Ordering::Release),
        (Some("pause"), Some(member)) => member.is_paused.store(true, Ordering::Release),
        (Some("unpause"), Some(member)) => member.is_paused.store(false, Ordering::Release),
        (Some("start"), Some(member)) => {
            member.expects_exit.store(false, Ordering::Release);
            member.exit_reported.store(false, Ordering::Release);
            member.notice(&target.context, NodeEventKind::Started);
            spawn_reconcile(target, member, "it was started");
        }
        (Some("connect" | "disconnect"), Some(member)) => spawn_follow_networks(target, member),
        // This may be a node in a new container.
        (Some("start"), None) if !attributes.contains_key(firedrill_agent::control::RUN_LABEL) => {
            rediscover(target).await;
            taken_addresses::watch(target, &id).await;
        }
        // For a container that starts, this event precedes its process.
        (Some("connect"), None) => taken_addresses::watch(target, &id).await,
        _ => {}
    }
}

/// Reports the end of a node's process, unless it has been reported.
pub(crate) fn report_exit(
    target: &RunningTarget,
    member: &Member,
    cause: String,
    exit: Option<Exit>,
) {
    let kind = if member.expects_exit.load(Ordering::Acquire) {
        NodeEventKind::Ended(cause)
    } else {
        NodeEventKind::Died(cause)
    };
    if !member.exit_reported.swap(true, Ordering::AcqRel) {
        member.notice_exit(&target.context, kind, exit);
    }
}

async fn rediscover(target: &Arc<RunningTarget>) {
    let Ok(found) = discover::find(
        &target.context.api,
        &target.context.options.selector,
        &target.context.options.zones,
    )
    .await
    else {
        return;
    };
    for found in found {
        let Some(member) = target.members.get(&found.node) else { continue };
        let is_known = member.own_containers.lock().contains(&found.state.container);
        if member.container() != found.state.container && !is_known {
            // The old container's `die` event may still be unread, and will then match no node.
            report_exit(target, member, "its container was replaced".into(), None);
            let is_running = found.state.running;
            member.move_to(&mut *member.state.lock().await, found.state);
            if !is_running {
                continue; // its start event follows
            }
            member.expects_exit.store(false, Ordering::Release);
            member.exit_reported.store(false, Ordering::Release);
            member.notice(&target.context, NodeEventKind::Started);
            spawn_reconcile(target, member, "it has a new container");
        }
    }
}

fn spawn_reconcile(target: &Arc<RunningTarget>, member: &Member, reason: &'static str) {
    let target = target.clone();
    let id = member.id.clone();
    runtime::spawn(async move {
        let Some(member) = target.members.get(&id) else { return };
        if let Err(e) = reconcile(&target, member, reason).await {
            tracing::warn!("{e}");
            let mut state = member.state.lock().await;
            let reason = e.to_string();
            let pid = state.observed.pid;
            if member.has_ended(&target.context, &mut state, pid).await {
                // The node has ended again. It is reconciled when it starts.
                return;
            }
            state.agents.note(reason);
        }
    });
}

fn spawn_follow_networks(target: &Arc<RunningTarget>, member: &Member) {
    let target = target.clone();
    let id = member.id.clone();
    runtime::spawn(async move {
        let Some(member) = target.members.get(&id) else { return };
        if let Err(e) = follow_networks(&target, member).await {
            tracing::warn!("{e}");
            member.state.lock().await.agents.lapses.push(e.to_string());
        }
    });
}

/// Applies a running node's faults at its new addresses after it has joined or left a network. Skips a node whose
/// process has changed, because it is reconciled after its start event.
async fn follow_networks(target: &Arc<RunningTarget>, member: &Member) -> Result<(), TargetError> {
    let mut state = member.state.lock().await;
    if target.context.agents.shutdown.is_cancelled() || !state.observed.running {
        return Ok(());
    }
    let pid = state.observed.pid;
    member.refresh(&target.context, &mut state).await?;
    if state.observed.pid != pid || !state.observed.running {
        return Ok(());
    }
    let Some(new) = target.record_addresses(member, &state) else { return Ok(()) };
    let faults = state.agents.network.describe_faults();
    state.agents.network.mark_stale();
    target.apply_network_faults(member, &mut state).await?;
    drop(state);
    target.update_peers(&member.id).await?;
    // Addresses that the node has lost carry no traffic, so only new addresses cause a lapse.
    if !new.is_empty() {
        let describe_lapse = |fault| {
            format!(
                "its networks changed: {fault} were unaffected until the faults were applied again"
            )
        };
        member.state.lock().await.agents.lapses.extend(faults.into_iter().map(describe_lapse));
    }
    Ok(())
}

/// Checks a node's state, and applies its condition again if the node or an agent was restarted. This is not
/// cancelled when the drill ends: the engine may be creating an agent, which would be left behind. The end of the
/// drill waits for the node's lock instead.
async fn reconcile(
    target: &Arc<RunningTarget>,
    member: &Member,
    reason: &str,
) -> Result<(), TargetError> {
    let context = &target.context;
    let mut state = member.state.lock().await;
    if target.context.agents.shutdown.is_cancelled() {
        return Ok(());
    }
    let pid = state.observed.pid;
    member.refresh(context, &mut state).await?;
    let has_agent = state.agents.network.alive().is_some();
    if !state.observed.running {
        if state.life.has_process() && !member.exit_reported.swap(true, Ordering::AcqRel) {
            member.notice(context, NodeEventKind::Died(format!("detected after {reason}")));
        }
        return Ok(());
    }
    member.exit_reported.store(false, Ordering::Release);
    let same_process = state.observed.pid == pid;
    let lost = state.resource_agents.is_lost();
    // A heal or a proof may have seen the new process first, and these do not record its addresses.
    let moved = target.record_addresses(member, &state).is_some();
    if same_process && has_agent && !lost && !moved {
        return Ok(());
    }
    if !same_process || !has_agent {
        let faults = state.agents.network.describe_faults();
        state.agents.network.remove_agent();
        target.apply_network_faults(member, &mut state).await?;
        // If the node restarted, this is not a lapse: the restart is the node's own, and its peers kept their faults.
        // If only the agent was lost, firedrill is responsible.
        if same_process {
            state.agents.note_gap(reason, faults);
        }
    }
    // Restore the network faults first, because that takes less time.
    let applied = member.apply_resource_faults(context, &mut state).await;
    member.start_planned_agents(context, &mut state).await;
    drop(state);
    if moved {
        target.update_peers(&member.id).await?;
    }
    applied?;
    let mut state = member.state.lock().await;
    if state.replacement.is_on_trial {
        return Ok(()); // the replacement waits for it, and a second wait would delay the rollback
    }
    let can_start = state.can_start();
    tokio::select! {
        () = target.context.agents.shutdown.cancelled() => Ok(()),
        ready = member.await_ready(context, &mut state, can_start, false) => ready,
    }
}
