//! Measures whether a node's condition is in effect. Its process is checked with the cluster and the ready port, its
//! network with its own agent and those of its peers.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::drill::running_target::RunningTarget;
use crate::faults::lifecycle::POLL_INTERVAL;
use crate::faults::termination::SIGTERM_FIRST;
use crate::nodes::context::Context;
use crate::nodes::held_pod::{HeldPod, Phase};
use crate::nodes::member::{Member, NodeState, SETTLE_TIMEOUT};
use crate::objects::pod::PodState;
use firedrill_agent::control::Agent;
use firedrill_agent::control::check_oom_kill;
use firedrill_agent::control::judge::{Measurement, confirmed, ms, refuted};
use firedrill_agent::network::connect::connect;
use firedrill_agent::network::protocol::{Connect, Done as NetworkDone, Order as NetworkOrder};
use firedrill_agent::node_process::protocol::{Done, Order};
use firedrill_core::condition::Life;
use firedrill_platform::{Exit, Proof};
use firedrill_text::quantity::Span;

/// How long a running node may take to accept connections before its heal counts as unproven.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a deleted pod's port must not respond before its process counts as ended.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a proof waits for a crashed container to run again. The heal waits for the proof, so a wait for the
/// kubelet's back-off would shorten the times that count from the heal.
const RESTART_TIMEOUT: Duration = Duration::from_secs(3);
/// The signal with which the kernel ends a process for lack of memory.
const SIGKILL: i32 = 9;
/// A port at which no host listens (RFC 863).
const DISCARD_PORT: u16 = 9;

/// Measures a node's condition.
pub(crate) async fn prove(target: &RunningTarget, member: &Member) -> Proof {
    let context = &*target.context;
    let services = target.network.services();
    let crashed = {
        let state = member.state.lock().await;
        (state.life == Life::Crashed && state.outlived.is_none())
            .then(|| state.affected_pod.clone())
    };
    if let Some(crashed_pod) = crashed {
        member.await_crash(&crashed_pod).await;
    }
    // Copy the state, so that the next change does not wait for the measurement.
    let state = {
        let mut state = member.state.lock().await;
        member.refresh(&mut state);
        state.clone()
    };
    let mut findings = prove_life(context, member, &state).await;
    let is_container_fault = state.life == Life::Paused || !state.agents.requested.is_healthy();
    if is_container_fault && !state.current.sidecars.is_empty() {
        let name = &state.current.container.name;
        findings.insert(0, confirmed(format!("the fault is in container {name}")));
    }
    findings.extend(target.cluster_faults.prove_cluster_faults(member, &state).await);
    findings.extend(member.prove_process_faults(&state).await);
    let location = state.location();
    let ((network, proven), services) = tokio::join!(
        state.agents.network.prove(context, &member.id, &location),
        services.prove_service_traffic(&member.id, &state),
    );
    findings.extend(network.into_iter().chain(services));
    let (added_pod_findings, added_pod_lapses) = target.added.prove_added_pods(member).await;
    findings.extend(added_pod_findings);
    let mut latest = member.state.lock().await;
    let mut proof = latest.agents.conclude(findings, proven);
    if proof.unproven.is_none() && state.current.container.running {
        latest.process.faults.settle(&state.process.faults);
    }
    latest.released.clear();
    proof.lapses.extend(added_pod_lapses);
    proof
}

