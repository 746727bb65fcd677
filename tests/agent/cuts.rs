//! Tests for cut links and packet loss.

use std::io::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use firedrill::agent::network::protocol::{Direction, LinkFault, Order, Scope, Shaping};
use firedrill::condition::{Gateway, Link};
use firedrill_text::quantity::Ratio;

use crate::namespaces::*;

#[test]
fn connection_stalls_during_cut_and_resumes_after_heal() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    for address in FAR {
        let (mut near, mut far) = lab.connect(&lab.listener(address)).unwrap();
        assert_transfers(&mut near, &mut far, b"before");
        agent.hold(&cut());
        near.write_all(b"from near").unwrap();
        far.write_all(b"from far").unwrap();
        assert_silent(&mut far);
        assert_silent(&mut near);
        agent.hold(&[]);
        for (stream, what) in [(&mut far, &b"from near"[..]), (&mut near, &b"from far"[..])] {
            let mut received = vec![0; what.len()];
            std::io::Read::read_exact(stream, &mut received).unwrap();
            assert_eq!(received, what);
        }
        assert_transfers(&mut near, &mut far, b"after");
    }
}

#[test]
fn one_way_cut_leaves_the_other_direction() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    for family in [0, 1] {
        let (near, far) = lab.udp_pair(family);
        wait_until_passes(&near, &far);
        agent.hold(&[link(&FAR, Direction::Out, Link::CUT)]);
        assert!(!passes(&near, &far));
        wait_until_passes(&far, &near);
        agent.hold(&[link(&FAR, Direction::In, Link::CUT)]);
        assert!(!passes(&far, &near));
        wait_until_passes(&near, &far);
        agent.hold(&cut());
        assert!(!passes(&far, &near) && !passes(&near, &far));
        agent.hold(&[]);
        wait_until_passes(&near, &far);
        wait_until_passes(&far, &near);
    }
}

#[test]
fn cut_affects_only_the_listed_addresses() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let near = lab.udp(&lab.near, NEAR[0]);
    let other = lab.udp(&lab.far, OTHER);
    near.connect(other.local_addr().unwrap()).unwrap();
    other.connect(near.local_addr().unwrap()).unwrap();
    agent.hold(&cut());
    wait_until_passes(&near, &other);
    wait_until_passes(&other, &near);
}

#[test]
fn cut_from_hundreds_of_peers_applies_and_heals() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let (near, far) = lab.udp_pair(0);
    let others = (1..250).flat_map(|host| {
        let peer = format!("10.200.0.{host}");
        [Direction::In, Direction::Out].map(|way| link(&[&peer], way, Link::CUT))
    });
    agent.hold(&others.chain(cut()).collect::<Vec<_>>());
    assert!(!passes(&near, &far) && !passes(&far, &near));
    agent.hold(&[]);
    wait_until_passes(&near, &far);
}

#[test]
fn cut_of_a_gateway_stalls_only_the_connections_to_its_range_and_port() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    for (inside, first, last) in [(FAR[0], "10.9.0.0", FAR[0]), (FAR[1], FAR[1], "fd09::ff")] {
        let listeners = [inside, inside, OTHER].map(|address| lab.listener(address));
        let [mut called, mut other_port, mut other_host] =
            listeners.each_ref().map(|one| lab.connect(one).unwrap());
        for port in [Some(listeners[0].local_addr().unwrap().port()), None] {
            let scope = Scope::Gateway(Gateway {
                first: first.parse().unwrap(),
                last: last.parse().unwrap(),
                port,
            });
            agent.hold(
                &[Direction::In, Direction::Out].map(|way| LinkFault {
                    scope: scope.clone(),
                    ..link(&[first], way, Link::CUT)
                }),
            );
            called.0.write_all(b"x").unwrap();
            assert_silent(&mut called.1);
            assert_transfers(&mut other_host.0, &mut other_host.1, b"passes");
            if port.is_some() {
                assert_transfers(&mut other_port.0, &mut other_port.1, b"passes");
            }
            agent.hold(&[]);
            std::io::Read::read_exact(&mut called.1, &mut [0]).unwrap();
        }
    }
}

