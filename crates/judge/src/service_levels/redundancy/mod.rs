//! Whether all members are healthy and caught up again in time after each heal, even if clients were served
//! throughout. A system that has permanently lost a member looks healthy until it loses the next one.
//!
//! The time counts from the start of the heal, or of the last heal if faults overlap, because a heal may itself wait
//! until a member is ready. It ends when all members are caught up and stay so in every poll until the next injection
//! or the last poll. The resolution is the time since the previous poll.
//!
//! If a heal is not proven, only members whose process started after it can fail the check, because the fault may
//! still affect the others. A member that was not caught up before the first fault was not lost because of the
//! faults.

mod text;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::claims::claim::{self, Evaluation};
use crate::claims::return_time::{Period, Seen};
use crate::times::heals::Heals;
use crate::times::member_status::{MemberOutcome, MemberStatuses};
use crate::times::window::{first_injection, next_injection};
use crate::{Code, Measurement, Verdict, spec};
use firedrill_record::history::{
    Change, FaultKind, FaultSpan, MemberStatus, NodeEventKind, Record, Time,
};
use firedrill_record::inventory::NodeId;

/// Compares the time until all members are caught up with the limit.
#[derive(Debug)]
pub struct Redundancy(pub spec::Redundancy);

/// The result for one fault.
struct FaultResult<'a> {
    fault: &'a FaultSpan,
    evaluation: Evaluation,
    outcome: RedundancyOutcome<'a>,
}

/// How the members developed after a fault. Times count from the heal.
enum RedundancyOutcome<'a> {
    NotInjected,
    NotHealed,
    /// Another fault was active until the end.
    Overlapped,
    /// The state of this member is unknown, for this reason.
    Unknown(&'a NodeId, &'a str),
    /// All members were caught up after `elapsed`. `last`: the last one to catch up, and its previous state.
    Back {
        elapsed: Duration,
        resolution: Duration,
        last: Option<(&'a NodeId, &'a MemberStatus)>,
    },
    /// All members were caught up after this time at the latest; later faults are included.
    AtMost(Duration),
    /// The next fault or the last poll came after this time.
    TooShort {
        left: Duration,
        before_fault: bool,
    },
    /// These members were not caught up after `waited`.
    NotBack {
        members: Vec<MissingMember<'a>>,
        waited: Duration,
    },
}

/// A member that is not caught up.
struct MissingMember<'a> {
    member: &'a NodeId,
    since: Time,
    /// Its last known state.
    status: &'a MemberStatus,
    /// When and how its process died after that. This is the most frequent cause.
    died: Option<(Time, &'a str)>,
}

/// An interval without an active fault.
#[derive(Clone, Copy)]
struct QuietInterval {
    /// From when the time of the members counts. It is not later than `from`.
    origin: Time,
    from: Time,
    to: Time,
}

/// The state of the members in a quiet interval.
enum ClusterState<'a> {
    /// All members are caught up since `at`. `last`: the last one to catch up, and its previous state.
    Back { at: Time, resolution: Duration, last: Option<(&'a NodeId, &'a MemberStatus)> },
    /// These members are not caught up.
    NotBack(Vec<MissingMember<'a>>),
    /// The state of this member is unknown, for this reason.
    Unknown(&'a NodeId, &'a str),
}

impl<'a> FaultResult<'a> {
    /// Returns the time until all members were caught up, and its resolution.
    fn elapsed(&self) -> Option<(Duration, Duration)> {
        match self.outcome {
            RedundancyOutcome::Back { elapsed, resolution, .. } => Some((elapsed, resolution)),
            _ => None,
        }
    }

    /// Returns the member that decides the result, if there is one.
    fn object(&self) -> Option<&'a NodeId> {
        match &self.outcome {
            RedundancyOutcome::Unknown(member, _) => Some(member),
            _ => self.lost().first().copied(),
        }
    }

    /// Returns the members that were not caught up in time.
    fn lost(&self) -> Vec<&'a NodeId> {
        match &self.outcome {
            RedundancyOutcome::Back { last, .. } if self.evaluation == Code::RedundancyTooSlow => {
                last.iter().map(|(member, _)| *member).collect()
            }
            RedundancyOutcome::NotBack { members, .. } => {
                members.iter().map(|lost| lost.member).collect()
            }
            _ => vec![],
        }
    }
}

impl Redundancy {
    /// Measures a record.
    pub fn measure(&self, record: &Record, heals: &Heals) -> Measurement {
        if record.faults.is_empty() {
            return Measurement::new(Code::NoFault, text::NO_FAULT);
        }
        let Some(statuses) = MemberStatuses::from_record(record) else {
            return Measurement::new(Code::MembersNotPolled, text::NOT_POLLED);
        };
        let evaluator = Evaluator { record, heals, statuses, within: self.0.within.0 };
        let results: Vec<FaultResult> =
            record.faults.iter().map(|fault| evaluator.check_fault(fault)).collect();
        evaluator.summarize(&results)
    }
}

