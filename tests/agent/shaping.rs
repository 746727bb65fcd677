//! Tests for the effects of latency, bandwidth limits and damaged packets on traffic, also while links change.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::UdpSocket;
use std::process::Command;
use std::time::{Duration, Instant};

use firedrill::agent::network::protocol::{Direction, LinkFault, Shaping};
use firedrill::condition::Link;
use firedrill_text::quantity::{Bandwidth, Ratio, Span};

use crate::namespaces::*;

fn round_trip(near: &UdpSocket, far: &UdpSocket) -> Duration {
    for socket in [near, far] {
        socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    }
    let begin = Instant::now();
    near.send(b"there").unwrap();
    far.receive(&mut [0; 64]).unwrap();
    far.send(b"back").unwrap();
    near.receive(&mut [0; 64]).unwrap();
    begin.elapsed()
}

#[test]
fn delayed_packets_are_never_early() {
    let Some((lab, mut agent)) = shaping() else { return };
    let latency = Span::millis(50);
    for family in [0, 1] {
        let (near, far) = lab.udp_pair(family);
        agent.hold(&shaped(Link { latency, ..Link::default() }));
        for _ in 0..5 {
            let took = round_trip(&near, &far);
            assert!(took >= latency.0, "{took:?}");
        }
        assert!(agent.count()[0] >= 5, "the kernel saw none of it");
        agent.hold(&[]);
        round_trip(&near, &far);
    }
}

#[test]
fn each_port_has_its_own_fault_and_others_have_that_of_the_link() {
    let Some((lab, mut agent)) = shaping() else { return };
    let port = |socket: &UdpSocket| socket.local_addr().unwrap().port();
    // One fault names a local port, and one a port of the peer.
    let (delayed, lost, other) = std::iter::repeat_with(|| [0, 0, 0].map(|_| lab.udp_pair(0)))
        .find(|all| {
            all.iter().flat_map(|(a, b)| [a, b].map(port)).collect::<BTreeSet<_>>().len() == 6
        })
        .unwrap()
        .into();
    let of_port = |socket, link| {
        let [fault] = shaped(link);
        LinkFault { ports: [port(socket)].into(), ..fault }
    };
    let long = Span::millis(200);
    let short = Span::millis(20);
    let [of_link] = shaped(Link { latency: short, ..Link::default() });
    agent.hold(&[
        of_port(&delayed.0, Link { latency: long, ..Link::default() }),
        of_port(&lost.1, Link { loss: Ratio::ALL, ..Link::default() }),
        of_link,
    ]);
    assert!(round_trip(&other.0, &other.1) >= short.0);
    assert_eq!(agent.count()[..2], [0, 0]);
    assert!(round_trip(&delayed.0, &delayed.1) >= long.0);
    assert!(!passes(&lost.0, &lost.1));
    agent.hold(&[]);
    wait_until_passes(&lost.0, &lost.1);
}

#[test]
fn jitter_keeps_the_order() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    let latency = Span::millis(20);
    let jitter = Span::millis(15);
    agent.hold(&shaped(Link { latency, jitter, ..Link::default() }));
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    (0..200_u8).for_each(|n| assert_eq!(near.send(&[n]).unwrap(), 1));
    for n in 0..200_u8 {
        let mut received = [0];
        far.receive(&mut received).unwrap();
        assert_eq!(received, [n]);
    }
}

#[test]
fn reordered_packets_overtake_others() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    let latency = Span::millis(500);
    let reorder = Ratio::new(0.5);
    agent.hold(&shaped(Link { latency, reorder, ..Link::default() }));
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    (0..100_u8).for_each(|n| assert_eq!(near.send(&[n]).unwrap(), 1));
    let mut received: Vec<u8> = (0..100)
        .map(|_| {
            let mut one = [0];
            far.receive(&mut one).unwrap();
            one[0]
        })
        .collect();
    assert!(!received.is_sorted(), "{received:?}");
    received.sort_unstable();
    assert!(received.iter().copied().eq(0..100), "{received:?}");
}

#[test]
fn stream_arrives_intact_while_the_link_changes() {
    let Some((lab, mut agent)) = shaping() else { return };
    for address in FAR {
        let (mut near, mut far) = lab.connect(&lab.listener(address)).unwrap();
        let bytes: Vec<u8> = (0..4_000_000_u32).map(|n| (n ^ (n >> 8)) as u8).collect();
        agent.hold(&shaped(Link { latency: Span::millis(5), ..Link::default() }));
        std::thread::scope(|scope| {
            scope.spawn(|| near.write_all(&bytes).unwrap());
            let mut received = vec![0; bytes.len()];
            far.read_exact(&mut received[..1_000_000]).unwrap();
            agent.hold(&shaped(Link { latency: Span::millis(1), ..Link::default() }));
            far.read_exact(&mut received[1_000_000..2_000_000]).unwrap();
            agent.hold(&[]);
            far.read_exact(&mut received[2_000_000..]).unwrap();
            assert!(received == bytes, "other bytes came");
        });
    }
}

#[test]
fn outgoing_rate_stays_below_the_bandwidth() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (mut near, mut far) = lab.connect(&lab.listener(FAR[0])).unwrap();
    let bandwidth = Some(Bandwidth::bits(4_000_000));
    agent.hold(&shaped(Link { bandwidth, ..Link::default() }));
    let begin = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| near.write_all(&[7; 500_000]).unwrap());
        far.read_exact(&mut [0; 500_000]).unwrap();
    });
    // 500,000 bytes take a second, without headers.
    assert!(begin.elapsed() >= Duration::from_secs(1), "{:?}", begin.elapsed());
}

