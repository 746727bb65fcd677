//! Tests for DNS faults: they affect the matching queries and no others.

use std::io::{ErrorKind, Read};
use std::net::IpAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use firedrill::agent::network::protocol::{Done, LookUp, Order};
use firedrill::condition::{Dns, Resolution};
use rustix::process::Signal;

use crate::namespaces::*;
use crate::resolver::*;

/// The address of Docker's embedded resolver, as processes in a container see it.
const EMBEDDED: &str = "127.0.0.11";
/// The port on which it really listens.
const EMBEDDED_PORT: u16 = 41_153;

/// An excerpt of the NAT rules that Docker creates for it.
const EMBEDDED_RULES: &str = "table ip nat {
    chain output {
        type nat hook output priority -100;
        ip daddr 127.0.0.11 udp dport 53 dnat to 127.0.0.11:41153
        ip daddr 127.0.0.11 tcp dport 53 dnat to 127.0.0.11:41153
    }
    chain postrouting {
        type nat hook postrouting priority 100;
        ip saddr 127.0.0.11 udp sport 41153 snat to :53
        ip saddr 127.0.0.11 tcp sport 41153 snat to :53
    }
}";

const ALL: [&str; 4] = [FAR[0], FAR[1], "127.0.0.1", EMBEDDED];
const WRONG: &str = "10.66.66.66";

fn dns(names: &[(&str, Resolution)]) -> Dns {
    let names = names.iter().map(|(pattern, is)| (pattern.parse().unwrap(), *is));
    Dns { names: names.collect() }
}

fn wrong(address: &str) -> Resolution {
    Resolution::Wrong(address.parse().unwrap())
}

/// Starts all resolvers of the lab, and returns them with the current NAT rules.
fn resolvers(lab: &Lab) -> ([Resolver; 4], String) {
    lab.resolv_conf(&ALL.map(|address| format!("nameserver {address}\n")).concat());
    let all = [
        Resolver::at(lab, &lab.far, FAR[0], 53),
        Resolver::at(lab, &lab.far, FAR[1], 53),
        Resolver::at(lab, &lab.near, "127.0.0.1", 53),
        Resolver::at(lab, &lab.near, EMBEDDED, EMBEDDED_PORT),
    ];
    lab.nft(EMBEDDED_RULES);
    let rules = lab.rules();
    (all, rules)
}

fn resolve(agent: &mut Agent, names: &[(&str, Resolution)]) {
    assert_eq!(agent.order(Order::Resolve(dns(names))), Ok(Done::Held));
}

fn look_up(agent: &mut Agent, name: &str, wait: Duration) -> LookUp {
    match agent.order(Order::LookUp { name: name.into(), wait }) {
        Ok(Done::LookedUp { how, .. }) => how,
        other => panic!("{other:?}"),
    }
}

fn found(addresses: &[&str]) -> LookUp {
    LookUp::Found(addresses.iter().map(|address| address.parse::<IpAddr>().unwrap()).collect())
}

