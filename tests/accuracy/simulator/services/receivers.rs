//! A chat that accepts each message, and whose subscribers feel a fault in different ways.

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use firedrill::check::{Code, Finding, Verdict};
use firedrill::workload::Error;
use firedrill::workload::client::subscriber::{History, Inbox, Subscriber};
use firedrill_judge::key_figures::{KeyFigures, Metric};
use firedrill_record::history::deliveries::{Listing, Stored};
use firedrill_record::history::{Call, Key, Message, Record, Reply};
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::platform::{Behavior, Platform};
use crate::simulator::dice::Dice;
use crate::simulator::{Millis, NEVER, drill, duration, millis};

/// Each test draws the rate, the rooms and the random losses this often.
const SEEDS: u64 = 6;
const FAULT: &str = "faults: [{at: 8s, for: 20s, inject: {kill: {nodes: n1}}}]";
/// The time between two looks of a subscriber at the log.
const STEP: Millis = 10.0;

/// What the subscribers get. Times count from the first injection.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Pattern {
    /// Those of every second room cannot connect for this time, and then get a replay.
    Away(Millis),
    /// They stay connected, and get the messages of this time at its end.
    Stalls(Millis),
    /// All get their messages this much later while the fault lasts.
    Lags(Millis),
    /// All get their messages in batches, this far apart.
    Polls(Millis),
    /// Each misses half of the messages of this time.
    Split(Millis),
    /// Each misses this share of all messages.
    Lossy(f64),
    /// None gets the messages of this time. The server has no history.
    Drops(Millis),
    /// The same, although its history has them.
    DropsStored(Millis),
    /// Its history loses the messages of this time before the fault, which all subscribers have received.
    Forgets(Millis),
    /// It stores each copy of a message.
    KeepsCopies,
    /// It drops only the copies of the messages that it has got since the last injection.
    ForgetsIds,
}

use Pattern::*;

#[derive(Clone, Copy)]
struct Entry {
    key: Key,
    message: Message,
    at: Millis,
}

struct Chat {
    pattern: Pattern,
    log: Mutex<Vec<Entry>>,
    injected_at: Mutex<Millis>,
    /// The seed of the next subscriber.
    seed: AtomicU64,
}

impl Behavior for Chat {
    fn execute(&self, platform: &Platform, call: &Call, _: Millis) -> Reply {
        let Call::Append { key, message } = *call else { panic!("not a message: {call:?}") };
        let injected_at = platform.faults().first().map_or(NEVER, |fault| fault.start);
        *self.injected_at.lock().unwrap() = injected_at;
        let at = platform.now();
        let is_remembered = |entry: &Entry| match self.pattern {
            KeepsCopies => false,
            ForgetsIds => at < injected_at || entry.at >= injected_at,
            _ => true,
        };
        let mut log = self.log.lock().unwrap();
        if !log.iter().any(|entry| entry.message == message && is_remembered(entry)) {
            log.push(Entry { key, message, at });
        }
        Reply::Done
    }

    fn subscriber(self: Arc<Self>, platform: &Platform, key: Key) -> Box<dyn Subscriber> {
        let cursor = self.log.lock().unwrap().len();
        let dice = Dice::new(self.seed.fetch_add(1, Ordering::Relaxed));
        Box::new(Connection { chat: self, platform: platform.clone(), key, cursor, dice })
    }

    fn history(
        self: Arc<Self>,
        _: Option<&firedrill::inventory::NodeId>,
    ) -> Option<Box<dyn History>> {
        matches!(self.pattern, DropsStored(_) | Forgets(_)).then(|| Box::new(Archive(self)) as _)
    }
}

struct Archive(Arc<Chat>);

impl History for Archive {
    fn read(&mut self, key: Key, _: bool) -> BoxFuture<'_, Result<Listing, Error>> {
        let injected_at = *self.0.injected_at.lock().unwrap();
        let length = if let Forgets(length) = self.0.pattern { length } else { 0.0 };
        let forgotten = injected_at - length..injected_at;
        let log = self.0.log.lock().unwrap();
        let kept = log.iter().filter(|entry| entry.key == key && !forgotten.contains(&entry.at));
        let stored = Stored::All(kept.map(|entry| entry.message).collect());
        Box::pin(async move { Ok(Listing::new(key, stored)) })
    }
}

