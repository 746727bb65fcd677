//! Writes the events of a drill to its record. The record has no other source.

use std::path::Path;

use firedrill_core::event::{Event, EventKind, Start};
use firedrill_core::secret::{scrub, scrub_bytes};
use firedrill_record::history::deliveries::{self, SubscriberEvent};
use firedrill_record::history::file::{self, HistoryError};
use firedrill_record::history::run::{self, Entry, HISTORY_FILE};
use firedrill_report::changes;
use firedrill_text::quantity::Span;

/// Writes the record of one drill, with secrets redacted.
#[derive(Debug)]
pub struct Recorder {
    history: file::Writer,
    run: run::Writer,
    deliveries: deliveries::Writer,
    run_failure: Option<HistoryError>,
}

impl Recorder {
    /// Creates the record's files in a folder, for the drill with this first event. Fails if they exist.
    pub fn create(folder: &Path, start: &Start) -> Result<Recorder, HistoryError> {
        let path = folder.join(HISTORY_FILE);
        let history = file::Writer::create_filtered(&path, &start.header, scrub_bytes)?;
        let run = run::Writer::create(folder, scrub_bytes)?;
        let deliveries = deliveries::Writer::new(folder);
        Ok(Recorder { history, run, deliveries, run_failure: None })
    }

    /// Writes an event, if the record keeps it. The line is in the file when this function returns.
    pub fn write(&mut self, Event { at, kind }: Event) {
        let history = &self.history;
        match kind {
            EventKind::Started(start) => {
                start.faults.iter().for_each(|fault| history.fault(fault));
                start.notes.into_iter().for_each(|note| self.append(Entry::Note(note)));
                start.groups.into_iter().for_each(|group| self.append(Entry::Group(group)));
                if !start.requests.is_empty() {
                    self.append(Entry::Requests(start.requests));
                }
            }
            EventKind::Stage(name) => self.append(Entry::Stage { at, name }),
            EventKind::Step(step) => self.append(Entry::Step(step)),
            EventKind::LoadStarted(load)
            | EventKind::LoadMoved(load)
            | EventKind::LoadEnded(load) => history.load(load),
            EventKind::Invoked { id, invocation } => history.invoked_as(id, invocation),
            EventKind::Returned { id, outcome } => history.returned(id, at, outcome),
            EventKind::Dropped => history.dropped(at),
            EventKind::Observed(entry) => self.observe(entry),
            EventKind::Sample(sample) => history.sample(&sample),
            EventKind::Fact(fact) => history.fact(&fact),
            EventKind::Steady(steady) => history.steady(steady),
            EventKind::Admitted(fault)
            | EventKind::Healed(fault)
            | EventKind::HealMeasured(fault) => history.fault(&fault),
            EventKind::Injected { fault, conditions } => {
                history.fault(&fault);
                let changes = changes::of_fault(&fault, &conditions.unwrap_or_default());
                self.append(Entry::Changes(changes));
            }
            EventKind::Node(event) | EventKind::MemberState(event) => history.node(&event),
            EventKind::GroupMember { group, event, .. } => {
                self.append(Entry::GroupMember { group, event });
            }
            EventKind::GroupOperation { group, operation } => {
                self.append(Entry::GroupOperation { group, operation })
            }
            EventKind::Protection(observation) => self.append(Entry::Protection(observation)),
            EventKind::Traffic(observation) => self.append(Entry::Traffic(observation)),
            EventKind::Disk(observation) => self.append(Entry::Disk(observation)),
            EventKind::Deploy(step) => self.append(Entry::Deploy(step)),
            EventKind::Runbook(fact) => self.append(Entry::Runbook(fact)),
            EventKind::Geography(fact) => self.append(Entry::Geography(fact)),
            EventKind::Calls(observation) => self.append(Entry::Calls(observation)),
            EventKind::ServiceImitated(reason) => self.append(Entry::ServiceImitated(reason)),
            EventKind::ShortWait(reason) => self.append(Entry::ShortWait(reason)),
            EventKind::Invariant(result) => self.append(Entry::Invariant(result)),
            EventKind::Test(program) => self.append(Entry::Test(*program)),
            EventKind::Spared(spared) => self.append(Entry::Spared(spared)),
            EventKind::Cluster(observation) => self.append(Entry::Cluster(observation)),
            EventKind::ToleratedStall(length) => self.append(Entry::ToleratedStall(Span(length))),
            EventKind::Note(note) => self.append(Entry::Note(note)),
            EventKind::Size { sample, .. } => self.append(Entry::Size(sample)),
            EventKind::Action(action) => self.append(Entry::Action(action)),
            EventKind::Series(faults) => self.append(Entry::Series(faults)),
            EventKind::FailingNode(fact) => self.append(Entry::FailingNode(fact)),
            EventKind::CrashLoop(fact) => self.append(Entry::CrashLoop(fact)),
            EventKind::MildFault(fact) => self.append(Entry::MildFault(fact)),
            EventKind::Image(node, image) => self.append(Entry::Image(node, image)),
            EventKind::Logins(logins) => self.append(Entry::Logins(logins)),
            EventKind::FaultText { id, text } => self.append(Entry::FaultText(id, text)),
            EventKind::Hypothesis { id, text } => self.append(Entry::Hypothesis(id, text)),
            EventKind::Ended(end) => history.end(&end),
            EventKind::NodesReady(_)
            | EventKind::NotSteadyYet { .. }
            | EventKind::Postponed { .. }
            | EventKind::Injecting { .. }
            | EventKind::Healing { .. }
            | EventKind::Progress(_)
            | EventKind::Status(_)
            | EventKind::TestOutput { .. }
            | EventKind::Addresses(_)
            | EventKind::ProbeProgress { .. }
            | EventKind::NotRecoveredYet { .. }
            | EventKind::Observing { .. }
            | EventKind::NotBackYet { .. }
            | EventKind::Subscribed { .. }
            | EventKind::Draining { .. }
            | EventKind::Aborting(_)
            | EventKind::WaitingForMembers { .. }
            | EventKind::FinalReads { .. }
            | EventKind::CleanedUp { .. } => {}
        }
    }

    /// See [`file::Writer::hold`].
    pub fn hold(&self, is_held: bool) {
        self.history.hold(is_held);
    }

    fn append(&mut self, entry: Entry) {
        if self.run_failure.is_none() {
            self.run_failure = self.run.write(&entry).err();
        }
    }

    /// Redacts only texts, because a short secret could also match a number.
    fn observe(&mut self, mut entry: deliveries::Entry) {
        if let deliveries::Entry::Events(events) = &mut entry {
            for (.., event) in events {
                if let SubscriberEvent::Disconnected { reason, .. } | SubscriberEvent::Gap(reason) =
                    event
                {
                    *reason = scrub(reason).into();
                }
            }
        }
        if self.run_failure.is_none() {
            self.run_failure = self.deliveries.write(&entry).err();
        }
    }

    /// Describes the error that stopped the writing, if any, such as a full disk.
    pub fn failure(&self) -> Option<String> {
        self.history.failure().as_ref().or(self.run_failure.as_ref()).map(ToString::to_string)
    }
}
