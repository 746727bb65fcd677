//! Prints a drill as plain lines with timestamps, for logs, pipes and continuous integration.

use std::io::Write;
use std::time::Duration;

use firedrill_core::event::{Event, EventKind, Progress};
use firedrill_report::plain;

use super::event_text::{Severity, Stamps, clock, describe, millis, samples};

/// How often to print throughput and latency, in drill time.
const FIGURES_EVERY: Duration = Duration::from_secs(5);

/// Writes events as lines.
#[derive(Debug)]
pub struct Lines<W> {
    out: W,
    next_figures: Duration,
    /// Whether the drill has no workload.
    real_traffic: bool,
    stamps: Stamps,
}

impl<W: Write> Lines<W> {
    /// Creates a writer that ignores write errors.
    pub fn new(out: W) -> Lines<W> {
        Lines { out, next_figures: FIGURES_EVERY, real_traffic: false, stamps: Stamps::default() }
    }

    /// Writes a line for the event, if it has a text.
    pub fn print(&mut self, event: &Event) {
        let text = match &event.kind {
            EventKind::TestOutput { name, lines } => {
                for line in lines {
                    let text = format!("{} | {line}", plain(name));
                    let _ = writeln!(self.out, "{}", self.stamps.line(event, &text));
                }
                let _ = self.out.flush();
                None
            }
            EventKind::Progress(progress) if self.is_due(progress.elapsed) => {
                Some(figures(progress))
            }
            EventKind::ProbeProgress { elapsed, latest }
                if !latest.is_empty() && self.is_due(*elapsed) =>
            {
                Some(format!("{} of observation: {}", clock(*elapsed), samples(latest)))
            }
            EventKind::Started(start) => {
                self.next_figures = FIGURES_EVERY;
                self.real_traffic = !start.header.workload.has_clients();
                describe(&event.kind, self.real_traffic).map(|(_, text)| text)
            }
            kind => describe(kind, self.real_traffic).map(|(severity, text)| match severity {
                Severity::Alarm => format!("! {text}"),
                Severity::Plain | Severity::Change => text,
            }),
        };
        if let Some(text) = text {
            let _ = writeln!(self.out, "{}", self.stamps.line(event, &text));
            let _ = self.out.flush();
        }
    }

    /// Whether the figures have to be printed at this time of the load.
    fn is_due(&mut self, elapsed: Duration) -> bool {
        let is_due = elapsed >= self.next_figures;
        while self.next_figures <= elapsed {
            self.next_figures += FIGURES_EVERY;
        }
        is_due
    }
}

/// Formats the last second's throughput and latency as one line.
pub(super) fn figures(p: &Progress) -> String {
    let all = [totals(p)].into_iter().chain(regions(p));
    all.into_iter().collect::<Vec<_>>().join("; ")
}

/// The success and the latency of each region.
pub(super) fn regions(all: &Progress) -> impl Iterator<Item = String> {
    all.regions.iter().map(|(name, own)| {
        let success = own.success.map_or("-".into(), |s| format!("{:.0}%", s.fraction() * 100.0));
        format!("{name} {success} ok, p99 {}", own.p99.map_or("-".into(), millis))
    })
}

fn totals(p: &Progress) -> String {
    let success = p.success.map_or("-".into(), |s| format!("{:.1}%", s.fraction() * 100.0));
    let [p50, p99] = [p.p50, p.p99].map(|t| t.map_or("-".into(), millis));
    format!(
        "{} of load: {:.0}/s, {success} ok, p50 {p50}, p99 {p99}, {} in flight, {} dropped",
        clock(p.elapsed),
        p.rate,
        p.in_flight,
        p.dropped,
    )
}

#[cfg(test)]
mod tests {
    use super::super::state::tests::{LOAD, at, in_the_middle, injected, progress, started};
    use super::*;
    use firedrill_record::history::{SampleValue, Steady, Time};
    use firedrill_text::quantity::Ratio;

    fn printed(events: &[Event]) -> String {
        let mut out = vec![];
        let mut lines = Lines::new(&mut out);
        events.iter().for_each(|event| lines.print(event));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn events_are_printed_with_timestamps() {
        let mut events = in_the_middle();
        events.push(injected(14_000, 1, "pause n5", Some("n5 still answers")));
        events.push(at(15_000, EventKind::Aborting("interrupted".into())));
        insta::assert_snapshot!(printed(&events), @r#"
         start  r1: local of 5 nodes in 3 zones, 2 faults in 1:00, seed 42
         start  5 nodes are ready
         start  n1 leads
         0.0 s  load begins
        10.0 s  fault 1: injecting: kill n1, n2 (dc1)
        10.0 s  fault 1: injected in 12 ms: kill n1, n2 (dc1)
        10.0 s  n1 ended as intended: signal 9
        10.0 s  n2 ended as intended: signal 9
        11.0 s  0:11 of load: 40/s, 8.0% ok, p50 2.10 ms, p99 35 ms, 4 in flight, 7 dropped
        11.4 s  n3 leads
        11.9 s  ! n5 DIED unexpectedly: signal 6
        13.0 s  ! fault 2: injected, NOT PROVEN: pause n5: n5 still answers
        14.0 s  ! ABORTING: interrupted
        "#);
    }

    #[test]
    fn drills_on_real_traffic_show_probes_instead_of_operations() {
        let EventKind::Started(mut start) = started() else { panic!() };
        start.header.workload = firedrill_record::history::WorkloadFacts::none();
        let failed = SampleValue::Fails("status 503".into());
        let latest = vec![("login".into(), failed), ("replicas".into(), SampleValue::Number(3.0))];
        let missed = Some("probe login: status 503".into());
        let elapsed = Duration::from_secs(5);
        let wait = Duration::from_secs(30);
        let mut steady =
            Steady { from: Time(0), to: Time(0), success: Ratio::new(1.0), rate: 0.0, held: false };
        let not_yet = EventKind::NotSteadyYet { steady, missed, wait };
        steady.held = true;
        let events = [
            at(0, EventKind::Started(start)),
            at(1_000, EventKind::LoadStarted(LOAD)),
            at(2_000, not_yet),
            at(3_000, EventKind::Steady(steady)),
            at(6_000, EventKind::ProbeProgress { elapsed, latest }),
            at(7_000, EventKind::LoadEnded(LOAD)),
        ];
        insta::assert_snapshot!(printed(&events), @r#"
        start  r1: local of 5 nodes in 3 zones, 2 faults in 1:00, seed 42
        0.0 s  observation begins
        1.0 s  no steady state yet: probe login: status 503; the faults wait for it, at most 30s
        2.0 s  steady state holds: the probes meet their limits
        5.0 s  0:05 of observation: login FAILS: status 503, replicas 3
        6.0 s  observation ends
        "#);
    }

    #[test]
    fn figures_are_printed_every_few_seconds() {
        let events: Vec<Event> = (1..=200).map(|i| progress(1_000 + i * 100, 500.0)).collect();
        assert_eq!(printed(&events).lines().count(), 4, "{}", printed(&events));
    }
}
