//! Whether the programs have used the system during a fault, as far as the traffic shows that.
//!
//! The traffic lacks the attempts that a stopped node has refused. So a program that waits or retries shows only
//! before and after the fault, and only a long silence shows that it has not tried.

use std::time::Duration;

use crate::times::intervals::length;
use crate::times::window::Window;
use firedrill_record::history::run::NodeState;
use firedrill_record::history::test_programs::TestProgram;
use firedrill_record::history::traffic::{Party, TrafficSample};
use firedrill_record::history::{NodeEventKind, Record, Time};

/// A request that was sent this long before a fault may still wait during it.
const LEAD: Duration = Duration::from_secs(1);
/// A program with a back-off returns about as long after the heal as the fault has lasted, within these limits.
const RETURN_TIME: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];
/// The new agent of a container counts only from the next reading, and reports at the one after that.
const AGENT_START: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Usage {
    Unused,
    Unknown,
    Used,
}

pub(super) fn during(record: &Record, program: &TestProgram, fault: &Window) -> Usage {
    // A command may act on anything, such as the program's own files.
    if program.node.is_some() || fault.fault.kind().is_command() || !shows_programs(record) {
        return Usage::Unknown;
    }
    let time = fault.time();
    let samples = record.traffic.around(program.from, program.to).0;
    let of_programs = || samples.iter().filter(|sample| has_caller(sample, is_program));
    if of_programs().any(|sample| sample.from < time.end && sample.to > time.start - LEAD)
        && of_programs().any(|sample| sample.to > time.start)
    {
        return Usage::Used;
    }

    let Some(heal) = &fault.fault.healed else { return Usage::Unknown };
    // A program may also reach the nodes through another host, such as a proxy.
    let is_silent = |from: Time, until: Time| {
        let mut within = samples.iter().filter(|sample| sample.to > from && sample.from < until);
        !within.any(|sample| has_caller(sample, |caller| caller.node().is_none()))
    };
    let returned_by = heal.effective + length(&time).clamp(RETURN_TIME[0], RETURN_TIME[1]);
    let is_unused = if sees_attempts(record, fault) {
        is_silent(time.start - LEAD, time.end)
    } else if program.to > returned_by {
        is_silent(program.from, returned_by)
    } else {
        // It has succeeded after the heal, and no attempt has ever reached a node.
        let seen_from = heal.effective + unseen_after_heal(record, fault);
        program.to >= seen_from && is_silent(program.from, program.to)
    };
    if is_unused { Usage::Unused } else { Usage::Unknown }
}

/// How long after its heal the traffic of a fault's nodes may be missing.
fn unseen_after_heal(record: &Record, fault: &Window) -> Duration {
    let has_agent = |node| record.header.layout().abilities_at(node).has_containers;
    if fault.fault.nodes.iter().any(has_agent) { AGENT_START } else { Duration::ZERO }
}

/// Whether the nodes of a fault still get each connection.
fn sees_attempts(record: &Record, fault: &Window) -> bool {
    let changes = record.changes.iter().filter(|change| change.fault == fault.fault.id);
    let mut states = changes.filter_map(|change| change.state).peekable();
    states.peek().is_some() && states.all(|state| state == NodeState::Degraded)
}

/// Whether the traffic was measured, and firedrill had no clients of its own, which look the same.
fn shows_programs(record: &Record) -> bool {
    let mut events = record.nodes.iter().chain(record.groups.iter().flat_map(|one| &one.events));
    let has_own_clients = record.header.workload.has_clients()
        || record.probe_samples().next().is_some()
        || events.any(|event| event.kind == NodeEventKind::Leads);
    let is_whole = |sample: &TrafficSample| {
        sample.reading.unmeasured.is_empty() && sample.reading.stopped.is_empty()
    };
    !has_own_clients && record.traffic.samples.iter().any(is_whole)
}

fn is_program(caller: &Party) -> bool {
    *caller == Party::Clients || caller.is_other_process()
}

fn has_caller(sample: &TrafficSample, is_selected: impl Fn(&Party) -> bool) -> bool {
    sample.reading.flows.iter().any(|(route, _)| is_selected(&route.caller))
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::run::NodeChange;
    use firedrill_record::history::traffic::{Reading, Route, Volume};
    use firedrill_testkit::records::{kill, ms, record};

    /// A program runs for 20 s, and has traffic in these seconds. The fault lasts from 3.5 s to 5.5 s.
    fn usage(seconds: &[u32], is_measured: bool) -> Usage {
        usage_with(seconds, is_measured, NodeState::Down, 20e3, "local")
    }

    /// The same for another fault, and a program that ends at this time.
    fn usage_with(
        seconds: &[u32],
        is_measured: bool,
        state: NodeState,
        end: f64,
        target: &str,
    ) -> Usage {
        let mut run = record("requests");
        run.header.workload.client = "none".into();
        run.header.target = target.into();
        run.faults.push(kill(0, ms(3500.0), ms(5500.0)));
        run.changes.push(NodeChange::new(0, "n1".into(), Some(state), String::new()));
        for second in 0..20 {
            let mut reading = Reading::default();
            let route = Route::new(Party::Clients, Party::Node("n1".into()), 80);
            reading.flows.extend(seconds.contains(&second).then(|| (route, Volume::default())));
            reading.unmeasured.extend((!is_measured).then(|| "n1".into()));
            let from = f64::from(second) * 1e3;
            run.traffic.samples.push(TrafficSample::new(ms(from), ms(from + 1e3), reading));
        }
        let mut program = TestProgram::default();
        program.to = ms(end);
        during(&run, &program, &Window::all(&run).next().unwrap())
    }

    #[test]
    fn program_that_works_or_waits_during_a_fault_has_used_the_system() {
        assert_eq!([usage(&[4], true), usage(&[2, 12], true)], [Usage::Used; 2]);
    }

    #[test]
    fn only_a_long_measured_silence_shows_that_it_has_not() {
        assert_eq!([usage(&[9, 10], true), usage(&[], true)], [Usage::Unused; 2]);
        let unknown = [usage(&[6], true), usage(&[0, 12], true), usage(&[9], false)];
        assert_eq!(unknown, [Usage::Unknown; 3]);
    }

    #[test]
    fn program_that_ends_without_any_traffic_has_not_used_it() {
        let after_heal = |seconds| usage_with(seconds, true, NodeState::Down, 6.9e3, "local");
        assert_eq!([after_heal(&[]), after_heal(&[6])], [Usage::Unused, Usage::Unknown]);
        assert_eq!(usage_with(&[], true, NodeState::Down, 6.9e3, "docker"), Usage::Unknown);
    }

    #[test]
    fn slow_node_would_have_seen_an_attempt() {
        assert_eq!(usage_with(&[0, 6], true, NodeState::Degraded, 20e3, "local"), Usage::Unused);
    }
}
