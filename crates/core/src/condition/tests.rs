//! Tests the laws of [`Condition::join`] with random conditions, and that the tests detect joins that break them.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use super::*;
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::{Bandwidth, Bytes, Cpus, Ratio, Span, Throughput};

fn link() -> impl Strategy<Value = Link> {
    let delivery = prop_oneof![
        Just(Delivery::Pass),
        Just(Delivery::Reset),
        Just(Delivery::Reject),
        Just(Delivery::Drop)
    ];
    let bandwidth = prop::option::of((1..4_u64).prop_map(|n| Bandwidth::bits(n * 1000)));
    let share = || (0..3_u8).prop_map(|n| Ratio::new(f64::from(n) / 4.0));
    let shares = (share(), share(), share(), share(), share());
    let times = (0..3_u64, 0..3_u64).prop_map(|(a, b)| (Span::millis(a), Span::millis(b)));
    (delivery, times, bandwidth, shares).prop_map(
        |(delivery, (latency, jitter), bandwidth, shares)| {
            let (loss, duplicate, corrupt, reorder, correlation) = shares;
            let timing = Link { delivery, latency, jitter, bandwidth, ..Link::default() };
            Link { loss, duplicate, corrupt, reorder, correlation, ..timing }
        },
    )
}

fn peer() -> impl Strategy<Value = Peer> {
    prop_oneof![
        Just(Peer::Clients),
        Just(Peer::Outside("db.example.com".into())),
        (1..4).prop_map(|n| Peer::Node(NodeId::new(format!("n{n}")))),
    ]
}

type Ports = BTreeMap<Peer, BTreeSet<Port>>;

fn ports() -> impl Strategy<Value = Ports> {
    let port = prop_oneof![
        Just(Port::Name("client".into())),
        (1..3_u16).prop_filter_map("from 1", |n| Some(Port::Number(n.try_into().ok()?))),
    ];
    let ports = prop::collection::btree_set(port, 1..3);
    prop::collection::btree_map(peer(), ports, 0..3)
}

fn load() -> impl Strategy<Value = Resources> {
    fn maybe<T: std::str::FromStr + Clone + std::fmt::Debug>(
        texts: &'static [&'static str],
    ) -> impl Strategy<Value = Option<T>> {
        prop::option::of(prop::sample::select(texts).prop_map(|text| text.parse().ok().unwrap()))
    }
    let share = (0..3_u8).prop_map(|n| Ratio::new(f64::from(n) / 4.0));
    let memory = (maybe::<Bytes>(&["1MiB", "2MiB"]), maybe::<Bytes>(&["1MiB", "2MiB"]));
    let disk = (maybe::<Throughput>(&["1B/s", "2B/s"]), maybe::<Throughput>(&["1B/s", "2B/s"]));
    let cpu = (0..3_u32, share, maybe::<Cpus>(&["0.5", "2"]), maybe::<u32>(&["10", "20"]));
    (cpu, memory, disk).prop_map(|(cpu, (memory, memory_limit), (read_limit, write_limit))| {
        let (cpu_workers, cpu_share, cpu_limit, process_limit) = cpu;
        Resources {
            cpu_workers,
            cpu_share,
            memory,
            cpu_limit,
            memory_limit,
            process_limit,
            read_limit,
            write_limit,
        }
    })
}

fn disk() -> impl Strategy<Value = Disk> {
    let folder = prop::sample::select(&["/a", "/b"][..]).prop_map(String::from);
    let at_most = (1..3_u64).prop_map(Bytes::mebibytes);
    prop::collection::btree_map(folder, at_most, 0..2).prop_map(|full| Disk { full })
}

fn drive() -> impl Strategy<Value = Drive> {
    let latency = prop::option::of((1..3_u64).prop_map(Span::millis));
    (latency, any::<[bool; 4]>()).prop_map(|(latency, [is_off, is_damaged, blocks, fails])| Drive {
        is_off,
        is_damaged,
        stall: Stall { latency, blocks, fails },
    })
}

fn links() -> impl Strategy<Value = BTreeMap<Peer, Link>> {
    // `Links` must not contain healthy entries.
    prop::collection::btree_map(peer(), link(), 0..3).prop_map(|mut map| {
        map.retain(|_, link| *link != Link::default());
        map
    })
}

