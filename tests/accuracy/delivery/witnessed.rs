//! Compares the shipped drills of delivery with subscribers that share no code with firedrill.
//!
//! Each of firedrill's subscribers has a witness with the same channel, first node and backoff. The two cannot
//! disconnect and return at the same instant, so their losses may differ by the messages between those instants.

use std::collections::{BTreeMap, BTreeSet};
use std::time::UNIX_EPOCH;

use firedrill_record::history::deliveries::{Subscriber, SubscriberEvent};
use firedrill_record::history::run::find_history;
use firedrill_record::history::{Call, Key, Message, Record};
use firedrill_testkit::witness::file;

use super::{Drill, SHORT};

/// How long a message or a subscription may be on its way, in addition to the longest lag before the fault. In seconds.
const TRANSIT: f64 = 0.1;

/// What a subscriber or a witness has observed. Times are seconds since the start of the drill.
#[derive(Debug, Default)]
struct Observations {
    /// The messages, as in `2-17-4`.
    received: BTreeSet<String>,
    subscribed: Vec<f64>,
    disconnected: Vec<f64>,
    gaps: usize,
}

impl Observations {
    /// The end of the first subscription and the start of the last one, if there were several.
    fn absence(&self) -> Option<[f64; 2]> {
        let [first, .., last] = self.subscribed[..] else { return None };
        Some([*self.disconnected.iter().find(|at| **at > first)?, last])
    }
}

/// An acknowledged message.
struct Publication {
    key: Key,
    name: String,
    sent: f64,
    acknowledged: f64,
}

fn message_name(key: Key, message: Message) -> String {
    format!("{key}-{}-{}", message.sender, message.sequence)
}

fn publications(record: &Record) -> Vec<Publication> {
    let acknowledged = record.operations.iter().filter(|operation| operation.outcome.is_ok());
    let all = acknowledged.filter_map(|operation| {
        let Call::Append { key, message } = operation.call else { return None };
        let sent = operation.invoked.as_secs_f64();
        let acknowledged = operation.returned?.as_secs_f64();
        Some(Publication { key, name: message_name(key, message), sent, acknowledged })
    });
    all.collect()
}

/// Returns a subscriber's first node, and its observations.
fn read_subscriber(subscriber: &Subscriber) -> (Option<String>, Observations) {
    let received = subscriber.deliveries.iter().map(|d| message_name(d.key, d.message)).collect();
    let mut first_node = None;
    let mut all = Observations { received, ..Observations::default() };
    for (at, event) in &subscriber.events {
        match event {
            SubscriberEvent::Subscribed { node } => {
                first_node = first_node.or_else(|| node.clone());
                all.subscribed.push(at.as_secs_f64());
            }
            SubscriberEvent::Disconnected { .. } => all.disconnected.push(at.as_secs_f64()),
            SubscriberEvent::Gap(_) => all.gaps += 1,
            _ => {}
        }
    }
    (first_node, all)
}

/// Returns the observations of the witnesses, by channel and first node.
fn read_witnesses(log: &str, record: &Record) -> BTreeMap<(Key, String), Observations> {
    let start = humantime::parse_rfc3339(&record.header.began).unwrap();
    let start = start.duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
    let mut all = BTreeMap::<(Key, String), Observations>::new();
    for line in log.lines() {
        let fields: Vec<&str> = line.split(' ').collect();
        let [key, node, at, event] = fields[..] else { continue };
        let witness = all.entry((key.parse().unwrap(), node.to_string())).or_default();
        let at = at.parse::<f64>().unwrap() - start;
        match event {
            "up" => witness.subscribed.push(at),
            "down" => witness.disconnected.push(at),
            "gap" => witness.gaps += 1,
            text => witness.received.extend(text.split_once('m').map(|(_, name)| name.to_string())),
        }
    }
    all
}

/// Asserts that each subscriber lacks as many messages as its witness, and that the report counts them. Returns the
/// number of deliveries that the witnesses lack.
fn assert_agrees_with_witnesses(drill: &Drill) -> usize {
    let run = Record::read(&find_history(&drill.home.run_folder()).unwrap()).unwrap();
    let witnesses = read_witnesses(&drill.home.read("witness.log"), &run);
    let publications = publications(&run);
    let transit = TRANSIT + drill.figure("lag_steady_max_ms") as f64 / 1e3;
    let mut missing = 0;
    let mut witnessed = 0;
    let mut gaps = 0;
    for subscriber in &run.subscriptions.as_ref().unwrap().subscribers {
        let (node, observed) = read_subscriber(subscriber);
        let witness = &witnesses[&(subscriber.key, node.unwrap())];
        let due: Vec<&Publication> = publications
            .iter()
            .filter(|p| p.key == subscriber.key && p.sent >= observed.subscribed[0])
            .collect();
        missing += due.iter().filter(|p| !observed.received.contains(&p.name)).count();

        let common = || due.iter().filter(|p| p.sent >= witness.subscribed[0] + transit);
        let [ours, theirs] = [&observed, witness].map(|party| {
            let lacking = common().filter(|p| !party.received.contains(&p.name));
            lacking.map(|p| p.name.as_str()).collect::<BTreeSet<_>>()
        });
        let absences = observed.absence().zip(witness.absence());
        let is_uncertain = |p: &Publication| {
            let mut instants = absences.into_iter().flat_map(|(a, b)| a.into_iter().zip(b));
            instants
                .any(|(a, b)| p.acknowledged >= a.min(b) - transit && p.sent <= a.max(b) + transit)
        };
        let tolerance = common().filter(|p| is_uncertain(p)).count();
        let difference = ours.symmetric_difference(&theirs).count();
        assert!(difference <= tolerance, "{ours:?}, the witness lacks {theirs:?}; {absences:?}");
        let is_vacuous = !ours.is_empty() && tolerance == common().count();
        assert!(!is_vacuous, "nothing was compared: {absences:?}");
        witnessed += theirs.len();
        gaps += witness.gaps;
    }
    println!("subscribers lack {missing} deliveries, and their witnesses {witnessed}");
    assert_eq!(drill.figure("missing_deliveries") + drill.figure("missing_in_gaps"), missing);
    assert_eq!(drill.figure("acknowledged_messages"), publications.len());
    assert_eq!(drill.figure("announced_gaps"), gaps);
    assert_eq!(missing > 0, witnessed > 0);
    witnessed
}

