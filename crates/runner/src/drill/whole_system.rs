//! Waits for the parts of the system that the clients do not see: for nodes that have died since the last heal, and for
//! the links and the nodes of the check `back-to-normal`. The judge has both rules.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use super::context::Context;
use super::groups::Systems;
use super::monitor::Monitor;
use super::nodes::NodeStates;
use super::timeline::{TICK, Timeline};
use super::traffic::TrafficRecorder;
use firedrill_core::event::EventKind;
use firedrill_judge::crashes::{Crashes, Stability};
use firedrill_judge::normal::{self, BackToNormalCheck, GroupLink, LinkState, NormalTraffic};
use firedrill_record::history::Change;
use firedrill_record::history::crash_loop::CrashLoop;
use firedrill_record::history::failing_node::FailingNode;
use firedrill_record::history::run::GroupRecord;
use firedrill_record::inventory::{Inventory, NodeId};

/// How long after its limit a link is given up, if no further samples of the traffic arrive.
const SAMPLE_MARGIN: Duration = Duration::from_secs(10);

/// The operations of this time show whether the service is down.
const RECENT: Duration = Duration::from_secs(2);

/// Something that is not back.
pub(super) struct Missing {
    /// Names it.
    pub what: String,
    /// How much longer it may take.
    pub remaining: Duration,
}

pub(super) struct WholeSystem<'a> {
    pub context: &'a Context,
    pub nodes: &'a NodeStates,
    pub traffic: &'a TrafficRecorder<'a>,
    pub systems: &'a Systems,
    pub monitor: &'a Monitor,
    pub groups: Vec<GroupRecord>,
    pub inventory: &'a Inventory,
    /// How long a node may crash before it has to stay up.
    pub ready_timeout: Duration,
    /// The links that have missed their limit. The drill has failed, so it does not wait for them again.
    pub lost_links: Mutex<BTreeSet<GroupLink>>,
}