fn condition() -> impl Strategy<Value = Condition> {
    let life = prop_oneof![
        Just(Life::Running),
        Just(Life::Paused),
        Just(Life::Evicted),
        Just(Life::Stopped),
        Just(Life::Killed),
    ];
    let argv = |text: &str| vec![text.to_string()];
    let command = (0..3).prop_map(move |n| UserCommand {
        inside: None,
        timeout: None,
        inject: argv(&format!("inject{n}")),
        prove: argv("prove"),
        heal: argv("heal"),
    });
    let commands = prop::collection::btree_set(command, 0..3);
    let links = (links(), links(), ports(), ports(), any::<bool>(), link(), link()).prop_map(
        |(from, to, ports_from, ports_to, confined, from_others, to_others)| Links {
            from,
            to,
            ports_from,
            ports_to,
            confined,
            from_others,
            to_others,
            ..Links::default()
        },
    );
    let links = (links, self::links(), ports()).prop_map(|(links, to, ports)| {
        let ports = ports.into_values().flatten().collect();
        links.join(Links { to, ..Links::default() }.only_on(&ports))
    });
    let clock = prop::sample::select(&["0s", "5s", "-5s", "-7s"][..])
        .prop_map(|skew| skew.parse::<ClockSkew>().unwrap());
    let resolution = prop_oneof![
        Just(Resolution::Wrong([192, 0, 2, 1].into())),
        Just(Resolution::Error),
        Just(Resolution::Silence),
    ];
    let name = prop::sample::select(&["*", "*.a", "b"][..]).prop_map(|n| n.parse().unwrap());
    let dns = prop::collection::btree_map(name, resolution, 0..2).prop_map(|names| Dns { names });
    let folder_stalls = prop::collection::btree_map("/[ab]", drive().prop_map(|d| d.stall), 0..2);
    let node_faults = (disk(), (drive(), folder_stalls), clock, dns, commands);
    let release =
        prop::option::of("[ab]").prop_map(|image| Release { image, ..Release::default() });
    let version = prop::collection::btree_set((0..2_u32, release), 0..3).prop_map(Version);
    let life = (life, any::<bool>(), any::<bool>(), version, calls(), any::<[bool; 4]>());
    (life, links, load(), node_faults, machine(), controller()).prop_map(
        |(life, links, load, (disk, drive, clock, dns, commands), machine, controller)| Condition {
            life: life.0,
            expect_refusal: life.1,
            recreate: life.2,
            version: life.3,
            calls: life.4,
            is_fenced: life.5[0],
            is_silent: life.5[1],
            stays_down: life.5[2],
            is_out_of_memory: life.5[3],
            links,
            load,
            disk,
            drive: drive.0,
            folder_stalls: drive.1,
            clock,
            dns,
            machine,
            controller,
            commands,
        },
    )
}

fn calls() -> impl Strategy<Value = Calls> {
    let to =
        |name: &str| Dependency { name: name.into(), server: Server::Host("h".into()), port: None };
    let fault = "[ab]".prop_map(move |name| {
        let (method, path, share, latency) = Default::default();
        CallFault { to: to(&name), method, path, share, latency, action: CallAction::Hang }
    });
    let watch = "[ab]".prop_map(move |name| Watch {
        to: to(&name),
        mark: "m".into(),
        key: None,
        paths: [].into(),
    });
    let proxied = prop::collection::btree_set("[ab]".prop_map(move |name| to(&name)), 0..2);
    (prop::collection::btree_set(fault, 0..2), prop::collection::btree_set(watch, 0..2), proxied)
        .prop_map(|(faults, watches, proxied)| Calls { faults, watches, proxied, decryption: None })
}

fn machine() -> impl Strategy<Value = Machine> {
    let closed = prop_oneof![Just(Closed::Open), Just(Closed::Machine), Just(Closed::Zone)];
    let power = prop_oneof![Just(Power::On), Just(Power::Cut), Just(Power::Off)];
    let effect = prop_oneof![Just(TaintEffect::NoSchedule), Just(TaintEffect::NoExecute)];
    let taint = effect.prop_map(|effect| Taint { key: "k".into(), value: String::new(), effect });
    let taints = prop::collection::btree_set(taint, 0..2);
    (closed, taints, power).prop_map(|(closed, taints, power)| Machine { closed, taints, power })
}