struct Evaluator<'a> {
    record: &'a Record,
    heals: &'a Heals,
    statuses: MemberStatuses<'a>,
    within: Duration,
}

impl<'a> Evaluator<'a> {
    fn check_fault(&self, fault: &'a FaultSpan) -> FaultResult<'a> {
        let result = |code: Code, outcome| FaultResult { fault, evaluation: code.into(), outcome };
        if fault.injected.is_none() {
            return result(Code::FaultNotInjected, RedundancyOutcome::NotInjected);
        }
        let Some(healed) = &fault.healed else {
            return result(Code::FaultNotHealed, RedundancyOutcome::NotHealed);
        };
        let Some(quiet) = self.quiet(healed.effective) else {
            return result(Code::FaultsOverlap, RedundancyOutcome::Overlapped);
        };
        let period = Period::among_faults(self.record, quiet.origin, self.statuses.until);
        let time = period.time_until_back(self.within, |_, end| self.observe(quiet, end));
        let violation = match &time.detail {
            RedundancyOutcome::NotBack { members, .. } => self.failure_code(healed, members),
            _ => Code::RedundancyTooSlow,
        };
        let outcome = match time.most {
            Some(most) if time.includes_later_faults => RedundancyOutcome::AtMost(most),
            _ => time.detail,
        };
        FaultResult { fault, evaluation: time.claim.judge(violation), outcome }
    }

    /// Examines the first quiet interval since `first` that lasts until `end`.
    fn observe(&self, first: QuietInterval, end: Time) -> Seen<RedundancyOutcome<'a>> {
        let mut all = std::iter::successors(Some(first), |quiet| self.quiet(quiet.to));
        let Some(quiet) = all.find(|quiet| quiet.to >= end) else {
            return Seen::nothing(Code::FaultsOverlap, RedundancyOutcome::Overlapped);
        };
        let left = quiet.to.since(quiet.from);
        let poll_interval = self.statuses.poll_interval;
        // The last poll before the next fault may be one interval old.
        let before_fault = quiet.to < self.statuses.until;
        let observed_until = if before_fault { quiet.to - poll_interval } else { quiet.to };
        match self.cluster_state(quiet) {
            ClusterState::Unknown(member, reason) => {
                Seen::nothing(Code::MemberStateUnknown, RedundancyOutcome::Unknown(member, reason))
            }
            ClusterState::Back { at, resolution, last } if left >= poll_interval => {
                let elapsed = at.since(quiet.origin);
                Seen::back(
                    at - resolution,
                    at,
                    RedundancyOutcome::Back { elapsed, resolution, last },
                )
            }
            ClusterState::NotBack(members) if observed_until > quiet.origin + self.within => {
                let waited = quiet.to.since(quiet.origin);
                let outcome = RedundancyOutcome::NotBack { members, waited };
                Seen::not_back(observed_until, Code::TooShort, outcome)
            }
            _ => Seen::nothing(Code::TooShort, RedundancyOutcome::TooShort { left, before_fault }),
        }
    }

    /// Returns the first interval without an active fault since this heal, or `None`.
    fn quiet(&self, healed: Time) -> Option<QuietInterval> {
        let mut from = healed;
        loop {
            let mut still = self.record.faults.iter().filter_map(|f| {
                let injected = f.injected.as_ref()?.issued <= from;
                let end = f.healed.as_ref().map(|h| h.effective);
                (injected && end.is_none_or(|end| end > from)).then_some(end)
            });
            match still.next() {
                Some(end) => from = end?,
                None => break,
            }
        }
        let next = next_injection(self.record, from);
        let until = self.statuses.until;
        let origins = self.record.faults.iter().filter_map(|fault| self.origin(fault, from));
        let origin = origins.max().unwrap_or(from);
        Some(QuietInterval { origin, from, to: next.map_or(until, |next| next.min(until)) })
    }

    /// From when the members' time counts after a fault. `None`: its heal was not complete at `by`.
    fn origin(&self, fault: &FaultSpan, by: Time) -> Option<Time> {
        let heal = fault.healed.as_ref().filter(|heal| heal.effective <= by)?;
        // These heals take members down or replace their data, so they are a part of the fault.
        let is_part_of_fault =
            matches!(fault.kind(), FaultKind::Deploy | FaultKind::RolloutRestart)
                || fault.kind().is_restore()
                || self.heals.failback_end(fault).is_some();
        Some(if is_part_of_fault || heal.unproven.is_some() { heal.effective } else { heal.issued })
    }

