//! The nodes that keep dying after the last heal, and those that have died and stayed dead.
//!
//! A node may die while its database starts, and a worker may end itself regularly. So a *crash loop* needs several
//! deaths with another exit code than 0, and the drill waits to see whether the node then stays up.

use std::collections::BTreeMap;
use std::time::Duration;

use super::validity::text;
use crate::times::window::Window;
use crate::{Code, Finding};
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::history::{NodeEvent, NodeEventKind, Record, Time};
use firedrill_record::inventory::NodeId;

/// A process that has run for this time has left its crash loop. Docker resets its back-off then, too.
pub const STABLE_TIME: Duration = Duration::from_secs(10);
/// The least number of deaths in a crash loop.
const DEATHS_MIN: usize = 3;
/// How long a restart policy needs for the first restart of a node.
const FIRST_RESTART_TIME: Duration = Duration::from_secs(2);

/// The crashes of a node, with no stable run between them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Crashes {
    /// Their times, in order. There is at least one.
    times: Vec<Time>,
    /// The start of its current process. `None`: it has none.
    running_since: Option<Time>,
    /// Whether something has started it again after any of its deaths.
    is_supervised: bool,
}

/// What the crashes of a node mean at some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stability {
    /// It has stayed up, or nothing starts it again, or it has died too seldom for a loop.
    NoLoop,
    /// That will be known at about this time.
    Open(Time),
    /// It keeps dying.
    Loop,
}

impl Crashes {
    /// Finds the latest crashes of each node since a time. `events` are those of the whole drill.
    pub fn since(events: &[NodeEvent], start: Time) -> BTreeMap<&NodeId, Crashes> {
        let mut all = BTreeMap::new();
        for event in events.iter().filter(|event| event.at >= start) {
            match &event.kind {
                NodeEventKind::Started => {
                    if let Some(Crashes { running_since, .. }) = all.get_mut(&event.node) {
                        *running_since = Some(event.at);
                    }
                }
                kind @ NodeEventKind::Died(_) if !kind.is_regular_exit() => {
                    let crashes = all.entry(&event.node).or_insert_with(|| Crashes {
                        times: vec![],
                        running_since: None,
                        is_supervised: was_restarted(events, &event.node),
                    });
                    if crashes.running_since.take().is_some_and(|at| event.at >= at + STABLE_TIME) {
                        crashes.times.clear();
                    }
                    crashes.times.push(event.at);
                }
                NodeEventKind::Died(_) | NodeEventKind::Ended(_) => drop(all.remove(&event.node)),
                _ => {}
            }
        }
        all
    }

    /// The first of the crashes, if the node has no process now.
    pub(crate) fn down_since(&self) -> Option<Time> {
        match self.running_since {
            Some(_) => None,
            None => self.times.first().copied(),
        }
    }

    /// Whether the node loops. It has `timeout` after its first crash to start a process that stays up.
    pub fn stability(&self, now: Time, timeout: Duration) -> Stability {
        let (Some(first), Some(last)) = (self.times.first(), self.times.last()) else {
            return Stability::NoLoop;
        };
        // A long back-off may leave no time for enough deaths.
        let has_enough = self.times.len() >= DEATHS_MIN;
        let deadline = if has_enough { *first + timeout } else { *last + timeout };
        let open_until = match self.running_since {
            Some(started_at) => started_at + STABLE_TIME,
            None if self.is_supervised => deadline,
            None => *last + FIRST_RESTART_TIME,
        };
        // A process that started in time gets its chance. A later one does not, or a quick loop would never end.
        let is_late = self.running_since.is_some_and(|started_at| started_at > deadline);
        let is_stable = self.running_since.is_some() && now >= open_until;
        if now < open_until && !is_late {
            Stability::Open(open_until.max(deadline))
        } else if is_stable || !has_enough {
            Stability::NoLoop
        } else {
            Stability::Loop
        }
    }
}

fn is_start_or_end(event: &NodeEvent) -> bool {
    matches!(event.kind, NodeEventKind::Started | NodeEventKind::Ended(_) | NodeEventKind::Died(_))
}