/// A shipped scenario, and its nodes that have subscribers.
struct System {
    server: &'static str,
    scenario: &'static str,
    nodes: &'static [&'static str],
}

impl System {
    /// Runs the drill with witnesses, and asserts that it fails exactly if they lack messages.
    /// `witness`: their protocol, their number of channels, and their backoff.
    fn drill(&self, witness: &str, settings: &[&str], code: i32) -> Option<Drill> {
        let drill = Drill::new(self.server)?;
        let nodes = self.nodes.iter().map(|node| format!("{node}={{nodes.{node}.client}}"));
        let mut command = vec!["python3".to_string(), file("subscribers.py").display().to_string()];
        command.extend(witness.split(' ').map(String::from).chain(nodes));
        let start = format!("initialize=[{{run: {command:?}}}]");
        let stop = "teardown=[{run: [sh, -c, 'kill $(cat witness.pid) || true']}]";
        drill.run(self.scenario, &[settings, &[start.as_str(), stop]].concat(), code);
        assert_eq!(assert_agrees_with_witnesses(&drill) > 0, code == 1);
        Some(drill)
    }
}

const CHAT: System = System {
    server: "redis-server",
    scenario: "scenarios/chat/gateway-killed.yaml",
    nodes: &["gateway1", "gateway2"],
};

const MOSQUITTO: System = System {
    server: "mosquitto",
    scenario: "scenarios/mosquitto/restart.yaml",
    nodes: &["broker"],
};

const NATS: System = System {
    server: "nats-server",
    scenario: "scenarios/nats/leader-killed.yaml",
    nodes: &["n1", "n2", "n3"],
};

#[test]
fn chat_without_a_stream_misses_messages() {
    let settings = [SHORT, &["target.local.groups.gateway.command.4=pubsub"]].concat();
    let Some(drill) = CHAT.drill("chat 2 4", &settings, 1) else { return };
    assert_eq!(drill.case()["code"], "missed-message");
    assert_eq!(drill.figure("lost_messages"), 0);
}

#[test]
fn jetstream_survives_the_loss_of_its_leader() {
    let settings = [SHORT, &["workload.reconnect={}", "faults.0.for=10s", "recover=3s"]].concat();
    NATS.drill("jetstream 2 0.2", &settings, 0);
}

mod long {
    use super::*;

    const SYNAPSE: System = System {
        server: "synapse_homeserver",
        scenario: "scenarios/matrix/sync-restart.yaml",
        nodes: &["synapse"],
    };

    #[test]
    fn synapse_resumes_without_a_gap() {
        SYNAPSE.drill("matrix 2 0.5", &[], 0);
    }

    #[test]
    fn synapse_announces_what_its_timeline_lacks() {
        let settings = ["workload.reconnect={backoff: 30s, jitter: 0%}"];
        let Some(drill) = SYNAPSE.drill("matrix 2 30", &settings, 1) else { return };
        assert_eq!(drill.case()["code"], "too-many-gaps");
        assert_eq!(drill.figure("announced_gaps"), drill.figure("subscribers"));
        assert_eq!(drill.figure("missing_deliveries"), 0);
    }

    #[test]
    fn chat_resumes_from_a_stream() {
        CHAT.drill("chat 2 4", SHORT, 0);
    }

    #[test]
    fn chat_delivers_while_both_gateways_are_replaced() {
        let deploy = "faults.0.inject={deploy: {group: gateway, env: {RELEASE: '2'}, pause: 3s}}";
        CHAT.drill("chat 2 0.2", &[SHORT, &["workload.reconnect={}", deploy]].concat(), 0);
    }

    #[test]
    fn mosquitto_keeps_sessions_across_a_restart() {
        MOSQUITTO.drill("mqtt 2 4", SHORT, 0);
    }

    #[test]
    fn mosquitto_without_persistence_loses_messages() {
        let killed =
            ["target.local.command.3=persistence false", "faults.0.inject={kill: {nodes: broker}}"];
        let Some(drill) = MOSQUITTO.drill("mqtt 2 4", &[SHORT, &killed].concat(), 1) else {
            return;
        };
        assert_eq!(drill.case()["code"], "lost-message");
    }

    #[test]
    fn core_nats_misses_messages() {
        let core = [
            "workload.client=nats",
            "faults.0.inject.kill.nodes=one",
            "faults.0.for=6s",
            "recover=2s",
            "checks.0.delivery.within=5s",
        ];
        let Some(drill) = NATS.drill("nats 2 4", &[SHORT, &core].concat(), 1) else { return };
        // The node may die after it has acknowledged a message, and before it has passed it on.
        let code =
            if drill.figure("lost_messages") > 0 { "lost-message" } else { "missed-message" };
        assert_eq!(drill.case()["code"], code);
        assert!(drill.figure("missed_messages") > 0);
    }
}
