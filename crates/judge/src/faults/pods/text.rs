//! The sentences about pods.

use std::collections::BTreeSet;

use firedrill_record::history::cluster::LostPod;
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;
use firedrill_text::shorten;

/// How many pods a sentence names.
const LISTED_MAX: usize = 5;

pub fn drain_blocked(node: &NodeId, reason: &str) -> String {
    format!("the cluster still refused to evict {node} after `ready.timeout`: {reason}")
}

pub fn crash_loop(node: &NodeId, state: &str) -> String {
    format!("{node} still crashes `ready.timeout` after the last heal: {state}")
}

pub fn tied_to_lost_machine(node: &NodeId, machine: &str, claim: &str) -> String {
    format!(
        "the replacement of {node} ran on {machine}, which was meant to be lost; the local volume \
         of its claim {claim} ties it there, so the real one would stay Pending: use \
         `datacenter-loss` with `how: dark`, or `machine-off` with `node_commands`"
    )
}

/// Continues the summary of a failure.
pub fn waits_for_detection(pod: &LostPod) -> String {
    format!(
        "; the cluster takes {} to notice a lost machine, and Services keep sending requests to \
         its pods until then: use retries or outlier detection in the proxy, or more replicas",
        pod.grace_period
    )
}

/// Continues the summary of a failure.
pub fn waits_for_replacement(pod: &LostPod) -> String {
    let LostPod { owner, grace_period, .. } = pod;
    match pod.toleration {
        Some(toleration) => format!(
            "; {owner} has lost all its pods, and the cluster replaces them only after \
             {grace_period} and their toleration of {toleration}: run more replicas on other \
             machines, or give them a shorter toleration of `node.kubernetes.io/unreachable`"
        ),
        None => format!(
            "; {owner} has lost all its pods, and the cluster does not replace them while their \
             machine is lost: run more replicas on other machines"
        ),
    }
}

pub fn not_imitated(node: &NodeId, reason: &str) -> String {
    format!(
        "the time in which the cluster has not noticed a lost machine, or not replaced its pods: \
         {node} {reason}"
    )
}

pub fn not_ready_early(node: &NodeId, after: Span, grace_period: Span) -> String {
    let reason = format!(
        "was not ready after {}, and not after {grace_period}, because a probe that runs a command \
         or uses TLS or gRPC failed without the network, or a container ended",
        Span::secs(after.0.as_secs())
    );
    not_imitated(node, &reason)
}

pub fn not_halted(node: &NodeId, reason: &str) -> String {
    format!(
        "the loss of unsaved data with a machine: {node} could not be halted, and could save it: \
         {reason}"
    )
}

pub fn kept_running(node: &NodeId) -> String {
    format!(
        "the loss of unsaved data with a machine: {node} kept running to answer its probe, and \
         could save it; `replace: false` kills it at once"
    )
}

pub fn spared(names: BTreeSet<&String>) -> String {
    format!("the drain of a whole machine, because it spared {}", shorten::list(names, LISTED_MAX))
}
