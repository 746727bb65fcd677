//! Tests for faults that the sender notices: reset connections and refused packets.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use firedrill::agent::network::protocol::{Direction, LinkFault};
use firedrill::condition::Delivery;

use crate::namespaces::*;

/// Asserts that the connection fails immediately, not after a TCP timeout.
fn assert_reset(stream: &mut TcpStream) {
    let error = uninterrupted(|| stream.read(&mut [0; 8])).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ConnectionReset);
}

#[test]
fn reset_closes_open_connections_and_refuses_new_ones() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let both = [Direction::In, Direction::Out];
    for ways in [&both[..], &both[..1], &both[1..]] {
        for delivery in [Delivery::Reset, Delivery::Reject] {
            for address in FAR {
                let listener = lab.listener(address);
                let bystander = lab.listener(OTHER);
                let (mut near, mut far) = lab.connect(&listener).unwrap();
                let (mut near_end, mut far_end) = lab.connect(&bystander).unwrap();
                let held: Vec<_> = ways.iter().map(|way| delivered(*way, delivery)).collect();
                agent.hold(&held);
                assert_reset(&mut near);
                if !agent.hello.features.rewriting {
                    far.write_all(b"the peer learns of it now").unwrap();
                }
                assert_reset(&mut far);
                let refused = lab.connect(&listener).unwrap_err();
                assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{ways:?} {address}");
                assert_transfers(&mut near_end, &mut far_end, b"unharmed");
                lab.connect(&bystander).unwrap();
                agent.hold(&[]);
                let (mut near, mut far) = lab.connect(&listener).unwrap();
                assert_transfers(&mut near, &mut far, b"again");
            }
        }
    }
}

#[test]
fn reset_of_a_port_spares_the_others() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let listener = lab.listener(FAR[0]);
    let bystander = lab.listener(FAR[0]);
    let port = listener.local_addr().unwrap().port();
    let (mut near, _far) = lab.connect(&listener).unwrap();
    let (mut spared, mut spared_far) = std::iter::repeat_with(|| lab.connect(&bystander).unwrap())
        .find(|(near, _)| near.local_addr().unwrap().port() != port)
        .unwrap();
    let reset = |way| LinkFault { ports: [port].into(), ..delivered(way, Delivery::Reset) };
    agent.hold(&[Direction::In, Direction::Out].map(reset));
    assert_reset(&mut near);
    assert_eq!(lab.connect(&listener).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert_transfers(&mut spared, &mut spared_far, b"unharmed");
}

#[test]
fn reset_also_refuses_connections_from_the_far_side() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    let listener = lab.on(&lab.near, || std::net::TcpListener::bind((NEAR[0], 0)).unwrap());
    let to = listener.local_addr().unwrap();
    let dial = || lab.on(&lab.far, || TcpStream::connect_timeout(&to, WAIT_TIMEOUT));
    for way in [Direction::In, Direction::Out] {
        agent.hold(&[delivered(way, Delivery::Reset)]);
        let refused = dial().unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{way:?}");
        agent.hold(&[]);
        dial().unwrap().write_all(b"again").unwrap();
    }
}

#[test]
fn reset_affects_only_tcp_and_reject_affects_all_traffic() {
    let Some(lab) = Lab::new() else { return };
    let mut agent = lab.agent();
    for family in [0, 1] {
        let (near, far) = lab.udp_pair(family);
        let held = |delivery| [Direction::In, Direction::Out].map(|way| delivered(way, delivery));
        agent.hold(&held(Delivery::Reset));
        wait_until_passes(&near, &far);
        wait_until_passes(&far, &near);
        agent.hold(&held(Delivery::Reject));
        assert!(!passes(&near, &far) && !passes(&far, &near));
        // The far side gets an ICMP error, which a later call reports.
        let error = (0..100).find_map(|_| far.send(b"x").err());
        assert_eq!(error.map(|e| e.kind()), Some(ErrorKind::ConnectionRefused));
        if agent.hello.features.egress && agent.hello.features.rewriting {
            let (near, _far) = lab.udp_pair(family);
            near.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
            near.send(b"the error comes later").unwrap();
            let error = uninterrupted(|| near.recv(&mut [0])).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
        }
        agent.hold(&[]);
        wait_until_passes(&near, &far);
    }
}