fn controller() -> impl Strategy<Value = Controller> {
    let replicas = prop::option::of(0..3_u32);
    (replicas, any::<bool>()).prop_map(|(replicas, rollout)| Controller { replicas, rollout })
}

/// Returns true if no fault in `a` is stronger than in `b`.
fn is_at_most(a: &Condition, b: &Condition) -> bool {
    let link = |a: &Link, b: &Link| {
        let narrower = match (a.bandwidth, b.bandwidth) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(a), Some(b)) => b <= a,
        };
        let shares = |l: &Link| [l.loss, l.duplicate, l.corrupt, l.reorder, l.correlation];
        let rarer = shares(a).iter().zip(shares(b)).all(|(a, b)| *a <= b);
        let times = a.latency <= b.latency && a.jitter <= b.jitter;
        a.delivery <= b.delivery && times && narrower && rarer
    };
    let links = |a: &BTreeMap<Peer, Link>, b: &BTreeMap<Peer, Link>| {
        a.iter().all(|(peer, l)| link(l, b.get(peer).unwrap_or(&Link::default())))
    };
    let ports = |a: &Ports, b: &Ports| {
        let none = BTreeSet::new();
        a.iter().all(|(peer, ports)| ports.is_subset(b.get(peer).unwrap_or(&none)))
    };
    let full = |a: &Disk, b: &Disk| {
        a.full.iter().all(|(folder, room)| b.full.get(folder).is_some_and(|more| room <= more))
    };
    a.life <= b.life
        && a.expect_refusal <= b.expect_refusal
        && is_load_at_most(&a.load, &b.load)
        && full(&a.disk, &b.disk)
        && a.clock.magnitude() <= b.clock.magnitude()
        && a.dns.names.iter().all(|(name, held)| b.dns.names.get(name) >= Some(held))
        && ports(&a.links.ports_from, &b.links.ports_from)
        && ports(&a.links.ports_to, &b.links.ports_to)
        && a.links.ports().iter().all(|p| links(&a.links.on_port(p).to, &b.links.on_port(p).to))
        && links(&a.links.from, &b.links.from)
        && links(&a.links.to, &b.links.to)
        && a.calls.faults.is_subset(&b.calls.faults)
        && a.calls.proxied.is_subset(&b.calls.proxied)
        && a.calls.watches.is_subset(&b.calls.watches)
        && a.commands.is_subset(&b.commands)
        && a.machine.closed <= b.machine.closed
        && a.machine.power <= b.machine.power
        && a.machine.taints.is_subset(&b.machine.taints)
        && a.controller.rollout <= b.controller.rollout
        && a.recreate <= b.recreate
        && a.version.0.is_subset(&b.version.0)
        && match (a.controller.replicas, b.controller.replicas) {
            (None, _) => true,
            (Some(a), b) => b.is_some_and(|b| b <= a),
        }
}

/// Returns true if no field of `a` is a stronger fault than in `b`.
fn is_load_at_most(a: &Resources, b: &Resources) -> bool {
    fn wider<T: PartialOrd>(a: &Option<T>, b: &Option<T>) -> bool {
        a.as_ref().is_none_or(|a| b.as_ref().is_some_and(|b| b <= a))
    }
    // Without `..`: a new field must be compared here.
    let Resources {
        cpu_workers,
        cpu_share,
        memory,
        cpu_limit,
        memory_limit,
        process_limit,
        read_limit,
        write_limit,
    } = a;
    *cpu_workers <= b.cpu_workers
        && *cpu_share <= b.cpu_share
        && *memory <= b.memory
        && wider(cpu_limit, &b.cpu_limit)
        && wider(memory_limit, &b.memory_limit)
        && wider(process_limit, &b.process_limit)
        && wider(read_limit, &b.read_limit)
        && wider(write_limit, &b.write_limit)
}

type Join = fn(Condition, Condition) -> Condition;