async fn prove_life(context: &Context, member: &Member, state: &NodeState) -> Vec<Measurement> {
    let PodState { pod, container, machine, .. } = &state.current;
    if state.is_fenced && !state.current.uid.is_empty() && !state.current.terminating {
        return vec![refuted(format!(
            "it has the pod {pod} despite its fence; suspend the operator or GitOps tool that \
             scales its controller"
        ))];
    }
    match state.life {
        Life::Running if state.may_be_absent() || member.is_replaced.load(Ordering::Acquire) => {
            let has_pod = !state.current.uid.is_empty() && container.running;
            let description = if state.is_unreachable {
                format!("pod {pod} is on the lost Kubernetes node")
            } else if has_pod {
                format!("pod {pod} runs")
            } else {
                "it has no pod".into()
            };
            vec![confirmed(format!("{description}; a fault allows the cluster to remove it"))]
        }
        Life::Running if state.current.uid.is_empty() && context.options.pods.may_scale_to_zero => {
            vec![confirmed("it has no pod; the runbook may have scaled its controller".into())]
        }
        Life::Running if state.current.uid.is_empty() => {
            vec![refuted("it has no pod: nothing took its place".into())]
        }
        Life::Running if !container.running => {
            vec![refuted(format!("pod {pod}: its container {}", container.reason))]
        }
        Life::Running => {
            let running = confirmed(format!(
                "pod {pod} ({}) runs on {machine}",
                short_uid(&state.current.uid)
            ));
            let ready = prove_ready(context, member, state).await;
            vec![running].into_iter().chain(ready).collect()
        }
        Life::Paused if state.is_restarted() => {
            let description = container.reason.exit_cause();
            vec![confirmed(format!(
                "it did not answer, and the cluster restarts it ({description})"
            ))]
        }
        Life::Paused => vec![prove_paused(state).await],
        Life::Crashed => {
            if let Some(kill) = &state.outlived {
                return vec![check_oom_kill(kill)];
            }
            let before = &state.affected_pod.container;
            let pod = &state.affected_pod.pod;
            // Not `known.now`, which does not wait for the cluster's report.
            let gone = state.affected_pod.has_ended(&member.current.borrow());
            let afterwards = if container.running {
                format!("another runs, after {} restarts", container.restarts)
            } else {
                container.reason.to_string()
            };
            let text = format!("container {} of pod {pod} is gone; {afterwards}", before.name);
            let remaining = format!("container {} of pod {pod} is still there", before.name);
            let mut findings = vec![if gone { confirmed(text) } else { refuted(remaining) }];
            if gone && state.is_out_of_memory {
                findings.insert(0, prove_oom_kill(context, member, state).await);
            }
            findings
        }
        Life::Evicted => match (&state.eviction_refusal, state.expect_refusal) {
            (Some((reason, _)), true) => {
                vec![confirmed(format!("its eviction is refused, as expected: {reason}"))]
            }
            (Some((reason, refusals)), false) => vec![refuted(format!(
                "pod {pod} was not evicted: the cluster refused {refusals} times: {reason} (a \
                     scenario that tests the budget says `expect_refusal: true`)"
            ))],
            (None, true) => vec![refuted(format!(
                "pod {} was evicted, expected a refusal (`expect_refusal`)",
                state.affected_pod.pod
            ))],
            (None, false) => prove_gone(context, member, state).await,
        },
        Life::Stopped => prove_gone(context, member, state).await,
        Life::Killed => {
            let description = state.kill_result.as_ref().map(|killed| match killed {
                Ok(())
                    if state.killed_containers == [state.affected_pod.container.name.as_str()] =>
                {
                    confirmed("its process was killed by SIGKILL".into())
                }
                Ok(()) => {
                    let names = state.killed_containers.join(", ");
                    confirmed(format!("its containers were killed by SIGKILL: {names}"))
                }
                Err(reason) => confirmed(format!("its process was {SIGTERM_FIRST}: {reason}")),
            });
            let end = match &state.held {
                Some(held) if held.uid == state.current.uid => {
                    prove_held(context, held, state).await
                }
                _ => prove_gone(context, member, state).await,
            };
            description.into_iter().chain(end).collect()
        }
    }
}