/// Whether a node was started again after a death.
fn was_restarted(events: &[NodeEvent], node: &NodeId) -> bool {
    events
        .iter()
        .filter(|event| event.node == *node)
        .skip_while(|event| !matches!(event.kind, NodeEventKind::Died(_)))
        .any(|event| event.kind == NodeEventKind::Started)
}

/// The last start or end of each node up to a time.
pub(crate) fn last_changes(events: &[NodeEvent], at: Time) -> BTreeMap<&NodeId, &NodeEvent> {
    let changes = events.iter().filter(|event| event.at <= at && is_start_or_end(event));
    changes.map(|event| (&event.node, event)).collect()
}

/// The failure for the first crash loop of a run. The case of a fault's pods has those that the cluster reports.
pub(crate) fn judge(record: &Record) -> Option<Finding> {
    let (fault, heal) = Window::all(record)
        .filter_map(|window| Some((window.fault, window.fault.healed.as_ref()?)))
        .max_by_key(|(_, heal)| heal.issued)?;
    let crash_loop = record.crash_loops.iter().find(|one| !is_looping_pod(record, &one.node))?;
    let node = &crash_loop.node;
    let deaths: Vec<_> = super::validity::deaths(record)
        .into_iter()
        .filter(|(event, _)| event.node == *node)
        .filter(|(event, _)| (heal.issued..=crash_loop.until).contains(&event.at))
        .collect();
    let (_, last_cause) = deaths.last()?;
    let summary =
        text::crash_loop(node, deaths.len(), last_cause, crash_loop.until.since(heal.issued));
    // The node's own fault is the more likely cause, even if another one came later.
    let own_fault = Window::all(record).filter(|window| window.fault.nodes.contains(node)).last();
    let finding = Finding::new(Code::CrashLoop, summary)
        .about(node.to_string())
        .during(Some(own_fault.map_or(fault, |window| window.fault)));
    Some(finding)
}

fn is_looping_pod(record: &Record, node: &NodeId) -> bool {
    record
        .cluster
        .iter()
        .any(|one| one.node == *node && matches!(one.fact, ClusterFact::CrashLoop(_)))
}

/// A node that does not run at the end of a drill, although the drill has not ended it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadNode<'a> {
    /// The node.
    pub node: &'a NodeId,
    /// Its last death.
    pub died_at: Time,
    /// Whether it keeps dying. Otherwise nothing has started it again.
    pub is_looping: bool,
}