/// Waits until the agent's DNS rules are gone, then compares the NAT rules.
fn await_rules(lab: &Lab, rules: &str) {
    let until = Instant::now() + WAIT_TIMEOUT;
    // The agent's table and its empty chains remain.
    while lab.dns_rules().contains("53") {
        assert!(Instant::now() < until, "{}", lab.dns_rules());
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(run(&format!("ip netns exec {} nft list table ip nat", lab.near)), rules);
}

#[test]
fn dns_faults_match_by_pattern_at_every_resolver() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, rules) = resolvers(&lab);
    let mut agent = lab.agent();
    for address in ALL {
        let dns_client = DnsClient::new(&lab, address);
        let heal = |agent: &mut Agent| {
            resolve(agent, &[]);
            assert_eq!(dns_client.udp("db.example.com", A), truth(), "{address}");
            assert_eq!(dns_client.tcp("db.example.com", A), truth(), "{address}");
        };
        let others = || {
            assert_eq!(dns_client.udp("example.com", A), truth(), "{address}");
            assert_eq!(dns_client.tcp("example.com", A), truth(), "{address}");
            assert_eq!(dns_client.udp("missing.net", A), QueryResult::Code(NXDOMAIN), "{address}");
            assert_eq!(dns_client.udp("example.com", AAAA), QueryResult::Address(TRUE_V6.into()));
        };
        heal(&mut agent);
        resolve(&mut agent, &[("*.example.com", Resolution::Error)]);
        assert_eq!(dns_client.udp("db.example.com", A), QueryResult::Code(SERVFAIL), "{address}");
        assert_eq!(
            dns_client.udp("a.b.Example.COM", AAAA),
            QueryResult::Code(SERVFAIL),
            "{address}"
        );
        assert_eq!(dns_client.tcp("db.example.com", A), QueryResult::Code(SERVFAIL), "{address}");
        others();
        heal(&mut agent);
        resolve(&mut agent, &[("db.example.com", wrong(WRONG))]);
        for query in [DnsClient::udp, DnsClient::tcp] {
            assert_eq!(
                query(&dns_client, "db.example.com", A),
                QueryResult::Address(WRONG.into()),
                "{address}"
            );
            assert_eq!(
                query(&dns_client, "db.example.com", AAAA),
                QueryResult::NoData,
                "{address}"
            );
            assert_eq!(
                query(&dns_client, "db.example.com", HTTPS),
                QueryResult::NoData,
                "{address}"
            );
            assert_eq!(query(&dns_client, "a.db.example.com", A), truth(), "{address}");
        }
        others();
        resolve(&mut agent, &[("db.example.com", wrong("fd66::6"))]);
        assert_eq!(dns_client.udp("db.example.com", A), QueryResult::NoData, "{address}");
        let received = dns_client.tcp("db.example.com", AAAA);
        assert_eq!(received, QueryResult::Address("fd66::6".into()), "{address}");
        resolve(&mut agent, &[("db.example.com", Resolution::Silence)]);
        dns_client.assert_silent("db.example.com");
        others();
        heal(&mut agent);
        resolve(&mut agent, &[("*", Resolution::Silence), ("example.com", wrong(WRONG))]);
        dns_client.assert_silent("db.example.com");
        dns_client.assert_silent("example.com");
        heal(&mut agent);
    }
    await_rules(&lab, &rules);
}

#[test]
fn dns_fault_applies_to_reused_sockets_and_ends_at_the_heal() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    let mut agent = lab.agent();
    for address in ALL {
        // Reuses one socket, whose connection is tracked by conntrack and, for Docker's resolver, translated.
        let dns_client = DnsClient::new(&lab, address);
        for _ in 0..3 {
            assert_eq!(dns_client.udp("db.example.com", A), truth(), "{address}");
            resolve(&mut agent, &[("*", Resolution::Error)]);
            assert_eq!(
                dns_client.udp("db.example.com", A),
                QueryResult::Code(SERVFAIL),
                "{address}"
            );
            resolve(&mut agent, &[]);
        }
        assert_eq!(dns_client.udp("db.example.com", A), truth(), "{address}");
    }
}

#[test]
fn true_answers_return_however_the_agent_ends() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, rules) = resolvers(&lab);
    for signal in [Signal::KILL, Signal::TERM] {
        let mut agent = lab.agent();
        let dns_clients = ALL.map(|address| DnsClient::new(&lab, address));
        resolve(&mut agent, &[("*", wrong(WRONG))]);
        for dns_client in &dns_clients {
            assert_eq!(dns_client.udp("db.example.com", A), QueryResult::Address(WRONG.into()));
            assert_eq!(dns_client.tcp("db.example.com", A), QueryResult::Address(WRONG.into()));
        }
        agent.signal(signal);
        agent.wait();
        assert_eq!(lab.rules(), rules);
        for dns_client in &dns_clients {
            assert_eq!(dns_client.udp("db.example.com", A), truth());
            assert_eq!(dns_client.tcp("db.example.com", A), truth());
        }
    }
}