/// With systemd's cgroup driver, the runtime may miss an OOM kill, and report `Error` with code 137 as for any SIGKILL.
/// The kernel's own count then tells them apart.
async fn prove_oom_kill(context: &Context, member: &Member, state: &NodeState) -> Measurement {
    let container = member.current.borrow().container.clone();
    if container.was_oom_killed() {
        return confirmed("the cluster reports OOMKilled".into());
    }
    // The reason of a container that waits or runs again is not that of its end.
    let exit = container.reason.exit().or(container.last_exit.and_then(|last| last.exit()));
    if exit == Some(Exit::Signal(SIGKILL))
        && let Some(before) = state.process.faults.earlier_oom_kills
        && let Some(after) = count_oom_kills(context, member, &state.affected_pod).await
    {
        if after > before {
            return confirmed(
                "SIGKILL ended it while its memory was filled, and the kernel counted an OOM kill"
                    .into(),
            );
        }
        return refuted("SIGKILL ended it, but the kernel counted no OOM kill".into());
    }
    refuted(format!("the cluster does not report OOMKilled: its container {}", container.reason))
}

/// Counts the OOM kills on the machine of a crashed pod. Its agent has died with it, so that needs the restarted
/// container. Delaying the crash until the agent has answered would stall both in the pod's full memory.
async fn count_oom_kills(context: &Context, member: &Member, crashed: &PodState) -> Option<u64> {
    let runs_again = |pod: &PodState| crashed.has_ended(pod) && pod.container.running;
    timeout(RESTART_TIMEOUT, member.current.subscribe().wait_for(runs_again)).await.ok()?.ok()?;
    let mut state = member.state.lock().await;
    member.refresh(&mut state);
    if state.current.uid != crashed.uid {
        return None;
    }
    member.process_agent(context, &mut state).await.ok()?.count_oom_kills().await
}

/// Checks that a pod is silent if it should be, and that it is down once the cluster would have noticed that.
async fn prove_held(context: &Context, held: &HeldPod, state: &NodeState) -> Vec<Measurement> {
    let PodState { pod, ready, container, .. } = &state.current;
    let mut findings = vec![match held.phase {
        Phase::Unnoticed => confirmed(format!(
            "pod {pod} stays for now; the cluster would notice the loss of its machine after {}",
            Span(context.options.grace_period)
        )),
        _ if *ready || container.running => refuted(format!("pod {pod} still runs")),
        _ => confirmed(format!("pod {pod} is not ready, and its containers cannot start")),
    }];
    if let Some(agent) = &held.silent_agent {
        findings.extend(prove_silence(context, agent, &state.current).await);
    }
    findings
}

/// Connects from the pod to a closed port of its Kubernetes node, and from here to the pod's agent. Without the
/// silence, both would answer.
async fn prove_silence(context: &Context, agent: &Agent, pod: &PodState) -> Vec<Measurement> {
    let outgoing = async {
        let to = SocketAddr::new(*pod.machine_addresses.first()?, DISCARD_PORT);
        let result = agent.request(NetworkOrder::Connect { to, wait: REFUSAL_TIMEOUT }).await;
        Some(match result {
            Ok(NetworkDone::Connected { how: Connect::Silent, .. }) => confirmed(format!(
                "its connect to its Kubernetes node gets no answer for {}",
                ms(REFUSAL_TIMEOUT)
            )),
            Ok(_) => refuted("it still reaches its Kubernetes node".into()),
            Err(error) => refuted(error.to_string()),
        })
    };
    let incoming = async {
        // With port-forwarding, the pods' addresses never respond from here.
        if context.options.forwarded {
            return None;
        }
        let address = pod.addresses.first()?;
        let to = SocketAddr::new(*address, agent.hello.connect_port);
        Some(match connect(to, REFUSAL_TIMEOUT).await.0 {
            Connect::Silent => {
                confirmed(format!("{address} is silent for {}", ms(REFUSAL_TIMEOUT)))
            }
            Connect::Accepted | Connect::Refused => refuted(format!("{address} still answers")),
        })
    };
    let (outgoing, incoming) = tokio::join!(outgoing, incoming);
    outgoing.into_iter().chain(incoming).collect()
}