#[test]
fn kernel_counts_dropped_packets_per_link() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let (near, far) = lab.udp_pair(0);
    agent.hold(&cut());
    assert_eq!(agent.count(), [0, 0]);
    for _ in 0..3 {
        near.send(b"x").unwrap();
    }
    far.send(b"x").unwrap();
    assert!(!passes(&near, &far));
    assert_eq!(agent.count(), [1, 4]);
}

#[test]
fn replacing_a_cut_leaves_no_gap() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let (near, far) = lab.udp_pair(0);
    wait_until_passes(&near, &far);
    agent.hold(&cut());
    let all: Vec<_> =
        cut().into_iter().chain([link(&[OTHER], Direction::Out, Link::CUT)]).collect();
    let over = AtomicBool::new(false);
    let sent = std::thread::scope(|scope| {
        let stream = scope.spawn(|| {
            let mut sent = 0_u64;
            while !over.load(Ordering::Relaxed) {
                // The send queue may be full for a moment.
                sent += u64::from(near.send(b"through a gap").is_ok());
            }
            sent
        });
        for _ in 0..300 {
            agent.hold(&all);
            agent.hold(&cut());
        }
        over.store(true, Ordering::Relaxed);
        stream.join().unwrap()
    });
    assert!(sent > 1000, "only {sent} were sent");
    far.set_read_timeout(Some(SILENCE)).unwrap();
    assert!(far.receive(&mut [0; 64]).is_err(), "one came through");
    agent.hold(&[]);
    wait_until_passes(&near, &far);
}

#[test]
fn foreign_firewall_rules_are_unchanged() {
    let Some(lab) = Lab::new() else { return };
    let nft = |what: &str| run(&format!("ip netns exec {} nft {what}", lab.near));
    nft("add table inet others");
    nft("add chain inet others c { type filter hook input priority 0 ; policy accept ; }");
    nft("add rule inet others c tcp dport 9 drop");
    nft("add set inet others s { type ipv4_addr ; elements = { 10.9.0.2 } ; }");
    let before = nft("list ruleset");
    let mut agent = lab.agent();
    agent.hold(&cut());
    agent.hold(&[]);
    agent.hold(&cut());
    assert_eq!(nft("list table inet others"), before);
    agent.close();
    assert_eq!(agent.wait(), Some(0));
    assert_eq!(nft("list ruleset"), before);
}

#[test]
fn cut_applies_to_interfaces_added_later() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    agent.hold(&[link(&["10.8.0.2"], Direction::Out, Link::CUT)]);
    let Lab { near, far } = &lab;
    run(&format!("ip -n {near} link add late type veth peer name late netns {far}"));
    for (side, address) in [(near, "10.8.0.1/24"), (far, "10.8.0.2/24")] {
        run(&format!("ip -n {side} link set late up"));
        run(&format!("ip -n {side} addr add {address} dev late"));
    }
    let near_end = lab.udp(near, "10.8.0.1");
    let far_end = lab.udp(far, "10.8.0.2");
    near_end.connect(far_end.local_addr().unwrap()).unwrap();
    agent.order(Order::Beat).unwrap();
    assert!(!passes(&near_end, &far_end));
    agent.hold(&[]);
    wait_until_passes(&near_end, &far_end);
    run(&format!("ip -n {near} link del late"));
    agent.order(Order::Beat).unwrap();
    agent.hold(&cut());
}

fn port(address: &std::io::Result<SocketAddr>) -> u16 {
    address.as_ref().unwrap().port()
}