#[test]
fn devices_without_checksum_offload_get_valid_checksums() {
    let Some(lab) = Lab::new() else { return };
    let near = &lab.near;
    if !std::path::Path::new("/dev/net/tun").exists() {
        println!("skipped: no /dev/net/tun");
        return;
    }
    run(&format!("ip -n {near} tuntap add dev bare mode tun"));
    run(&format!("ip -n {near} link set bare up"));
    run(&format!("ip -n {near} addr add 10.7.0.1/24 dev bare"));
    run(&format!("ip -n {near} addr add fd07::1/64 dev bare nodad"));
    lab.resolv_conf("nameserver 10.7.0.2\nnameserver fd07::2\n");
    let mut agent = lab.agent();
    resolve(&mut agent, &[("*", Resolution::Error)]);
    for address in ["10.7.0.2", "fd07::2"] {
        let dns_client = DnsClient::new(&lab, address);
        assert_eq!(dns_client.udp("db.example.com", A), QueryResult::Code(SERVFAIL), "{address}");
        assert_eq!(dns_client.tcp("db.example.com", A), QueryResult::Code(SERVFAIL), "{address}");
    }
}

#[test]
fn tcp_queries_continue_after_an_unanswered_one() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    let mut agent = lab.agent();
    for address in ALL {
        let dns_client = DnsClient::new(&lab, address);
        let mut before = dns_client.connect();
        assert_eq!(exchange_once(&mut before, "db.example.com", A), truth());
        resolve(&mut agent, &[("*.example.com", Resolution::Silence)]);
        let mut stream = dns_client.connect();
        stream.set_read_timeout(Some(SILENCE)).unwrap();
        assert_eq!(
            exchange_once(&mut stream, "db.example.com", A),
            QueryResult::Nothing,
            "{address}"
        );
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        assert_eq!(exchange_once(&mut stream, "one.net", A), truth(), "{address}");
        // Several pipelined queries; the answers keep their order.
        for name in ["slow.one.net", "db.example.com", "two.net", "missing.net"] {
            say(&mut stream, &question(name.len() as u16, name, A)).unwrap();
        }
        for name in ["slow.one.net", "two.net", "missing.net"] {
            let answer = receive_all(&mut stream).unwrap();
            assert_eq!(answer[..2], (name.len() as u16).to_be_bytes(), "{address} {name}");
        }
        // An existing connection to the resolver must not bypass the fault.
        let _ = say(&mut before, &question(1, "db.example.com", A));
        assert!(receive_all(&mut before).is_err(), "{address}");
        resolve(&mut agent, &[]);
        // Either the agent closes the connection, or the resolver resets it when it receives the near side's packets
        // again.
        let end =
            uninterrupted(|| stream.read(&mut [0; 8])).or_else(|reason| match reason.kind() {
                ErrorKind::ConnectionReset => Ok(0),
                _ => Err(reason),
            });
        assert!(matches!(end, Ok(0)), "{address} {end:?}");
        assert_eq!(dns_client.tcp("db.example.com", A), truth(), "{address}");
    }
}

#[test]
fn queries_in_flight_at_the_heal_are_answered() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, rules) = resolvers(&lab);
    let mut agent = lab.agent();
    for address in ALL {
        let dns_client = DnsClient::new(&lab, address);
        resolve(&mut agent, &[("*.example.com", Resolution::Silence)]);
        let mut stream = dns_client.connect();
        say(&mut stream, &question(9, "slow.net", A)).unwrap();
        let received = std::thread::scope(|scope| {
            let received = scope.spawn(|| dns_client.udp("slow.net", A));
            std::thread::sleep(SLOW / 4);
            resolve(&mut agent, &[]);
            received.join().unwrap()
        });
        assert_eq!(received, truth(), "{address}");
        assert_eq!(receive_all(&mut stream).unwrap()[..2], [0, 9], "{address}");
    }
    await_rules(&lab, &rules);
}

#[test]
fn messages_that_are_not_queries_are_forwarded_unchanged() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    let mut agent = lab.agent();
    resolve(&mut agent, &[("*", Resolution::Silence)]);
    for address in ALL {
        let dns_client = DnsClient::new(&lab, address);
        for bytes in [&b"x"[..], b"no message of DNS's, surely", &[7; 12], &[0xff; 1400]] {
            assert_eq!(dns_client.raw(bytes), bytes, "{address}");
        }
        let mut stream = dns_client.connect();
        for bytes in [&b""[..], b"x", &[0xff; 60_000]] {
            say(&mut stream, bytes).unwrap();
            assert_eq!(receive_all(&mut stream).unwrap(), bytes, "{address}");
        }
    }
}