struct Connection {
    chat: Arc<Chat>,
    platform: Platform,
    key: Key,
    /// The position in the log.
    cursor: usize,
    dice: Dice,
}

impl Connection {
    /// Whether a time lies within this `length` after the first injection.
    fn is_within(&self, length: Millis, at: Millis) -> bool {
        self.platform
            .faults()
            .first()
            .is_some_and(|fault| (0.0..length).contains(&(at - fault.start)))
    }

    fn is_away(&self) -> bool {
        let Away(length) = self.chat.pattern else { return false };
        self.key.is_multiple_of(2) && self.is_within(length, self.platform.now())
    }

    fn is_due(&self, entry: &Entry) -> bool {
        let now = self.platform.now();
        match self.chat.pattern {
            Stalls(length) => !self.key.is_multiple_of(2) || !self.is_within(length, now),
            Lags(lag) => !self.is_within(20_000.0, entry.at) || now >= entry.at + lag,
            Polls(interval) => entry.at < now - now % interval,
            _ => true,
        }
    }

    fn misses(&mut self, entry: &Entry) -> bool {
        match self.chat.pattern {
            Split(length) => self.is_within(length, entry.at) && self.dice.chance(0.5),
            Lossy(share) => self.dice.chance(share),
            Drops(length) | DropsStored(length) => self.is_within(length, entry.at),
            _ => false,
        }
    }
}

impl Subscriber for Connection {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(async move {
            if !self.is_away() {
                inbox.confirm();
            }
            while !self.is_away() {
                let next = self.chat.log.lock().unwrap().get(self.cursor).copied();
                let Some(entry) = next.filter(|entry| self.is_due(entry)) else {
                    sleep(duration(STEP)).await;
                    continue;
                };
                self.cursor += 1;
                if entry.key == self.key && !self.misses(&entry) {
                    inbox.deliver(entry.key, entry.message);
                    inbox.end_batch(None);
                }
            }
            Err(Error::NoNodes)
        })
    }
}

/// A drill with its judgement.
struct Drilled {
    run: Record,
    verdict: Verdict,
    /// By the name of the case.
    findings: Vec<(String, Finding)>,
    /// The figure of the history, in milliseconds.
    outage: Millis,
    description: String,
}

impl Drilled {
    fn finding(&self, name: &str) -> &Finding {
        let found = self.findings.iter().find(|(other, _)| other == name);
        &found.unwrap_or_else(|| panic!("no case {name}: {}", self.description)).1
    }

    #[track_caller]
    fn expect(&self, name: &str, code: Code) {
        assert_eq!(self.finding(name).code, code, "{name}: {}", self.description);
    }

    #[track_caller]
    fn expect_pass(&self) {
        assert_eq!(self.verdict, Verdict::Pass, "{}", self.description);
    }

    fn drain(&self) -> Millis {
        let drained = self.run.subscriptions.as_ref().unwrap().drained.unwrap();
        millis(drained) - millis(self.run.load.unwrap().ended.unwrap())
    }
}

/// Drills a pattern with each seed. `workload`: further fields of that. `rest`: further sections of the scenario.
fn drills(pattern: Pattern, workload: &str, rest: &str) -> Vec<Drilled> {
    (0..SEEDS).map(|seed| drill_once(seed, pattern, workload, rest)).collect()
}

