//! Tests for the startup, the answers and the termination of the agent.

use std::time::Duration;

use firedrill::agent::network::protocol::{Direction, Done, Order, Probe, Shaping};
use firedrill::condition::Link;
use rustix::process::Signal;

use crate::namespaces::*;

#[test]
fn hello_reports_version_and_addresses() {
    let Some(lab) = Lab::new() else { return };
    let agent = lab.agent();
    assert_eq!(agent.hello.version, env!("CARGO_PKG_VERSION"));
    let addresses: Vec<String> = agent.hello.addresses.iter().map(ToString::to_string).collect();
    assert_eq!(addresses, NEAR);
    assert_ne!(agent.hello.probe_port, 0);
}

#[test]
fn traffic_resumes_however_the_agent_ends() {
    let Some(lab) = Lab::new() else { return };
    let (near, far) = lab.udp_pair(0);
    type EndAgent = fn(&mut Agent);
    let ends: [(&str, EndAgent); 4] = [
        ("killed", |agent| agent.signal(Signal::KILL)),
        ("told", |agent| agent.signal(Signal::TERM)),
        ("end of input", Agent::close),
        ("lease", |_| {}),
    ];
    let short = lab.short_lease();
    for (how, end) in ends {
        let mut agent = lab.agent_with_lease(if how == "lease" { short } else { LONG_LEASE });
        agent.hold(&cut());
        if how != "lease" {
            assert!(!passes(&near, &far), "{how}");
        }
        end(&mut agent);
        assert_eq!(agent.wait(), if how == "killed" { None } else { Some(0) }, "{how}");
        wait_until_passes(&near, &far);
        assert_eq!(run(&format!("ip netns exec {} nft list ruleset", lab.near)), "", "{how}");
    }
}

#[test]
fn every_line_renews_the_lease() {
    let Some(lab) = Lab::new() else { return };
    let lease = lab.short_lease();
    let mut agent = lab.agent_with_lease(lease);
    for _ in 0..10 {
        std::thread::sleep(lease / 5);
        assert_eq!(agent.order(Order::Beat), Ok(Done::Beaten));
    }
}

#[test]
fn every_input_line_gets_an_answer() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    for (line, id, expected) in [
        ("", 0, "invalid request"),
        ("garbage", 0, "invalid request"),
        ("{\"id\":7}", 7, "missing field `order`"),
        ("{\"id\":8,\"order\":\"explode\"}", 8, "unknown variant `explode`"),
        ("[[[[[[[[", 0, "invalid request"),
    ] {
        let answer = agent.send_line(line);
        let error = answer.result.unwrap_err();
        assert_eq!(answer.id, id, "{line}");
        assert!(error.contains(expected), "{line}: {error}");
    }
    let error = agent.send_line(&"x".repeat(2 << 20)).result.unwrap_err();
    assert!(error.contains("1048576 bytes"), "{error}");
    assert_eq!(agent.order(Order::Beat), Ok(Done::Beaten));
}

#[test]
fn second_agent_in_a_namespace_is_refused() {
    let Some(lab) = Lab::new() else { return };
    let _first = lab.agent();
    let second = Agent::command(&lab.near, "10m").output().unwrap();
    let error = String::from_utf8_lossy(&second.stderr);
    assert!(!second.status.success() && second.stdout.is_empty(), "{error}");
    assert!(error.contains("no other firedrill agent"), "{error}");
}

#[test]
fn probes_measure_both_directions_and_detect_a_cut() {
    let Some(lab) = Lab::new() else { return };
    let mut near = lab.agent();
    let mut far = {
        let Lab { near, far } = &lab;
        let reversed = Lab { near: far.clone(), far: near.clone() };
        let agent = reversed.agent();
        std::mem::forget(reversed);
        agent
    };
    let mut number = 0;
    let mut probe = |near: &mut Agent, port: u16, address: &str, wait: Duration| {
        number += 1;
        let to = (address.parse::<std::net::IpAddr>().unwrap(), port).into();
        let every = Duration::from_millis(1);
        let probe = Probe { probe: number, to, count: 20, padding: 0, answer: 0, every, wait };
        match near.order(Order::Probe(probe)) {
            Ok(Done::Probed { sent: 20, round_trips, .. }) => (number, round_trips),
            other => panic!("{other:?}"),
        }
    };
    let port = far.hello.probe_port;
    for address in FAR {
        let (number, round_trips) = probe(&mut near, port, address, WAIT_TIMEOUT);
        assert_eq!(round_trips.len(), 20);
        let Ok(Done::Heard { one_way, .. }) = far.order(Order::Heard { probe: number }) else {
            panic!("not heard");
        };
        assert_eq!(one_way.len(), 20);
    }
    near.hold(&[link(&FAR, Direction::In, Link::CUT)]);
    let (number, round_trips) = probe(&mut near, port, FAR[0], SILENCE);
    assert_eq!(round_trips.len(), 0);
    // Only the return path is cut.
    let response = far.order(Order::Heard { probe: number });
    assert!(
        matches!(&response, Ok(Done::Heard { one_way, .. }) if one_way.len() == 20),
        "{response:?}"
    );
    near.hold(&[link(&FAR, Direction::Out, Link::CUT)]);
    let (number, round_trips) = probe(&mut near, port, FAR[0], SILENCE);
    assert_eq!(round_trips.len(), 0);
    assert_eq!(
        far.order(Order::Heard { probe: number }),
        Ok(Done::Heard { one_way: vec![], over: 0 })
    );
}

#[test]
fn unsupported_fault_is_refused_and_changes_nothing() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let (near, far) = lab.udp_pair(0);
    agent.hold(&cut());
    let late = Link { latency: firedrill_text::quantity::Span::millis(10), ..Link::default() };
    let error = agent.order(Order::Hold(vec![link(&FAR, Direction::In, late)])).unwrap_err();
    assert!(error.contains("supports only a bandwidth limit"), "{error}");
    if !matches!(agent.hello.shaping, Shaping::Nothing(_)) {
        let twice = vec![link(&FAR, Direction::Out, late), link(&[FAR[0]], Direction::Out, late)];
        let error = agent.order(Order::Hold(twice)).unwrap_err();
        assert!(error.contains("10.9.0.2 is in two shaped links"), "{error}");
    }
    assert!(!passes(&near, &far));
}
