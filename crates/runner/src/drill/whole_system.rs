//! Waits for the parts of the system that the clients do not see: for nodes that have died since the last heal, and for
//! the links of the check `back-to-normal`. The judge has both rules.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use super::context::Context;
use super::nodes::NodeStates;
use super::timeline::{TICK, Timeline};
use super::traffic::TrafficRecorder;
use firedrill_core::event::EventKind;
use firedrill_judge::crashes::{Crashes, Stability};
use firedrill_judge::normal::{self, GroupLink, LinkState, NormalTraffic};
use firedrill_record::history::Change;
use firedrill_record::history::crash_loop::CrashLoop;
use firedrill_record::history::run::GroupRecord;
use firedrill_record::inventory::{Inventory, NodeId};

/// How long after its limit a link is given up, if no further samples of the traffic arrive.
const SAMPLE_MARGIN: Duration = Duration::from_secs(10);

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
        // A little longer than the limit, so that the record shows that it was missed.
        let wait = self.traffic.limit_of_links()? + TICK;
        let now = self.context.now();
        let dead_nodes = normal::dead_nodes(&self.nodes.events.lock(), last_heal(timeline)?, now);
        let Some((node, since)) = dead_nodes.into_iter().min_by_key(|(_, since)| *since) else {
            return self.missing_link(timeline);
        };
        if now >= since + wait {
            // The check has failed. Each restart of that node would begin a new wait for its links.
            return None;
        }
        Some(Missing { what: format!("{node} is dead"), remaining: (since + wait).since(now) })
    }

    /// A link that has not returned since the last heal, and still has time for that.
    fn missing_link(&self, timeline: &Timeline) -> Option<Missing> {
        let limit = self.traffic.limit_of_links()?;
        let faults = timeline.spans_to_recover();
        let first_fault =
            faults.iter().filter_map(|fault| Some(fault.injected.as_ref()?.issued)).min()?;
        let heal = last_heal(timeline)?;
        let now = self.context.now();
        let traffic = self.traffic.so_far();
        let normal = NormalTraffic::learn(&self.groups, self.inventory, &traffic, first_fault);
        let mut retired = normal.retired_nodes(&self.nodes.events.lock(), &faults, &traffic, now);
        retired.extend(self.nodes.kept_down());

        let mut lost_links = self.lost_links.lock();
        for link in normal.links.iter().filter(|link| link.is_steady && !link.is_fading) {
            if lost_links.contains(link) || !normal.has_both_ends(link, &retired) {
                continue;
            }
            let LinkState::Missing(from, to) = normal.state(link, &traffic, heal, now) else {
                continue;
            };
            let is_overdue = now > (from + limit).max(heal.effective) + SAMPLE_MARGIN;
            if to.since(from) <= limit && !is_overdue {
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

fn last_heal(timeline: &Timeline) -> Option<&Change> {
    let heals = timeline.spans_to_recover().into_iter().filter_map(|fault| fault.healed.as_ref());
    heals.max_by_key(|heal| heal.issued)
}