fn drill_once(seed: u64, pattern: Pattern, workload: &str, rest: &str) -> Drilled {
    let dice = &mut Dice::new(seed);
    let rate = dice.between(10.0, 50.0);
    let keys = dice.pick(&[1, 2, 4]);
    let faults = if rest.contains("faults:") { "" } else { FAULT };
    let yaml = format!(
        "name: simulated
seed: {seed}
target: {{local: {{zones: {{dc1: 3}}}}}}
workload: {{client: store, model: messages, rate: {rate}/s, keys: {keys}, subscribers: 3, {workload}}}
{faults}
{rest}"
    );
    let chat = Arc::new(Chat {
        pattern,
        log: Mutex::default(),
        injected_at: Mutex::new(NEVER),
        seed: AtomicU64::new(seed << 16),
    });
    let (drill, ()) = drill::run(&yaml, None, |all| Platform::new(all, chat), |_| ());
    let judgement = drill::judge(&drill.run, &drill.checks);
    let figures = KeyFigures::of_run(&drill.run, &drill.checks, &judgement.cases);
    let outage = figures.get(Metric::Recovery).map_or(NEVER, |figure| figure.value);
    let lines =
        judgement.cases.iter().map(|case| format!("{}: {}", case.name, case.finding.summary));
    let description = format!("{pattern:?}\n{yaml}\n{}", lines.collect::<Vec<_>>().join("\n"));
    let findings = judgement.cases.into_iter().map(|case| (case.name, case.finding)).collect();
    Drilled { run: drill.run, verdict: judgement.verdict, findings, outage, description }
}

#[test]
fn outage_of_subscribers_is_the_one_figure() {
    let checks = "checks: [recovery: {within: 10s}, recovery: {within: 10s, of: publish}, \
                  recovery: {within: 10s, of: receive}]";
    // A subscriber tries again after at most 2 s.
    for (pattern, range, code) in [
        (Away(3_000.0), 2_400.0..5_500.0, Code::Ok),
        (Stalls(3_000.0), 2_000.0..3_500.0, Code::Ok),
        (Drops(3_000.0), 2_500.0..3_500.0, Code::Ok),
        (Lags(1_500.0), 0.0..2_000.0, Code::Ok),
        (Polls(2_000.0), 0.0..500.0, Code::Ok),
        (Away(14_000.0), 13_400.0..16_500.0, Code::RecoveryTooSlow),
        (Stalls(14_000.0), 13_000.0..14_500.0, Code::RecoveryTooSlow),
        (Split(14_000.0), 13_000.0..14_500.0, Code::RecoveryTooSlow),
        (Away(20_500.0), 19_900.0..23_000.0, Code::NotRecovered),
    ] {
        for drilled in drills(pattern, "", &format!("check_data: false\n{checks}")) {
            drilled.expect("recovery", code);
            drilled.expect("recovery of receive", code);
            drilled.expect("recovery of publish", Code::Ok);
            let Drilled { outage, description, .. } = &drilled;
            assert!(range.contains(outage), "{outage}: {description}");
            assert_eq!(
                drilled.finding("recovery").figures["recovery_ms"],
                *outage,
                "{description}"
            );
        }
    }
}

#[test]
fn subscribers_that_are_offline_by_plan_are_no_outage() {
    for drilled in drills(Lossy(0.0), "offline: {}", "checks: [recovery: {within: 1s}]") {
        drilled.expect_pass();
        assert!(drilled.outage < 250.0, "{}", drilled.description);
    }
}

#[test]
fn at_most_once_excuses_only_the_losses_of_the_fault_and_of_the_steady_state() {
    let checks =
        "checks: [delivery: {guarantee: at-most-once}, reconnect: {within: 10s, from: heal}]";
    for rest in [checks.to_string(), format!("duration: 45s\n{checks}")] {
        for drilled in drills(Split(NEVER), "", &rest) {
            drilled.expect("delivery", Code::MissedMessage);
            drilled.expect("reconnect", Code::NotReconnected);
        }
        for pattern in [Split(20_000.0), Split(23_000.0), Drops(21_000.0)] {
            drills(pattern, "", &rest).iter().for_each(Drilled::expect_pass);
        }
    }
    let rest = "checks: [delivery: {guarantee: at-most-once}]";
    for share in [0.01, 0.05, 0.2] {
        drills(Lossy(share), "", rest).iter().for_each(Drilled::expect_pass);
    }
}