/// Checks that the ready port accepts connections. Retries for several seconds, because a node that was paused may
/// first have to work off its accept queue.
async fn prove_ready(context: &Context, member: &Member, state: &NodeState) -> Option<Measurement> {
    let port = *context.options.ports.ready.get(&member.id)?;
    let address = Member::endpoint(&state.current, port)?;
    let started_at = Instant::now();
    loop {
        if member.accepts(context, &state.current).await {
            return Some(confirmed(format!(
                "connect to {address} accepted after {}",
                ms(started_at.elapsed())
            )));
        }
        if state.agents.network.links.has_faults() {
            return Some(confirmed(format!("{address}: not ready, because its links have faults")));
        }
        let is_same = member.current.borrow().container.id == state.current.container.id;
        if state.agents.has_command || !is_same || started_at.elapsed() >= ACCEPT_TIMEOUT {
            return Some(refuted(format!("connect to {address} is not accepted")));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Checks that the pod and its process are gone. The cluster reports a pod as deleted before its Kubernetes node
/// has ended the processes. So its port must not respond either, except during the pod's grace period.
async fn prove_gone(context: &Context, member: &Member, state: &NodeState) -> Vec<Measurement> {
    let PodState { pod, uid, addresses, .. } = &state.affected_pod;
    if uid.is_empty() {
        return vec![confirmed("it had no pod".into())];
    }
    if state.current.uid == *uid {
        return vec![refuted(format!("pod {pod} ({}) is still there", short_uid(uid)))];
    }
    let afterwards = if state.current.uid.is_empty() {
        "nothing has taken its place yet".to_string()
    } else {
        format!("{} ({}) takes its place", state.current.pod, short_uid(&state.current.uid))
    };
    let mut findings =
        vec![confirmed(format!("pod {pod} ({}) is gone; {afterwards}", short_uid(uid)))];
    // With port-forwarding, the pods' addresses never respond from here.
    if context.options.forwarded {
        return findings;
    }
    let old = addresses.iter().find(|address| !state.current.addresses.contains(*address));
    if let Some(address) = old {
        let is_in_grace_period = state.life != Life::Killed
            && state.termination_requested_at.is_some_and(|requested_at| {
                requested_at.elapsed() < state.affected_pod.grace + SETTLE_TIMEOUT
            });
        let grace = is_in_grace_period.then_some(state.affected_pod.grace);
        let ports = context.options.ports.listening(&member.id).into_iter();
        let attempts = ports.map(|port| prove_port_closed(SocketAddr::new(*address, port), grace));
        findings.extend(join_all(attempts).await);
    }
    findings
}

/// Checks that a deleted pod's port accepts no connections. `grace` is the pod's grace period if it is not over yet.
async fn prove_port_closed(address: SocketAddr, grace: Option<Duration>) -> Measurement {
    let (outcome, elapsed) = connect(address, REFUSAL_TIMEOUT).await;
    let elapsed = ms(Duration::from_nanos(elapsed));
    match outcome {
        Connect::Accepted => match grace {
            Some(grace) => confirmed(format!(
                "{address}, where it was, still accepts: it has {grace:?} to end"
            )),
            None => refuted(format!("{address}, where it was, still accepts after {elapsed}")),
        },
        Connect::Refused => confirmed(format!("{address}, where it was, refuses after {elapsed}")),
        Connect::Silent => confirmed(format!("{address}, where it was, is silent for {elapsed}")),
    }
}

async fn prove_paused(state: &NodeState) -> Measurement {
    let Some(process_agent) = &state.process.agent else {
        return refuted("nobody holds its processes".into());
    };
    match process_agent.request(Order::Measure { folders: Default::default() }).await {
        Ok(Done::Measured(measured)) => match measured.standstill {
            Some(threads) if threads.threads == threads.stopped && threads.threads > 0 => {
                confirmed(format!("its {} threads stand still", threads.threads))
            }
            Some(threads) => refuted(format!(
                "{} of its {} threads stand still",
                threads.stopped, threads.threads
            )),
            None => refuted("its processes go on".into()),
        },
        Ok(other) => refuted(format!("the agent answered {other:?}")),
        Err(error) => refuted(error.to_string()),
    }
}

/// The start of a pod's uid, which distinguishes pods with the same name.
fn short_uid(uid: &str) -> &str {
    uid.get(..8).unwrap_or(uid)
}