#[test]
fn silent_resolver_does_not_block_other_queries() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    let mut agent = lab.agent();
    resolve(&mut agent, &[("*.example.com", Resolution::Error)]);
    let dns_client = DnsClient::new(&lab, FAR[0]);
    // More queries than the agent keeps pending. Some are lost before they reach it.
    for _ in 0..5 {
        (0..300).for_each(|_| dns_client.ask("mute.net"));
        assert_eq!(agent.order(Order::Beat), Ok(Done::Beaten));
        let until = Instant::now() + WAIT_TIMEOUT;
        while dns_client.query_with_timeout(SILENCE, "db.example.com", A)
            != QueryResult::Code(SERVFAIL)
        {
            assert!(Instant::now() < until);
        }
    }
    // New queries displace pending ones. A query that was dropped by a full socket is retried, as real resolvers do.
    let until = Instant::now() + WAIT_TIMEOUT;
    while dns_client.query_with_timeout(SILENCE, "one.net", A) != truth() {
        assert!(Instant::now() < until);
    }
    // An open connection delays the heal no longer than a single query does.
    let mut stream = dns_client.connect();
    say(&mut stream, &question(1, "mute.net", A)).unwrap();
    resolve(&mut agent, &[]);
    assert_eq!(dns_client.udp("db.example.com", A), truth());
}

#[test]
fn agent_resolves_names_like_a_process_of_the_node() {
    let Some(lab) = Lab::new() else { return };
    let _far = FAR.map(|address| Resolver::at(&lab, &lab.far, address, 53));
    let server = format!("nameserver {}\n", FAR[0]);
    lab.resolv_conf(&server);
    let mut agent = lab.agent();
    let both = found(&[TRUE_V4, TRUE_V6]);
    assert_eq!(look_up(&mut agent, "db.example.com", WAIT_TIMEOUT), both);
    assert_eq!(look_up(&mut agent, "big.example.com", WAIT_TIMEOUT), both);
    assert_eq!(look_up(&mut agent, "missing.example.com", WAIT_TIMEOUT), LookUp::Refused(NXDOMAIN));
    assert_eq!(look_up(&mut agent, "mute.example.com", SILENCE), LookUp::Silent);
    resolve(&mut agent, &[("db.example.com", Resolution::Error), ("dark", Resolution::Silence)]);
    assert_eq!(look_up(&mut agent, "db.example.com", WAIT_TIMEOUT), LookUp::Refused(SERVFAIL));
    assert_eq!(look_up(&mut agent, "dark.", SILENCE), LookUp::Silent);
    assert_eq!(look_up(&mut agent, "light.", WAIT_TIMEOUT), both);
    resolve(&mut agent, &[("db.example.com", wrong(WRONG))]);
    assert_eq!(look_up(&mut agent, "db.example.com", WAIT_TIMEOUT), found(&[WRONG]));
    // The search list applies to short names, not to names with a trailing dot.
    lab.resolv_conf(&format!("{server}search missing.net example.com\n"));
    assert_eq!(look_up(&mut agent, "missing", WAIT_TIMEOUT), LookUp::Refused(NXDOMAIN));
    assert_eq!(look_up(&mut agent, "db", WAIT_TIMEOUT), both);
    lab.resolv_conf(&format!("{server}search example.com\n"));
    assert_eq!(look_up(&mut agent, "db", WAIT_TIMEOUT), found(&[WRONG]));
    assert_eq!(look_up(&mut agent, "db.", WAIT_TIMEOUT), both);
    // If the first resolver fails, the next one is used.
    lab.resolv_conf(&format!("nameserver {OTHER}\n{server}"));
    assert_eq!(look_up(&mut agent, "light", WAIT_TIMEOUT), both);
    lab.resolv_conf(&format!("nameserver {OTHER}\n"));
    let received = look_up(&mut agent, "light", WAIT_TIMEOUT);
    assert!(
        matches!(&received, LookUp::Unreachable(reason) if reason.contains("refused")),
        "{received:?}"
    );
    let order = Order::LookUp { name: "a..b".into(), wait: WAIT_TIMEOUT };
    let error = agent.order(order).unwrap_err();
    assert!(error.contains("invalid name `a..b`"), "{error}");
}