#[test]
fn port_cut_leaves_other_ports() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    for (family, address) in FAR.iter().enumerate() {
        let listens = lab.listener(address);
        let (mut near, mut far) = lab.connect(&listens).unwrap();
        let one = lab.udp_pair(family);
        wait_until_passes(&one.0, &one.1);
        // For UDP, the cut names the port of the near end, which is a local port there.
        let ports = [&listens.local_addr(), &one.0.local_addr()].map(port);
        // Each end may have any free port of its side, also one that is cut on the other side.
        let is_spared = |ends: [std::io::Result<SocketAddr>; 2]| {
            ends.iter().all(|end| !ports.contains(&port(end)))
        };
        let (mut spared, mut spared_far) =
            std::iter::repeat_with(|| lab.connect(&lab.listener(address)))
                .map(Result::unwrap)
                .find(|(near, far)| is_spared([near.local_addr(), far.local_addr()]))
                .unwrap();
        let another = std::iter::repeat_with(|| lab.udp_pair(family))
            .find(|(near, far)| is_spared([near.local_addr(), far.local_addr()]))
            .unwrap();
        let cut = cut().into_iter().map(|held| LinkFault { ports: ports.into(), ..held });
        agent.hold(&cut.collect::<Vec<_>>());
        near.write_all(b"from near").unwrap();
        assert_silent(&mut far);
        assert!(!passes(&one.0, &one.1) && !passes(&one.1, &one.0));
        assert_transfers(&mut spared, &mut spared_far, b"another port");
        wait_until_passes(&another.0, &another.1);
        agent.hold(&[]);
        let mut received = [0; 9];
        std::io::Read::read_exact(&mut far, &mut received).unwrap();
        assert_eq!(&received, b"from near");
        wait_until_passes(&one.0, &one.1);
    }
}

#[test]
fn confined_node_reaches_only_the_allowed_addresses() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let mut confine = |allowed: Option<&str>| {
        let allowed = allowed.map(|address| [address.parse().unwrap()].into());
        agent.order(Order::Confine(allowed)).unwrap();
    };
    for family in [0, 1] {
        let (near, far) = lab.udp_pair(family);
        wait_until_passes(&near, &far);
        confine(Some(OTHER));
        near.send(b"a loss is not an error for the sender").unwrap();
        assert!(!passes(&near, &far) && !passes(&far, &near));
        for allowed in [Some(FAR[family]), None] {
            confine(Some(OTHER));
            confine(allowed);
            wait_until_passes(&near, &far);
            wait_until_passes(&far, &near);
        }
    }
}

mod long {
    use super::*;

    #[test]
    fn loss_drops_the_requested_share() {
        let Some(lab) = Lab::new() else { return };
        let mut agent = lab.agent();
        let (near, far) = lab.udp_pair(0);
        let bursts = Link { correlation: Ratio::new(0.25), ..Link::default() };
        for (way, kind) in [
            (Direction::Out, Link::default()),
            (Direction::In, Link::default()),
            (Direction::Out, bursts),
        ] {
            if kind == bursts && matches!(agent.hello.shaping, Shaping::Nothing(_)) {
                continue; // bursts need a shaper
            }
            let (from, to) = if way == Direction::Out { (&near, &far) } else { (&far, &near) };
            agent.hold(&[link(&FAR, way, Link { loss: Ratio::new(0.3), ..kind })]);
            let arrived = (0..2000).filter(|_| {
                from.send(b"x").unwrap();
                to.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
                to.receive(&mut [0; 8]).is_ok()
            });
            let arrived = arrived.count();
            // Within twelve standard deviations.
            assert!((1150..1650).contains(&arrived), "{arrived} of 2000 arrived, {way:?}");
            agent.hold(&[link(&FAR, way, Link { loss: Ratio::new(1.0), ..kind })]);
            to.set_read_timeout(Some(SILENCE)).unwrap();
            while to.receive(&mut [0; 8]).is_ok() {} // skip packets that were only late
            assert!(!passes(from, to));
            agent.hold(&[]);
            wait_until_passes(from, to);
        }
    }
}
