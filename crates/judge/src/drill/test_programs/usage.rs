//! Whether the programs have used the system during a fault, as far as the traffic shows that.
//!
//! The traffic lacks the attempts that a stopped node has refused. So a program that waits or retries shows only
//! before and after the fault, and only a long silence shows that it has not tried.

use std::time::Duration;

use crate::times::intervals::length;
use crate::times::window::Window;
use firedrill_record::history::run::Run;
use firedrill_record::history::test_programs::TestProgram;
use firedrill_record::history::traffic::{Party, TrafficSample};
use firedrill_record::history::{FaultKind, NodeEventKind};

/// A request that was sent this long before a fault may still wait during it.
const LEAD: Duration = Duration::from_secs(1);
/// A program with a back-off returns about as long after the heal as the fault has lasted, within these limits.
const RETURN_TIME: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Usage {
    Unused,
    Unknown,
    Used,
}

pub(super) fn during(run: &Run, program: &TestProgram, fault: &Window) -> Usage {
    // A command may act on anything, such as the program's own files.
    if program.node.is_some() || fault.fault.kind() == FaultKind::Command || !shows_programs(run) {
        return Usage::Unknown;
    }
    let time = fault.time();
    let samples = run.traffic.around(program.from, program.to).0;
    let of_programs = || samples.iter().filter(|sample| has_caller(sample, is_program));
    if of_programs().any(|sample| sample.from < time.end && sample.to > time.start - LEAD)
        && of_programs().any(|sample| sample.to > time.start)
    {
        return Usage::Used;
    }

    let Some(heal) = &fault.fault.healed else { return Usage::Unknown };
    let returned_by = heal.effective + length(&time).clamp(RETURN_TIME[0], RETURN_TIME[1]);
    // A program may also reach the nodes through another host, such as a proxy.
    let mut earlier = samples.iter().filter(|sample| sample.from < returned_by);
    let is_silent = !earlier.any(|sample| has_caller(sample, |caller| caller.node().is_none()));
    if is_silent && program.to > returned_by { Usage::Unused } else { Usage::Unknown }
}

/// Whether the traffic was measured, and firedrill had no clients of its own, which look the same.
fn shows_programs(run: &Run) -> bool {
    let mut events = run.record.nodes.iter().chain(run.groups.iter().flat_map(|one| &one.events));
    let has_own_clients = run.record.header.workload.has_clients()
        || run.record.probe_samples().next().is_some()
        || events.any(|event| event.kind == NodeEventKind::Leads);
    let is_whole = |sample: &TrafficSample| {
        sample.reading.unmeasured.is_empty() && sample.reading.stopped.is_empty()
    };
    !has_own_clients && run.traffic.samples.iter().any(is_whole)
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
    use crate::fixtures::{kill, ms, record};
    use firedrill_record::history::traffic::{Reading, Route, Volume};

    /// A program runs for 20 s, and has traffic in these seconds. The fault lasts from 3.5 s to 5.5 s.
    fn usage(seconds: &[u32], is_measured: bool) -> Usage {
        let mut run = Run::from(record("requests"));
        run.record.header.workload.client = "none".into();
        run.record.faults.push(kill(0, ms(3500.0), ms(5500.0)));
        for second in 0..20 {
            let mut reading = Reading::default();
            let route = Route::new(Party::Clients, Party::Node("n1".into()), 80);
            reading.flows.extend(seconds.contains(&second).then(|| (route, Volume::default())));
            reading.unmeasured.extend((!is_measured).then(|| "n1".into()));
            let from = f64::from(second) * 1e3;
            run.traffic.samples.push(TrafficSample::new(ms(from), ms(from + 1e3), reading));
        }
        let mut program = TestProgram::default();
        program.to = ms(20e3);
        during(&run, &program, &Window::all(&run.record).next().unwrap())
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
}
