//! The regular subscribers in load generators: their part there, and what the runner keeps of them.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Options;
use super::attempt::{Member, START_INTERVAL};
use super::history::fill_gaps;
use super::recording::{Recording, STALL};
use crate::client::Driver;
use crate::client::subscriber::Status;
use crate::error::GeneratorError;
use crate::{Clock, Error, Share, Sink};
use firedrill_core::secret::scrub;
use firedrill_record::history::deliveries::{Entry, SubscriberEvent};
use firedrill_record::history::{Message, Time};

/// Runs the regular subscribers in other processes.
pub trait RemoteSubscribers: Send + Sync {
    /// Starts them. Their observations go to the collector.
    fn start(
        &self,
        options: &Options,
        collector: Collector,
    ) -> BoxFuture<'_, Result<(), GeneratorError>>;
    /// Ends them. Fails unless the collector has got all observations.
    fn stop(&self) -> BoxFuture<'_, Result<(), GeneratorError>>;
    /// Until when the collector has all observations.
    fn complete_until(&self) -> Time;
}

/// The part of a subscriber's state that does not follow from its observations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Details {
    ignored: Option<String>,
    mistake: Option<String>,
    open_gaps: u32,
}

/// The subscribers of one generator. Dropping this value disconnects them.
pub(crate) struct SubscriberShare {
    recording: Arc<Recording>,
    /// Their numbers, each with what the runner knows.
    reported: Vec<(u32, Details)>,
    _tasks: JoinSet<()>,
}

impl SubscriberShare {
    pub fn start(
        options: &Options,
        share: Share,
        driver: &dyn Driver,
        sink: Arc<dyn Sink>,
        clock: Clock,
    ) -> Result<SubscriberShare, Error> {
        let recording = Arc::new(Recording::new(options.keys, options.each, sink, clock));
        let mut tasks = JoinSet::new();
        let mut reported = vec![];
        tasks.spawn(Arc::clone(&recording).run());
        for number in (0..options.online()).filter(|number| share.has(*number)) {
            let key = number / options.each;
            let mut member = Member::new(driver, (number, key), options, &recording)?;
            fill_gaps(&mut member, key).map(|task| tasks.spawn(task));
            tasks.spawn(async move {
                sleep(START_INTERVAL * number).await;
                member.stay_subscribed().await;
            });
            reported.push((number, Details::default()));
        }
        Ok(SubscriberShare { recording, reported, _tasks: tasks })
    }

    /// Passes all observations to the sink, and returns the details that have changed.
    pub fn flush(&mut self) -> Vec<(u32, Details)> {
        let all = self.recording.observations.lock();
        let changed = self.reported.iter_mut().filter_map(|(number, known)| {
            let Status { ignored, mistake, open_gaps, .. } = &all.statuses[*number as usize];
            let [ignored, mistake] = [ignored.clone(), mistake.as_ref().map(Error::to_string)]
                .map(|text| Some(scrub(&text?).into()));
            let details = Details { ignored, mistake, open_gaps: *open_gaps };
            (std::mem::replace(known, details.clone()) != details).then_some((*number, details))
        });
        let changed = changed.collect();
        drop(all);
        self.recording.flush(|_| None);
        changed
    }
}

/// Adds the observations of generators to those of the runner.
pub struct Collector {
    pub(super) recording: Arc<Recording>,
    /// The number of subscribers of each channel.
    pub(super) each: u32,
}

impl std::fmt::Debug for Collector {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str("Collector")
    }
}

impl Collector {
    /// `convert` turns a time of the generator into one of the runner.
    pub(crate) fn add(
        &self,
        entries: Vec<Entry>,
        details: Vec<(u32, Details)>,
        convert: impl Fn(Time) -> Time,
    ) {
        let mut stalls = vec![];
        let mut all = self.recording.observations.lock();
        for entry in entries {
            match entry {
                Entry::Events(events) => {
                    for (number, at, mut event) in events {
                        let at = convert(at);
                        let status = &mut all.statuses[number as usize];
                        match &mut event {
                            SubscriberEvent::Subscribed { .. } => status.subscribed_at = Some(at),
                            SubscriberEvent::Filled { from, .. } => *from = convert(*from),
                            SubscriberEvent::Disconnected { reason, .. } => {
                                status.subscribed_at = None;
                                status.last_error = Some(Error::InGenerator(reason.clone()));
                            }
                            _ => {}
                        }
                        all.events.push((number, at, event));
                    }
                }
                Entry::Deliveries(rows) => {
                    for (number, at, key, sender, sequence) in rows {
                        if key == number / self.each {
                            all.statuses[number as usize].last_message =
                                Some(Message { sender, sequence });
                        }
                        all.deliveries.push((number, convert(at), key, sender, sequence));
                    }
                }
                Entry::Cursors(cursors) => {
                    for one in cursors {
                        all.add_cursor(one.subscriber, convert(one.at), one.message, &one.text);
                    }
                }
                Entry::Stall(from, to) => stalls.push(Entry::Stall(convert(from), convert(to))),
                _ => {}
            }
        }
        for (number, Details { ignored, mistake, open_gaps }) in details {
            let status = &mut all.statuses[number as usize];
            status.ignored = ignored;
            status.open_gaps = open_gaps;
            status.mistake = mistake.map(Error::InGenerator);
        }
        drop(all);
        stalls.into_iter().for_each(|stall| self.recording.flush(|_| Some(stall)));
    }

    /// Notes how late the observations between two times can have been recorded.
    pub(crate) fn note_delay(&self, from: Time, to: Time, delay: Duration) {
        if delay >= STALL {
            self.recording.flush(|_| Some(Entry::Stall(from.min(to - delay), to)));
        }
    }
}