/// The node also has strict reverse path filtering.
#[test]
fn incoming_rate_stays_below_the_bandwidth() {
    let Some((lab, mut agent)) = shaping() else { return };
    let strict = "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter";
    let netns = ["netns", "exec", &lab.near, "sh", "-c", strict];
    assert!(Command::new("ip").args(netns).status().unwrap().success());
    let bandwidth = Some(Bandwidth::bits(4_000_000));
    for address in FAR {
        let (mut near, mut far) = lab.connect(&lab.listener(address)).unwrap();
        agent.hold(&[link(&FAR, Direction::In, Link { bandwidth, ..Link::default() })]);
        let begin = Instant::now();
        std::thread::scope(|scope| {
            scope.spawn(|| far.write_all(&[7; 500_000]).unwrap());
            near.read_exact(&mut [0; 500_000]).unwrap();
        });
        assert!(begin.elapsed() >= Duration::from_secs(1), "{:?}", begin.elapsed());
        assert!(agent.count()[0] > 0);
        agent.hold(&[]);
        assert_transfers(&mut far, &mut near, b"healed");
        agent.hold(&[link(&FAR, Direction::In, Link { bandwidth, ..Link::default() })]);
        assert_transfers(&mut near, &mut far, b"and back");
        agent.hold(&cut());
        far.write_all(b"lost").unwrap();
        assert_silent(&mut near);
        agent.hold(&[]);
    }
}

/// The mean transit time of a datagram on a busy link. `started_at` is the same for all calls, so that a late datagram
/// of an earlier call does no harm.
fn mean_delay(near: &UdpSocket, far: &UdpSocket, started_at: Instant) -> Duration {
    const COUNT: u32 = 600;
    // Frequent enough that most datagrams would be late if a link with jitter kept them in order. The emulated guest is
    // too slow for a busier link.
    const PACE: Duration = Duration::from_millis(5);
    let start = started_at.elapsed();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for n in 0..COUNT {
                std::thread::sleep((start + PACE * n).saturating_sub(started_at.elapsed()));
                let now = started_at.elapsed().as_micros() as u64;
                near.send(&now.to_be_bytes()).unwrap();
            }
        });
        let mut sum = Duration::ZERO;
        let mut received = 0;
        let mut sent = [0; 8];
        while received < COUNT && far.receive(&mut sent).is_ok() {
            sum += started_at.elapsed() - Duration::from_micros(u64::from_be_bytes(sent));
            received += 1;
        }
        assert!(received > COUNT / 2, "only {received} of {COUNT} datagrams arrived");
        sum / received
    })
}

#[test]
fn jitter_does_not_change_the_mean_delay_of_a_busy_link() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    far.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let latency = Span::millis(100);
    let jitter = Span::millis(100);
    agent.hold(&shaped(Link { latency, jitter, ..Link::default() }));
    // Other work on the machine can only add to a delay, so the lowest mean is the most accurate.
    let mut lowest = Duration::MAX;
    let started_at = Instant::now();
    for _ in 0..8 {
        lowest = lowest.min(mean_delay(&near, &far, started_at));
        println!("100 ms asked with 100 ms of jitter: {lowest:?}");
        if lowest < Duration::from_millis(125) {
            break;
        }
    }
    assert!(lowest.abs_diff(latency.0) < Duration::from_millis(25), "{lowest:?}");
}

#[test]
fn duplicates_arrive_twice_and_corruption_is_detected() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    agent.hold(&shaped(Link { duplicate: Ratio::new(1.0), ..Link::default() }));
    near.send(b"x").unwrap();
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    for _ in 0..2 {
        far.receive(&mut [0; 8]).unwrap();
    }
    far.set_read_timeout(Some(SILENCE)).unwrap();
    far.receive(&mut [0; 8]).unwrap_err();
    // The receiver's kernel detects every wrong checksum. But netem may flip a bit of the sender's MAC address, which
    // no checksum covers.
    agent.hold(&shaped(Link { corrupt: Ratio::new(1.0), ..Link::default() }));
    (0..50).for_each(|_| assert_eq!(near.send(&[7; 1000]).unwrap(), 1000));
    let received = std::iter::from_fn(|| far.receive(&mut [0; 1000]).ok()).count();
    assert!(received <= if agent.hello.shaping == Shaping::Netem { 5 } else { 0 }, "{received}");
    assert_eq!(agent.count(), [50]);
    agent.hold(&[]);
    wait_until_passes(&near, &far);
}

#[test]
fn heal_releases_delayed_packets() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    // netem never releases packets early, and it drops packets that were delayed for too long.
    let latency = match agent.hello.shaping {
        Shaping::Netem => Span::secs(1),
        _ => Span::secs(3600),
    };
    agent.hold(&shaped(Link { latency, ..Link::default() }));
    near.send(b"waits").unwrap();
    far.receive(&mut [0; 64]).unwrap_err();
    agent.hold(&[]);
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    far.receive(&mut [0; 64]).unwrap();
}

#[test]
fn cut_also_stops_packets_in_the_shaper() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    // The latency leaves enough time to apply the cut.
    let latency = Span::millis(1500);
    let until = Duration::from_secs(3);
    far.set_read_timeout(Some(until)).unwrap();
    agent.hold(&shaped(Link { latency, ..Link::default() }));
    near.send(b"on its way").unwrap();
    agent.hold(&cut());
    assert!(far.receive(&mut [0; 64]).is_err());
    // The cut also stops packets that netem still delays after a heal.
    agent.hold(&shaped(Link { latency, ..Link::default() }));
    near.send(b"on its way").unwrap();
    if agent.hello.shaping == Shaping::Netem {
        agent.hold(&[]);
    }
    agent.hold(&cut());
    assert!(far.receive(&mut [0; 64]).is_err());
    agent.hold(&[]);
    wait_until_passes(&near, &far);
}
