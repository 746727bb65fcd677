//! Records when the cluster notices a fault: readiness and scheduling from the watch of the pods, endpoints and
//! machines from their own watches if the rights allow it.
//!
//! Invariant: only observed changes are recorded. Changes that cannot be watched are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt;
use kube::Api;
use kube::runtime::{WatchStreamExt, watcher};

use super::cluster::{WatchPauses, is_forbidden, watch_words};
use super::machines::status;
use super::member::Member;
use super::objects::{EndpointSlice, Node};
use super::pod::State;
use super::reach::Slice;
use super::up::RunningTarget;
use firedrill_check::history::{NodeEventKind, Noticed};

/// The changes between two states of a node's pod.
pub(super) fn between(before: &State, now: &State) -> Vec<Noticed> {
    let (same, is_there) = (before.uid == now.uid, !now.uid.is_empty());
    let placed = is_there && !now.machine.is_empty() && (!same || before.machine.is_empty());
    let placed = placed.then(|| Noticed::Placed(now.machine.clone()));
    let served = before.ready && !before.leaving;
    let serves = is_there && now.ready && !now.leaving;
    let readiness = match (served, serves) {
        (true, false) => Some(Noticed::NotReady),
        (false, true) => Some(Noticed::Ready),
        (true, true) | (false, false) => None,
    };
    match readiness {
        Some(Noticed::Ready) => placed.into_iter().chain(readiness).collect(),
        _ => readiness.into_iter().chain(placed).collect(),
    }
}

fn tell(up: &RunningTarget, member: &Member, noticed: Noticed) {
    member.notice(&up.with, NodeEventKind::Noticed(noticed));
}

/// Whether to give up a watch, because it is forbidden. Other errors are temporary.
fn given_up(what: &str, why: &watcher::Error) -> bool {
    let forbidden = match why {
        watcher::Error::InitialListFailed(e)
        | watcher::Error::WatchStartFailed(e)
        | watcher::Error::WatchFailed(e) => is_forbidden(e),
        _ => false,
    };
    if forbidden {
        tracing::info!("{what} are not watched: {}", watch_words(why));
    }
    forbidden
}

/// Records when Services remove nodes from their ready endpoints, and when they add them again.
pub(super) async fn endpoints(up: Arc<RunningTarget>, slices: Api<EndpointSlice>) {
    let events =
        watcher::watcher(slices, watcher::Config::default()).backoff(WatchPauses::default());
    let mut events = std::pin::pin!(events);
    let mut listed: BTreeMap<String, Slice> = BTreeMap::new();
    let mut known: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut complete = false;
    while let Some(event) = events.next().await {
        match event {
            Ok(watcher::Event::Init) => {
                // Clients keep the last endpoints until the new list is complete.
                complete = false;
                listed.clear();
            }
            Ok(watcher::Event::InitApply(slice) | watcher::Event::Apply(slice)) => {
                let name = slice.metadata.name.clone().unwrap_or_default();
                listed.insert(name, Slice::of(&slice));
            }
            Ok(watcher::Event::Delete(slice)) => {
                listed.remove(&slice.metadata.name.unwrap_or_default());
            }
            Ok(watcher::Event::InitDone) => complete = true,
            Err(why) if given_up("endpoints", &why) => break,
            Err(_) => {}
        }
        if !complete {
            continue;
        }
        up.reach.update(listed.values(), &Vec::from_iter(up.with.options.ports.values().copied()));
        for member in up.members.values() {
            let uid = member.now.borrow().uid.clone();
            up.publish(member);
            let of = listed.values().filter(|slice| slice.has_ready(&uid));
            let now: BTreeSet<String> = of.map(|slice| slice.service.clone()).collect();
            let Some(before) = known.insert(member.id.to_string(), now.clone()) else { continue };
            for gone in before.difference(&now) {
                tell(&up, member, Noticed::Unlisted(gone.clone()));
            }
            for new in now.difference(&before) {
                tell(&up, member, Noticed::Listed(new.clone()));
            }
        }
        up.publish_backends();
    }
    up.reach.forget();
    up.members.values().for_each(|member| up.publish(member));
    up.publish_backends();
}

/// Records when the cluster reports the nodes' machines as not ready, and as ready again.
pub(super) async fn machines(up: Arc<RunningTarget>, machines: Api<Node>) {
    let events =
        watcher::watcher(machines, watcher::Config::default()).backoff(WatchPauses::default());
    let mut events = std::pin::pin!(events);
    let mut ready: BTreeMap<String, bool> = BTreeMap::new();
    while let Some(event) = events.next().await {
        let machine = match event {
            Ok(watcher::Event::InitApply(machine) | watcher::Event::Apply(machine)) => machine,
            Ok(_) => continue,
            Err(why) if given_up("machines", &why) => break,
            Err(_) => continue,
        };
        let is = status(&machine) == "True";
        let name = machine.metadata.name.unwrap_or_default();
        let was = ready.insert(name.clone(), is).unwrap_or(is);
        if was == is {
            continue;
        }
        for member in up.members.values().filter(|member| member.now.borrow().machine == name) {
            tell(
                &up,
                member,
                match is {
                    true => Noticed::MachineBack(name.clone()),
                    false => Noticed::MachineLost(name.clone()),
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(uid: &str, machine: &str, ready: bool) -> State {
        let (uid, machine) = (uid.to_string(), machine.to_string());
        State { uid, machine, ready, ..State::default() }
    }

    #[test]
    fn between_reports_only_changes() {
        let old = state("a", "n1", true);
        let none = State::default();
        assert_eq!(between(&old, &old), []);
        assert_eq!(between(&old, &none), [Noticed::NotReady]);
        assert_eq!(between(&none, &state("b", "", false)), []);
        let placed = state("b", "n2", false);
        assert_eq!(between(&state("b", "", false), &placed), [Noticed::Placed("n2".into())]);
        assert_eq!(between(&placed, &state("b", "n2", true)), [Noticed::Ready]);
        let leaving = State { leaving: true, ..old.clone() };
        assert_eq!(between(&old, &leaving), [Noticed::NotReady]);
        assert_eq!(between(&leaving, &none), []);
    }
}
