//! The state of the members of a group that has no client. A node is complete while it carries its share of the load.

use std::time::Duration;

use super::load::MISSED_CHECK_RATE;
use firedrill_record::history::traffic::{Party, Period, Route, Traffic};
use firedrill_record::history::{MemberStatus, NodeEvent, NodeEventKind, RateCurve, Time};
use firedrill_record::inventory::NodeId;

/// A node carries its share with this part of its earlier load. Further nodes may have taken some of it.
const SHARE_MIN: f64 = 0.25;
/// With this many messages in a period, chance leaves fewer than [`SHARE_MIN`] of them once in 50,000 periods.
const MESSAGES: f64 = 20.0;
/// The length of a sample. A longer one had a stall, in which no load was sent.
const SAMPLE: Duration = Duration::from_secs(1);

/// The load that a node had before the first fault.
pub struct Share<'a> {
    node: &'a NodeId,
    /// The samples of the load.
    load: Period<'a>,
    curve: Option<&'a RateCurve>,
    /// Whether a route has the node's load.
    is_used: fn(&Route, &NodeId) -> bool,
    /// The messages per second without the load.
    idle: f64,
    /// Those that the load added.
    added: f64,
    /// The planned rate of that time, if it changes.
    rate: f64,
}

impl<'a> Share<'a> {
    /// `None`: the node had too little load to tell from health checks, or its traffic is unknown.
    pub fn of(
        node: &'a NodeId,
        traffic: &'a Traffic,
        curve: Option<&'a RateCurve>,
        [first_fault, end_of_load]: [Time; 2],
    ) -> Option<Share<'a>> {
        let steady =
            Some(traffic.within(Time::ZERO, first_fault)).filter(|period| period.measures(node))?;
        let rate =
            curve.map_or(1.0, |curve| curve.mean(first_fault - steady.length(), first_fault));
        let load = traffic.within(Time::ZERO, end_of_load);
        // Probes call a node directly, also if no load balancer does. A worker has no callers.
        let roles: [fn(&Route, &NodeId) -> bool; 3] = [
            |route, node| route.server.node() == Some(node) && route.caller != Party::Clients,
            |route, node| route.server.node() == Some(node),
            |route, node| route.caller.node() == Some(node),
        ];
        roles.into_iter().find_map(|is_used| {
            let mut share = Share { node, load, curve, is_used, idle: 0.0, added: 0.0, rate };
            share.idle = share.messages_per_second(Period(traffic.idle.as_slice()));
            share.added = share.messages_per_second(steady) - share.idle;
            (share.added >= MISSED_CHECK_RATE).then_some(share)
        })
    }

    fn messages_per_second(&self, period: Period) -> f64 {
        let flows =
            period.flows().into_iter().filter(|(route, _)| (self.is_used)(route, self.node));
        let length: Duration =
            period.0.iter().map(|sample| sample.to.since(sample.from).min(SAMPLE)).sum();
        flows.map(|(_, volume)| volume.messages as f64).sum::<f64>()
            / length.max(SAMPLE).as_secs_f64()
    }

    /// The number of samples that show its state.
    fn samples(&self) -> usize {
        (MESSAGES / self.added).ceil() as usize
    }

    /// How long it takes to see a change of its state.
    pub fn resolution(&self) -> Duration {
        SAMPLE * (self.samples() as u32 + 1)
    }

    /// Its state in each period of the load, with the start and the end of that period.
    fn states(&self) -> impl DoubleEndedIterator<Item = (Time, Time, MemberStatus)> {
        self.load.0.windows(self.samples()).map(|samples| {
            let (from, to) = (samples[0].from, samples[samples.len() - 1].to);
            let expected =
                self.added * self.curve.map_or(1.0, |curve| curve.mean(from, to)) / self.rate;
            let status = match self.messages_per_second(Period(samples)) - self.idle {
                added if added >= SHARE_MIN * expected => MemberStatus::Full,
                _ if samples.iter().any(|sample| sample.reading.unmeasured.contains(self.node)) => {
                    MemberStatus::Unknown(super::text::UNMEASURED_NODE.into())
                }
                _ => MemberStatus::Absent(super::text::WITHOUT_LOAD.into()),
            };
            (from, to, status)
        })
    }

    /// Whether its load before this time came in a few bursts. A standby gets those while its callers fill their
    /// pools, because each new connection looks for the primary.
    pub(crate) fn had_only_bursts(&self, first_fault: Time) -> bool {
        let earlier = self.load.0.iter().take_while(|sample| sample.to <= first_fault).count();
        let periods = self.load.0[..earlier].chunks_exact(self.samples());
        let is_quiet = |samples: &&[_]| {
            self.messages_per_second(Period(samples)) - self.idle < SHARE_MIN * self.added
        };
        periods.clone().filter(is_quiet).count() * 4 > periods.len()
    }

    /// Whether the latest period began after this time, and shows the node with its load.
    pub fn is_back_since(&self, at: Time) -> bool {
        self.states()
            .next_back()
            .is_some_and(|(from, _, status)| from >= at && status == MemberStatus::Full)
    }

    /// Whether there are periods after this time, and each shows the node without its load.
    pub(crate) fn is_absent_since(&self, at: Time) -> bool {
        let mut later = self.states().filter(|(from, ..)| *from >= at).peekable();
        later.peek().is_some()
            && later.all(|(.., status)| matches!(status, MemberStatus::Absent(_)))
    }

    /// Its states, as the polls of a member. A period shows a return by its end, and an absence only at its start.
    pub(crate) fn polls(&self) -> Vec<NodeEvent> {
        let mut polls = Vec::<(Time, Time, MemberStatus)>::new();
        let mut previous = Time::ZERO;
        let mut states = self.states().peekable();
        while let Some((from, to, status)) = states.next() {
            let last = polls.last();
            if states.peek().is_none() || last.is_none_or(|(.., earlier)| *earlier != status) {
                let at = if status == MemberStatus::Full { to } else { from };
                polls.push((at.max(last.map_or(at, |(at, ..)| *at)), previous, status));
            }
            previous = from;
        }
        let event = |(at, after, standing)| NodeEvent {
            at,
            node: self.node.clone(),
            kind: NodeEventKind::Stands { standing, after },
        };
        polls.into_iter().map(event).collect()
    }
}