/// Returns the law that a join breaks for these conditions, if any.
fn broken_law(join: Join, a: &Condition, b: &Condition, c: &Condition) -> Option<&'static str> {
    let joined = |a: &Condition, b: &Condition| join(a.clone(), b.clone());
    let ab = joined(a, b);
    match () {
        _ if ab != joined(b, a) => Some("commutative"),
        _ if joined(&ab, c) != joined(a, &joined(b, c)) => Some("associative"),
        _ if joined(a, a) != *a => Some("idempotent"),
        _ if joined(a, &Condition::default()) != *a => Some("default is neutral"),
        _ if !is_at_most(a, &ab) || !is_at_most(b, &ab) => Some("never weaker than either side"),
        _ => None,
    }
}

/// Searches for a broken law with many random conditions.
fn search(join: Join) -> Result<(), String> {
    let config = Config { cases: 512, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(
        config,
        proptest::test_runner::TestRng::deterministic_rng(
            proptest::test_runner::RngAlgorithm::ChaCha,
        ),
    );
    let law = |(a, b, c): (Condition, Condition, Condition)| match broken_law(join, &a, &b, &c) {
        None => Ok(()),
        Some(law) => Err(TestCaseError::fail(law)),
    };
    runner.run(&(condition(), condition(), condition()), law).map_err(|error| error.to_string())
}

#[test]
fn join_obeys_its_laws() {
    search(Condition::join).unwrap();
}

#[test]
fn join_where_larger_bandwidth_wins_is_detected() {
    fn larger_wins(a: Condition, b: Condition) -> Condition {
        let mut joined = a.clone().join(b.clone());
        for (peer, link) in &mut joined.links.to {
            let limit = |c: &Condition| c.links.to.get(peer).and_then(|l| l.bandwidth);
            link.bandwidth = limit(&a).max(limit(&b));
        }
        joined
    }
    let error = search(larger_wins).unwrap_err();
    assert!(error.contains("never weaker"), "{error}");
}

#[test]
fn join_that_adds_delays_is_detected() {
    fn adds(a: Condition, b: Condition) -> Condition {
        let mut joined = a.clone().join(b.clone());
        for (peer, link) in &mut joined.links.from {
            let delay =
                |c: &Condition| c.links.from.get(peer).map_or(Duration::ZERO, |l| l.latency.0);
            link.latency = Span(delay(&a) + delay(&b));
        }
        joined
    }
    let error = search(adds).unwrap_err();
    assert!(error.contains("idempotent"), "{error}");
}

#[test]
fn join_where_later_fault_wins_is_detected() {
    fn later_wins(a: Condition, b: Condition) -> Condition {
        if b.life == Life::Running { Condition { life: a.life, ..b } } else { b }
    }
    assert!(search(later_wins).is_err());
}

#[test]
fn join_that_drops_user_commands_is_detected() {
    fn forgets(a: Condition, b: Condition) -> Condition {
        let shared = a.commands.intersection(&b.commands).cloned().collect();
        Condition { commands: shared, ..a.join(b) }
    }
    assert!(search(forgets).is_err());
}

#[test]
fn join_where_larger_limit_wins_is_detected() {
    fn larger_wins(a: Condition, b: Condition) -> Condition {
        let memory_limit = a.load.memory_limit.max(b.load.memory_limit);
        let joined = a.join(b);
        Condition { load: Resources { memory_limit, ..joined.load }, ..joined }
    }
    assert!(search(larger_wins).unwrap_err().contains("never weaker"));
}

#[test]
fn join_that_keeps_only_common_ports_is_detected() {
    fn both(a: Condition, b: Condition) -> Condition {
        let ours = a.links.ports_to.clone();
        let mut joined = a.join(b.clone());
        joined.links.ports_to.retain(|peer, ports| {
            ours.contains_key(peer) && b.links.ports_to.contains_key(peer) && !ports.is_empty()
        });
        joined
    }
    assert!(search(both).is_err());
}

#[test]
fn condition_survives_serialization() {
    let mut runner = TestRunner::deterministic();
    let law = |mut condition: Condition| {
        let text = serde_json::to_string(&condition).unwrap();
        condition.calls.proxied.clear(); // agents get these as routes
        prop_assert_eq!(serde_json::from_str::<Condition>(&text).unwrap(), condition, "{}", text);
        Ok(())
    };
    runner.run(&condition(), law).unwrap();
}