    fn cluster_state(&self, quiet: QuietInterval) -> ClusterState<'a> {
        let mut lost = vec![];
        let mut unknown = None;
        let mut back = (quiet.origin, self.statuses.poll_interval, None);
        for member in self.statuses.members() {
            match self.statuses.outcome(member, quiet.origin, quiet.to) {
                MemberOutcome::Unknown(reason) => unknown = Some((member, reason)),
                MemberOutcome::NotFull { since, last_status } => {
                    let died = self.death(member, since);
                    lost.push(MissingMember { member, since, status: last_status, died });
                }
                MemberOutcome::Full { at, resolution, before } if at > back.0 => {
                    back = (at, resolution, before.map(|before| (member, before.status)));
                }
                MemberOutcome::Full { .. } => {}
            }
        }
        match (lost.is_empty(), unknown) {
            (false, _) => ClusterState::NotBack(lost),
            (true, Some((member, reason))) => ClusterState::Unknown(member, reason),
            (true, None) => ClusterState::Back { at: back.0, resolution: back.1, last: back.2 },
        }
    }

    /// Returns the code for members that are not back: whether the system is responsible.
    fn failure_code(&self, healed: &Change, members: &[MissingMember]) -> Code {
        let first = first_injection(self.record).unwrap_or_default();
        let mut lost = members.iter().filter(|l| self.statuses.was_full(l.member, first));
        let started = |member: &NodeId| {
            let after = self.record.nodes.iter().filter(|e| e.at >= healed.issued);
            after.filter(|e| e.node == *member).any(|e| e.kind == NodeEventKind::Started)
        };
        match lost.clone().next() {
            None => Code::AlreadyDegraded,
            Some(_) if healed.unproven.is_none() => Code::MemberNotRestored,
            Some(_) if lost.any(|l| started(l.member)) => Code::MemberNotRestored,
            Some(_) => Code::FaultNotProven,
        }
    }

    /// Returns when and how a member's process died since this time, unless it was started again.
    fn death(&self, member: &NodeId, since: Time) -> Option<(Time, &'a str)> {
        let mut events = self.record.nodes.iter().filter(|e| e.at >= since && e.node == *member);
        events.rfind(|e| is_of_process(&e.kind)).and_then(|e| match &e.kind {
            NodeEventKind::Died(cause) => Some((e.at, cause.as_str())),
            _ => None,
        })
    }

    /// Combines the results of all faults. The deciding one gives the summary, and the others are evidence.
    fn summarize(&self, results: &[FaultResult]) -> Measurement {
        let clock = self.record.clock();
        let slowest = results.iter().filter_map(FaultResult::elapsed).max();
        let (evaluation, deciding) = claim::combine(results, |result| result.evaluation);
        let lacks_states = evaluation.rank() == Verdict::Inconclusive && self.has_unknown_member();
        let client =
            if lacks_states { Some(self.record.header.workload.client.as_str()) } else { None };
        let summary = text::summary(self.record, deciding, slowest, self.within, client);
        let mut measured =
            Measurement::new(evaluation, summary).during(deciding.map(|result| result.fault));
        measured.object = deciding.and_then(FaultResult::object).map(NodeId::to_string);

        if let Some(elapsed) = slowest {
            add_figures(&mut measured, "redundancy", elapsed);
        }
        for result in results {
            if let Some(elapsed) = result.elapsed() {
                let name = format!("fault{}_redundancy", result.fault.number());
                add_figures(&mut measured, &name, elapsed);
            }
        }

        let other_faults = results
            .iter()
            .filter(|result| deciding.is_none_or(|deciding| deciding.fault.id != result.fault.id))
            .map(|result| text::line(clock, result, self.within));
        let lost: BTreeSet<&NodeId> = results.iter().flat_map(FaultResult::lost).collect();
        let events_of_lost = lost
            .into_iter()
            .flat_map(|member| text::member_events(self.record, &self.statuses, member));
        measured.with_evidence(other_faults.chain(events_of_lost))
    }

    /// Whether the outcome of some member is unknown even with the polls of the whole drill.
    fn has_unknown_member(&self) -> bool {
        self.statuses.members().any(|member| {
            let outcome = self.statuses.outcome(member, Time(0), Time(u64::MAX));
            matches!(outcome, MemberOutcome::Unknown(_))
        })
    }
}

/// Adds a time and its resolution as figures, in milliseconds.
fn add_figures(
    measured: &mut Measurement,
    name: &str,
    (elapsed, resolution): (Duration, Duration),
) {
    measured.figures.insert(format!("{name}_ms"), elapsed.as_secs_f64() * 1e3);
    measured.figures.insert(format!("{name}_resolution_ms"), resolution.as_secs_f64() * 1e3);
}

/// Whether the event concerns the process, not the member's role in the system.
fn is_of_process(kind: &NodeEventKind) -> bool {
    !matches!(kind, NodeEventKind::Leads | NodeEventKind::Noticed(_) | NodeEventKind::Stands { .. })
}