impl WholeSystem<'_> {
    /// A node that has died since the last heal and may still come to rest, or else a missing link.
    pub fn missing(&self, timeline: &Timeline) -> Option<Missing> {
        self.unsettled_node(timeline).or_else(|| self.missing_for_check(timeline))
    }

    /// A node or a link that the check `back-to-normal` still waits for.
    pub fn missing_for_check(&self, timeline: &Timeline) -> Option<Missing> {
        let check = self.traffic.back_to_normal()?;
        // A default adds nothing to a service that is still down, and must not make that failure take longer.
        if check.is_lenient && self.is_service_down() {
            return None;
        }
        let origin = check.origin(last_heal(timeline)?);
        let now = self.context.now();
        let dead_nodes = normal::dead_nodes(&self.nodes.events.lock(), origin, now);
        let dead = dead_nodes.into_iter().map(|(node, since)| (since, format!("{node} is dead")));
        let failing =
            self.failing_nodes().into_iter().map(|FailingNode { node, since, .. }| {
                (since.max(origin), format!("{node} does not serve"))
            });
        let Some((since, what)) = dead.chain(failing).min() else {
            return self.missing_link(check, timeline);
        };
        // A little longer than the limit, so that the record shows that it was missed.
        let deadline = since + check.within.0 + TICK;
        if now >= deadline {
            // The check has failed. Each restart of that node would begin a new wait for its links.
            return None;
        }
        Some(Missing { what, remaining: deadline.since(now) })
    }

    /// Whether operations have ended lately, and hardly any has succeeded.
    pub fn is_service_down(&self) -> bool {
        let recent = self.monitor.over_last(self.context.now(), RECENT);
        recent.ok * 10 < recent.all()
    }

    /// The nodes that no longer serve the workload, although nothing has given them a reason.
    fn failing_nodes(&self) -> Vec<FailingNode> {
        // A runbook may leave a zone out of service.
        if !self.nodes.runbook_commands.lock().is_empty() {
            return vec![];
        }
        let now = self.context.now();
        let down = self.nodes.down();
        let excused = self.nodes.excused.lock();
        // A member of a group with a leader may have returned as a standby.
        let may_be_standby = |node: &NodeId| {
            self.systems.groups.iter().any(|system| {
                system.watched_leader().is_some_and(|leader| leader != *node)
                    && system.group.as_ref().is_some_and(|group| group.nodes.contains(node))
            })
        };
        let mut all = self.systems.workload.driver.failing_nodes();
        all.retain(|(node, _)| {
            !down.contains(node)
                && !excused.iter().any(|(other, _)| other == node)
                && !may_be_standby(node)
        });
        all.into_iter().map(|(node, time)| FailingNode::new(node, now - time, now)).collect()
    }

    /// Records the nodes that do not serve at the end of the load.
    pub fn record_failing_nodes(&self) {
        for node in self.failing_nodes() {
            self.context.emit(EventKind::FailingNode(node));
        }
    }

    /// A link that has not returned since the last heal, and still has time for that.
    fn missing_link(&self, check: &BackToNormalCheck, timeline: &Timeline) -> Option<Missing> {
        let limit = check.within.0;
        let faults = timeline.spans_to_recover();
        let first_fault =
            faults.iter().filter_map(|fault| Some(fault.injected.as_ref()?.issued)).min()?;
        let heal = last_heal(timeline)?;
        let now = self.context.now();
        let traffic = self.traffic.so_far();
        let normal = NormalTraffic::learn(&self.groups, self.inventory, &traffic, first_fault);
        let mut retired = normal.retired_nodes(&self.nodes.events.lock(), &faults, &traffic, now);
        retired.extend(self.nodes.kept_down());

        let leaders = self.systems.leaders();
        let later = traffic.within(heal.issued, now);
        let mut lost_links = self.lost_links.lock();
        for link in normal.steady_links(&leaders).into_iter().filter(|link| !link.is_fading) {
            let is_demoted = check.is_lenient && normal.joins_primaries(link, &leaders, later);
            if is_demoted || lost_links.contains(link) || !normal.has_both_ends(link, &retired) {
                continue;
            }
            let state = normal.state(link, &traffic, heal, now);
            let (LinkState::Missing(from, _), Some(absence)) = (state, check.absence(state, heal))
            else {
                continue;
            };
            let from = from.max(check.origin(heal));
            let is_overdue = now > (from + limit).max(heal.effective) + SAMPLE_MARGIN;
            if absence <= limit && !is_overdue {
                let remaining = (from + limit).since(now);
                return Some(Missing { what: normal::describe_missing(link), remaining });
            }
            lost_links.insert(link.clone());
        }
        None
    }

    /// Waits for the nodes that the load has not waited for, and records those that keep dying.
    pub async fn record_crash_loops(&self, timeline: &Timeline) {
        if let Some(Missing { what, remaining }) = self.unsettled_node(timeline) {
            self.context.emit(EventKind::NotBackYet { what, remaining });
        }
        while self.unsettled_node(timeline).is_some() {
            sleep(TICK).await;
        }
        for (node, stability) in self.stabilities(timeline) {
            if stability == Stability::Loop {
                self.context.emit(EventKind::CrashLoop(CrashLoop::new(node, self.context.now())));
            }
        }
    }

    fn unsettled_node(&self, timeline: &Timeline) -> Option<Missing> {
        self.stabilities(timeline).into_iter().find_map(|(node, stability)| {
            let Stability::Open(until) = stability else { return None };
            let what = format!("{node} has died since the last heal");
            Some(Missing { what, remaining: until.since(self.context.now()) })
        })
    }

    /// The state of each node that has crashed since the last heal.
    fn stabilities(&self, timeline: &Timeline) -> Vec<(NodeId, Stability)> {
        let Some(heal) = last_heal(timeline) else { return vec![] };
        let now = self.context.now();
        let events = self.nodes.events.lock();
        Crashes::since(&events, heal.issued)
            .into_iter()
            .map(|(node, crashes)| (node.clone(), crashes.stability(now, self.ready_timeout)))
            .collect()
    }
}

pub(super) fn last_heal(timeline: &Timeline) -> Option<&Change> {
    let heals = timeline.spans_to_recover().into_iter().filter_map(|fault| fault.healed.as_ref());
    heals.max_by_key(|heal| heal.issued)
}