/// The nodes that keep dying, or that were dead at the end of the load.
pub fn dead_nodes(record: &Record) -> Vec<DeadNode<'_>> {
    let events = &record.nodes;
    let Some(load_end) = record.load.and_then(|load| load.ended) else { return vec![] };
    let end = record.crash_loops.iter().map(|one| one.until).fold(load_end, Time::max);
    // The drill does not wait for a node that keeps dying before the first fault, but ends.
    let has_ended_early = Window::all(record).next().is_none()
        && record.end.as_ref().is_some_and(|end| end.aborted.is_some());
    let crashes = Crashes::since(events, Time::ZERO);
    let mut all = vec![];
    for (node, last_change) in last_changes(events, end) {
        let last_death = events.iter().rfind(|event| {
            event.node == *node && event.at <= end && matches!(event.kind, NodeEventKind::Died(_))
        });
        let Some(last_death) = last_death else { continue };
        let has_early_loop = has_ended_early
            && last_change == last_death
            && crashes.get(node).is_some_and(|crashes| crashes.times.len() > 1);
        let is_looping = has_early_loop || record.crash_loops.iter().any(|one| one.node == *node);
        let may_restart = was_restarted(events, node) && end < last_death.at + STABLE_TIME;
        let is_restarted_later = events.iter().any(|event| {
            event.node == *node && event.at > end && event.kind == NodeEventKind::Started
        });
        if is_looping || last_change == last_death && !may_restart && !is_restarted_later {
            all.push(DeadNode { node, died_at: last_death.at, is_looping });
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::Record;
    use firedrill_record::history::crash_loop::CrashLoop;
    use firedrill_testkit::records::{kill, ms, record, whole};

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn at(second: u32) -> Time {
        ms(f64::from(second) * 1e3)
    }

    /// The events of a node that dies and starts at these seconds.
    fn events(cause: &str, deaths: &[u32], starts: &[u32]) -> Vec<NodeEvent> {
        let event = |second: &u32, kind| NodeEvent { at: at(*second), node: "n1".into(), kind };
        let deaths = deaths.iter().map(|second| event(second, NodeEventKind::Died(cause.into())));
        let starts = starts.iter().map(|second| event(second, NodeEventKind::Started));
        let mut all: Vec<_> = deaths.chain(starts).collect();
        all.sort_by_key(|event| event.at);
        all
    }

    /// The state at a second, after a heal at 10 s.
    fn stability(deaths: &[u32], starts: &[u32], now: u32) -> Stability {
        let events = events("exit code 1", deaths, starts);
        let crashes = Crashes::since(&events, at(10)).into_values().next();
        crashes.map_or(Stability::NoLoop, |crashes| crashes.stability(at(now), TIMEOUT))
    }

    #[test]
    fn node_loops_if_it_does_not_stay_up_in_time() {
        let deaths = [11, 13, 20];
        assert_eq!(stability(&deaths, &[12, 19], 40), Stability::Open(at(41)));
        assert_eq!(stability(&deaths, &[12, 19], 41), Stability::Loop);
        assert_eq!(stability(&deaths, &[12, 19, 42], 43), Stability::Loop);
    }

    #[test]
    fn process_that_started_in_time_gets_its_ten_seconds() {
        let deaths = [11, 13, 20];
        assert_eq!(stability(&deaths, &[12, 19, 39], 45), Stability::Open(at(49)));
        assert_eq!(stability(&deaths, &[12, 19, 39], 49), Stability::NoLoop);
    }

    #[test]
    fn long_back_off_does_not_hide_a_loop() {
        assert_eq!(stability(&[11, 25], &[24], 45), Stability::Open(at(55)));
        assert_eq!(stability(&[11, 25, 52], &[24, 51], 52), Stability::Loop);
    }

    #[test]
    fn earlier_rare_and_regular_ends_are_no_loop() {
        assert_eq!(stability(&[5, 7, 9], &[6, 8], 11), Stability::NoLoop);
        assert_eq!(stability(&[11, 23, 35], &[12, 24], 99), Stability::NoLoop);
        let recycled = events("exit code 0", &[11, 13, 15], &[12, 14]);
        assert!(Crashes::since(&recycled, at(10)).is_empty());
    }

    #[test]
    fn drill_does_not_wait_for_a_node_that_nothing_restarts() {
        assert_eq!(stability(&[11], &[], 13), Stability::NoLoop);
        assert_eq!(stability(&[5, 11], &[6], 13), Stability::Open(at(41)));
    }

    fn run(deaths: &[u32], starts: &[u32]) -> Record {
        let mut record = record("set");
        whole(&mut record, 50e3);
        record.faults.push(kill(0, at(5), at(10)));
        record.nodes = events("exit code 1", deaths, starts);
        record
    }

    #[test]
    fn only_a_recorded_loop_fails() {
        let mut run = run(&[6, 11, 13, 20], &[7, 12, 19]);
        assert_eq!(judge(&run), None);
        run.crash_loops.push(CrashLoop::new("n1".into(), at(41)));
        let finding = judge(&run).unwrap();
        assert_eq!(finding.code, Code::CrashLoop);
        assert!(finding.summary.starts_with("n1 keeps crashing: it died 3 times"), "{finding:?}");
        assert!(dead_nodes(&run)[0].is_looping);
    }

    #[test]
    fn loop_that_prevents_the_first_fault_is_named() {
        let mut run = run(&[47, 49], &[48]);
        run.faults.clear();
        assert_eq!(dead_nodes(&run), []);
        run.end.as_mut().unwrap().aborted = Some("no steady state".into());
        assert!(dead_nodes(&run)[0].is_looping);
    }

    #[test]
    fn node_is_dead_unless_it_runs_or_may_restart() {
        assert_eq!(dead_nodes(&run(&[20], &[]))[0].died_at, at(20));
        assert_eq!(dead_nodes(&run(&[20, 30], &[21])).len(), 1);
        assert_eq!(dead_nodes(&run(&[20], &[21])), []);
        assert_eq!(dead_nodes(&run(&[20, 49], &[21])), []);
    }
}