#[test]
fn next_fault_waits_for_the_subscribers() {
    let kill = "for: 2s, inject: {kill: {nodes: n1}}";
    for rest in [
        format!("faults: [{{at: 8s, {kill}}}, {{after: previous, {kill}}}]"),
        format!(
            "steady_state: {{before: each}}\nfaults: [{{at: 8s, {kill}}}, {{at: 14s, {kill}}}]"
        ),
    ] {
        for pattern in [Away(15_000.0), Split(15_000.0)] {
            for drilled in drills(pattern, "", &format!("{rest}\ncheck_data: false")) {
                let starts = drilled.run.faults.iter().flat_map(|fault| &fault.injected);
                let starts: Vec<_> = starts.map(|change| millis(change.issued)).collect();
                let pause = starts[1] - starts[0];
                assert!((15_000.0..23_000.0).contains(&pause), "{pause}: {}", drilled.description);
            }
        }
    }
}

#[test]
fn load_continues_until_the_subscribers_stop_missing_messages() {
    let rest = "check_data: false\nrecover: 3s\nchecks: [recovery: {within: 30s, from: heal}]";
    drills(Split(40_000.0), "", rest).iter().for_each(Drilled::expect_pass);
    for drilled in drills(Split(NEVER), "", rest) {
        drilled.expect("recovery", Code::NotRecovered);
    }
}

#[test]
fn data_loss_limits_the_lost_messages_and_delivery_allows_them() {
    let rest = "checks: [data-loss: {at_most: 5s}]";
    for pattern in [Lossy(0.0), Drops(3_000.0), Split(3_000.0), Forgets(3_000.0)] {
        drills(pattern, "", rest).iter().for_each(Drilled::expect_pass);
    }
    for pattern in [Drops(8_000.0), Forgets(7_000.0)] {
        for drilled in drills(pattern, "", rest) {
            drilled.expect("data-loss", Code::DataLossTooHigh);
            drilled.expect("delivery", Code::Ok);
        }
    }
    for drilled in drills(Split(NEVER), "", "duration: 40s\nchecks: [data-loss: {at_most: 60s}]") {
        drilled.expect("data-loss", Code::TooShort);
    }
    for drilled in drills(DropsStored(3_000.0), "", rest) {
        drilled.expect("data-loss", Code::Ok);
        drilled.expect("delivery", Code::LostMessage);
    }
    for drilled in drills(Drops(3_000.0), "", "checks: [delivery, data-loss: {at_most: 5s}]") {
        drilled.expect("delivery", Code::LostMessage);
    }
}

#[test]
fn lost_messages_propose_a_limit_that_passes() {
    let line = "data-loss: {at_most: 10s}";
    for drilled in drills(Drops(6_000.0), "", "check_data: true") {
        let evidence = &drilled.finding("delivery").evidence;
        assert!(evidence[0].ends_with(line), "{evidence:?}");
    }
    let rest = format!("check_data: true\nchecks: [{line}]");
    drills(Drops(6_000.0), "", &rest).iter().for_each(Drilled::expect_pass);
}

#[test]
fn copies_are_sent_without_a_lost_answer_and_across_a_fault() {
    let workload = "retries: {max: 3, backoff: 200ms, resend: true}";
    let rest = "checks: [delivery: {guarantee: exactly-once}, availability: {at_least: 100%}, \
                latency: {p99: 50ms}]";
    drills(Lossy(0.0), workload, rest).iter().for_each(Drilled::expect_pass);
    for pattern in [KeepsCopies, ForgetsIds] {
        for drilled in drills(pattern, workload, rest) {
            drilled.expect("delivery", Code::Duplicate);
        }
    }
}

#[test]
fn drain_is_short_unless_messages_are_missing_or_copies_forbidden() {
    for (pattern, fields, range) in [
        (Lossy(0.0), "guarantee: at-least-once", 1_000.0..2_000.0),
        (Lossy(0.0), "guarantee: exactly-once", 60_000.0..61_000.0),
        (Drops(1_000.0), "from: heal", 45_000.0..61_000.0),
    ] {
        let drilled =
            drill_once(1, pattern, "", &format!("checks: [delivery: {{within: 60s, {fields}}}]"));
        assert!(range.contains(&drilled.drain()), "{}: {}", drilled.drain(), drilled.description);
        assert_ne!(drilled.verdict, Verdict::Inconclusive, "{}", drilled.description);
    }
}