#[test]
fn pending_lookup_does_not_block_other_orders() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    let mut agent = lab.agent();
    resolve(&mut agent, &[("*", Resolution::Silence)]);
    let line = r#"{"id":99,"order":{"look-up":{"name":"db","wait":{"secs":2,"nanos":0}}}}"#;
    agent.write(line);
    for _ in 0..3 {
        // `order` checks the ID of the answer, so the lookup's answer is not among these.
        assert_eq!(agent.order(Order::Beat), Ok(Done::Beaten));
    }
    let answer = agent.read();
    assert_eq!(answer.id, 99);
    let silent = matches!(answer.result, Ok(Done::LookedUp { how: LookUp::Silent, took, .. }) if took >= 2_000_000_000);
    assert!(silent, "{answer:?}");
}

#[test]
fn getent_is_affected_and_recovers() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    // Limits the wait for a silent resolver to one second.
    lab.resolv_conf(&format!("nameserver {EMBEDDED}\noptions timeout:1 attempts:1\n"));
    let mut agent = lab.agent();
    let getent = |name: &str| {
        let mut command = Command::new("ip");
        let output = command.args(["netns", "exec", &lab.near, "getent", "ahostsv4", name]);
        let output = String::from_utf8(output.output().unwrap().stdout).unwrap();
        output.split_whitespace().next().map(str::to_string)
    };
    for name in ["db.example.com", "light.net"] {
        assert_eq!(getent(name).as_deref(), Some(TRUE_V4));
    }
    for (is, comes) in
        [(Resolution::Error, None), (wrong(WRONG), Some(WRONG)), (Resolution::Silence, None)]
    {
        resolve(&mut agent, &[("*.example.com", is)]);
        assert_eq!(getent("db.example.com").as_deref(), comes, "{is:?}");
        assert_eq!(getent("light.net").as_deref(), Some(TRUE_V4), "{is:?}");
        resolve(&mut agent, &[]);
        assert_eq!(getent("db.example.com").as_deref(), Some(TRUE_V4), "{is:?}");
    }
}

#[test]
fn link_faults_and_dns_faults_are_independent() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    let mut agent = lab.agent();
    let dns_client = DnsClient::new(&lab, FAR[0]);
    resolve(&mut agent, &[("*.example.com", wrong(WRONG))]);
    agent.hold(&cut());
    assert_eq!(dns_client.udp("db.example.com", A), QueryResult::Address(WRONG.into()));
    dns_client.assert_silent("light.net");
    resolve(&mut agent, &[]);
    dns_client.assert_silent("db.example.com");
    resolve(&mut agent, &[("*.example.com", Resolution::Error)]);
    agent.hold(&[]);
    assert_eq!(dns_client.udp("db.example.com", A), QueryResult::Code(SERVFAIL));
    assert_eq!(dns_client.udp("light.net", A), truth());
}

#[test]
fn changed_resolvers_are_picked_up_with_the_next_order() {
    let Some(lab) = Lab::new() else { return };
    let (_resolvers, _) = resolvers(&lab);
    lab.resolv_conf(&format!("nameserver {}\n", FAR[0]));
    let mut agent = lab.agent();
    let [one, other] = FAR.map(|address| DnsClient::new(&lab, address));
    let held = [("*", Resolution::Error)];
    resolve(&mut agent, &held);
    assert_eq!(one.udp("db.net", A), QueryResult::Code(SERVFAIL));
    assert_eq!(other.udp("db.net", A), truth());
    lab.resolv_conf(&format!("nameserver {}\n", FAR[1]));
    resolve(&mut agent, &held);
    assert_eq!(one.udp("db.net", A), truth());
    assert_eq!(other.udp("db.net", A), QueryResult::Code(SERVFAIL));
    // An order that cannot be applied is refused, and the active fault continues.
    lab.resolv_conf("nameserver fe80::1%wire\n");
    let error = agent.order(Order::Resolve(dns(&[("*", Resolution::Silence)]))).unwrap_err();
    assert!(error.contains("nameserver fe80::1%wire"), "{error}");
    assert_eq!(other.udp("db.net", A), QueryResult::Code(SERVFAIL));
    resolve(&mut agent, &[]);
    assert_eq!(other.udp("db.net", A), truth());
}
