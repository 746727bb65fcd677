//! Tests for the traffic that a peer's addresses do not identify: floating and link-local addresses, multicast, ARP.

use std::net::{SocketAddrV6, UdpSocket};
use std::time::{Duration, Instant};

use firedrill::agent::network::protocol::{
    Direction, Done, LinkFault, Order, Segment, Shaping, Transport, Watched,
};
use firedrill::condition::Link;
use firedrill_text::quantity::Span;

use crate::namespaces::*;

const GROUP: &str = "239.9.9.9";
const FLOATING: [&str; 2] = ["10.9.0.100", "fd09::100"];

fn wire(side: &str, field: &str) -> serde_json::Value {
    let links = run(&format!("ip -n {side} -json link show wire"));
    serde_json::from_str::<serde_json::Value>(&links).unwrap()[0][field].clone()
}

/// A link to the far side that also knows its hardware address.
fn to_neighbour(lab: &Lab, way: Direction, fault: Link, multicast: bool) -> LinkFault {
    let mac = wire(&lab.far, "address");
    let bytes = mac.as_str().unwrap().split(':').map(|b| u8::from_str_radix(b, 16).unwrap());
    let hardware = [bytes.collect::<Vec<u8>>().try_into().unwrap()].into();
    LinkFault {
        segment: Segment { hardware, multicast, ..Segment::default() },
        ..link(&FAR, way, fault)
    }
}

/// Senders on one side and their receivers on the other: link-local, with a floating address, and multicast.
fn paths(lab: &Lab, is_outgoing: bool) -> [(UdpSocket, UdpSocket); 3] {
    let [near, far] = [(&lab.near, "fe80::1"), (&lab.far, "fe80::2")].map(|(side, address)| {
        run(&format!("ip -n {side} addr add {address}/64 dev wire nodad"));
        let index = wire(side, "ifindex").as_u64().unwrap() as u32;
        let at = SocketAddrV6::new(address.parse().unwrap(), 7000, 0, index);
        (lab.on(side, || UdpSocket::bind(at).unwrap()), at)
    });
    near.0.connect(SocketAddrV6::new(*far.1.ip(), 7000, 0, near.1.scope_id())).unwrap();
    far.0.connect(SocketAddrV6::new(*near.1.ip(), 7000, 0, far.1.scope_id())).unwrap();
    let floating = (lab.udp(&lab.near, NEAR[0]), lab.udp(&lab.far, OTHER));
    floating.0.connect(floating.1.local_addr().unwrap()).unwrap();
    floating.1.connect(floating.0.local_addr().unwrap()).unwrap();
    let mut ends = [(&lab.near, NEAR[0]), (&lab.far, OTHER)];
    ends.rotate_left(usize::from(!is_outgoing));
    let sender = lab.udp(ends[0].0, ends[0].1);
    let receiver = lab.udp(ends[1].0, GROUP);
    receiver.join_multicast_v4(&GROUP.parse().unwrap(), &ends[1].1.parse().unwrap()).unwrap();
    sender.connect(receiver.local_addr().unwrap()).unwrap();
    let turn = |(near, far)| if is_outgoing { (near, far) } else { (far, near) };
    let paths = [turn((near.0, far.0)), turn(floating), (sender, receiver)];
    for (from, to) in &paths {
        to.set_read_timeout(Some(SILENCE)).unwrap();
        wait_until_passes(from, to);
    }
    paths
}

#[test]
fn cut_drops_all_traffic_of_a_neighbour() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let paths = paths(&lab, false);
    agent.hold(&[to_neighbour(&lab, Direction::In, Link::CUT, false)]);
    assert_eq!(paths.each_ref().map(|(from, to)| passes(from, to)), [false; 3]);
    agent.hold(&[]);
    paths.iter().for_each(|(from, to)| wait_until_passes(from, to));
}

#[test]
fn latency_delays_all_traffic_to_a_neighbour() {
    let Some((lab, mut agent)) = shaping() else { return };
    let paths = paths(&lab, true);
    let latency = Span::millis(150);
    agent.hold(&[to_neighbour(&lab, Direction::Out, Link { latency, ..Link::default() }, true)]);
    for (from, to) in paths {
        while to.receive(&mut [0; 8]).is_ok() {} // skip datagrams that were only late
        to.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let sent_at = Instant::now();
        assert!(passes(&from, &to));
        assert!(sent_at.elapsed() >= latency.0, "{to:?} after {:?}", sent_at.elapsed());
    }
}

#[test]
fn cut_off_node_does_not_announce_its_floating_addresses() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    if matches!(agent.hello.shaping, Shaping::Nothing(_)) {
        return println!("skipped: the kernel may have no hook for outgoing frames");
    }
    let Lab { near, far } = &lab;
    run(&format!("ip -n {near} addr add {}/24 dev wire", FLOATING[0]));
    run(&format!("ip -n {near} addr add {}/64 dev wire nodad preferred_lft 0", FLOATING[1]));
    let assigned = NEAR.iter().map(|address| address.parse().unwrap()).collect();
    let segment = Segment { assigned, ..Segment::default() };
    agent.hold(&[LinkFault { segment, ..link(&FAR, Direction::Out, Link::CUT) }]);
    for family in [0, 1] {
        // Both sides ask for each other, so the far side could learn the address from a request or from a reply.
        let is_known = |address: &str| {
            let near_socket = lab.udp(near, address);
            let other = lab.udp(far, FAR[family]);
            near_socket.send_to(b"x", other.local_addr().unwrap()).unwrap();
            other.send_to(b"x", near_socket.local_addr().unwrap()).unwrap();
            std::thread::sleep(Duration::from_millis(200));
            run(&format!("ip -n {far} neigh show {address}")).contains("lladdr")
        };
        assert!(!is_known(FLOATING[family]), "{}", FLOATING[family]);
        assert!((0..100).any(|_| is_known(NEAR[family])), "its own address resolves");
    }
}

#[test]
fn watched_packets_are_counted() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let [_, (from, to), multicast] = paths(&lab, true);
    let port = to.local_addr().unwrap().port();
    let at = |address: &str| Watched::Ports {
        addresses: [address.parse().unwrap()].into(),
        ports: vec![(Transport::Tcp, port), (Transport::Udp, port)],
    };
    let watched = vec![at(FAR[0]), at(OTHER), Watched::Multicast];
    assert_eq!(agent.order(Order::Watch(watched)), Ok(Done::Watched(vec![])));
    for sender in [&from, &from, &multicast.0] {
        sender.send(b"x").unwrap();
    }
    assert_eq!(agent.order(Order::Watch(vec![])), Ok(Done::Watched(vec![0, 0, 0, 2, 1])));
}
