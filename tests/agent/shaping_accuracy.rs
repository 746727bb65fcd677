//! Compares the measured effect of shaping with the requested one: delays are never shorter, shares are within
//! statistical bounds, and rates are never higher. The tests print the measured values.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::UdpSocket;
use std::time::{Duration, Instant};

use firedrill::condition::Link;
use firedrill_text::quantity::{Bandwidth, Ratio, Span};

use crate::namespaces::*;

/// How many datagrams are sent before the received ones are counted: as many as fit into a socket's buffer.
const BATCH: u32 = 50;
/// The length of a datagram in bytes. With long datagrams, almost every bit of a frame is covered by a checksum.
const LENGTH: usize = 500;

/// Counts the received datagrams by their number, until none arrives for `timeout`.
fn receive_all(far: &UdpSocket, received: &mut BTreeMap<u32, u32>, timeout: Duration) {
    far.set_read_timeout(Some(timeout)).unwrap();
    let mut bytes = [0; LENGTH];
    while far.receive(&mut bytes).is_ok() {
        let number = bytes[..4].try_into().map(u32::from_be_bytes);
        *received.entry(number.unwrap()).or_default() += 1;
    }
}

/// Sends `count` numbered datagrams, and returns how many times each one arrived.
fn arrivals(near: &UdpSocket, far: &UdpSocket, count: u32) -> BTreeMap<u32, u32> {
    let mut received = BTreeMap::new();
    for number in 0..count {
        let mut bytes = [0; LENGTH];
        bytes[..4].copy_from_slice(&number.to_be_bytes());
        near.send(&bytes).unwrap();
        if (number + 1) % BATCH == 0 {
            // On a busy machine, the shaper may lag behind, and its queue would overflow.
            let started_at = Instant::now();
            let batch_range = number + 1 - BATCH..;
            while received.range(batch_range.clone()).next().is_none()
                && started_at.elapsed().as_secs() < 1
            {
                receive_all(far, &mut received, Duration::from_millis(10));
            }
        }
    }
    receive_all(far, &mut received, Duration::from_secs(2));
    received
}

/// Asserts that `found` of `count` matches the requested share within six standard deviations. Correlation increases
/// the variance.
#[track_caller]
fn assert_share(found: usize, count: u32, requested: f64, correlation: f64, what: &str) {
    let n = f64::from(count);
    let found = found as f64;
    let bursts = ((1.0 + correlation) / (1.0 - correlation)).sqrt();
    let slack = 6.0 * (n * requested * (1.0 - requested)).sqrt() * bursts + 1.0;
    println!("{what}: asked {requested} (correlation {correlation}), measured {:.4}", found / n);
    assert!((found - n * requested).abs() < slack, "{what}: {found} of {n}, asked {requested}");
}

#[test]
fn latency_is_as_requested() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    for requested in [10, 50, 200] {
        let requested = Span::millis(requested);
        agent.hold(&shaped(Link { latency: requested, ..Link::default() }));
        far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let mut took: Vec<Duration> = (0..15)
            .map(|_| {
                let sent = Instant::now();
                near.send(b"x").unwrap();
                far.receive(&mut [0; 8]).unwrap();
                sent.elapsed()
            })
            .collect();
        took.sort_unstable();
        println!(
            "latency: asked {requested}, measured {:?} to {:?}, median {:?}",
            took[0], took[14], took[7]
        );
        assert!(took[0] >= requested.0, "{took:?}");
        // An emulated machine may add some delay, but not more than this.
        assert!(took[7] < requested.0 + Duration::from_millis(100), "{took:?}");
    }
}

#[test]
fn jitter_varies_latency_in_both_directions() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    let latency = Span::millis(100);
    let jitter = Span::millis(80);
    agent.hold(&shaped(Link { latency, jitter, ..Link::default() }));
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let took: Vec<Duration> = (0..40)
        .map(|_| {
            let sent = Instant::now();
            near.send(b"x").unwrap();
            far.receive(&mut [0; 8]).unwrap();
            sent.elapsed()
        })
        .collect();
    let least = took.iter().min().unwrap();
    let most = took.iter().max().unwrap();
    println!("jitter: asked 100 ms +- 80 ms, measured {least:?} to {most:?}");
    assert!(*least >= Duration::from_millis(20), "{took:?}");
    // The probability that none of 40 datagrams is early is one in a million.
    assert!(*least < Duration::from_millis(75) && *most > Duration::from_millis(125), "{took:?}");
}

#[test]
fn loss_is_as_requested() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    let count = 4000;
    for (requested, correlation) in [(0.01, 0.0), (0.1, 0.0), (0.3, 0.0), (0.1, 0.5), (0.3, 0.5)] {
        let loss = Ratio::new(requested);
        let bursts = Ratio::new(correlation);
        let latency = Span::millis(1);
        agent.hold(&shaped(Link { latency, loss, correlation: bursts, ..Link::default() }));
        let received = arrivals(&near, &far, count);
        let lost: Vec<u32> = (0..count).filter(|number| !received.contains_key(number)).collect();
        assert_share(lost.len(), count, requested, correlation, "loss");
        assert!(received.values().all(|times| *times == 1), "some came twice");
        // How many lost datagrams directly follow another lost one.
        let again = lost.windows(2).filter(|w| w[0] + 1 == w[1]).count();
        let expected = correlation + (1.0 - correlation) * requested;
        if requested > 0.05 {
            assert_share(again, lost.len() as u32, expected, correlation, "loss after a loss");
        }
    }
    let loss = Ratio::new(1.0);
    let latency = Span::millis(1);
    let duplicate = Ratio::new(0.9);
    let correlation = Ratio::new(0.5);
    agent.hold(&shaped(Link { loss, latency, duplicate, correlation, ..Link::default() }));
    assert_eq!(arrivals(&near, &far, 200).len(), 0, "a certain loss");
}

/// Sends `count` datagrams, and returns how many arrived before the first delayed one. Returns `None` if sending took
/// half of the latency: then delayed datagrams may have arrived between the others.
fn count_overtaking(
    near: &UdpSocket,
    far: &UdpSocket,
    count: u32,
    latency: Duration,
) -> Option<usize> {
    let started_at = Instant::now();
    (0..count).for_each(|n| assert_eq!(near.send(&n.to_be_bytes()).unwrap(), 4));
    let is_in_time = started_at.elapsed() < latency / 2;
    far.set_read_timeout(Some(WAIT_TIMEOUT + latency)).unwrap();
    let order: Vec<u32> = (0..count)
        .map(|_| {
            let mut bytes = [0; 4];
            far.receive(&mut bytes).unwrap();
            u32::from_be_bytes(bytes)
        })
        .collect();
    is_in_time.then(|| 1 + order.windows(2).take_while(|pair| pair[0] < pair[1]).count())
}

/// Sends a stream over a link with this bandwidth limit, and returns its rate. Both are in Mbit/s.
fn stream(lab: &Lab, agent: &mut Agent, mbit: u64) -> f64 {
    let bytes = if mbit == 1 { 200_000 } else { 1_500_000 };
    let (mut near, mut far) = lab.connect(&lab.listener(FAR[0])).unwrap();
    let bandwidth = Some(Bandwidth::bits(mbit * 1_000_000));
    agent.hold(&shaped(Link { bandwidth, ..Link::default() }));
    let started_at = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| near.write_all(&vec![7; bytes]).unwrap());
        far.read_exact(&mut vec![0; bytes]).unwrap();
    });
    let rate = bytes as f64 * 8.0 / 1e6 / started_at.elapsed().as_secs_f64();
    agent.hold(&[]);
    println!("bandwidth: asked {mbit} Mbit/s, measured {rate:.2}");
    rate
}

#[test]
fn bandwidth_is_as_requested() {
    let Some((lab, mut agent)) = shaping() else { return };
    for mbit in [1, 10] {
        // No stream may be faster than the limit. Pauses of a busy machine slow some streams down, but not all.
        let is_near = (0..10).any(|_| {
            let rate = stream(&lab, &mut agent, mbit);
            assert!(rate <= mbit as f64, "{rate} of {mbit}");
            rate > mbit as f64 * 0.2
        });
        assert!(is_near, "all streams were slower than a fifth of {mbit} Mbit/s");
    }
}

#[test]
fn bandwidth_limit_queues_250_ms_and_drops_the_rest() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    let mbit = 1;
    let bandwidth = Some(Bandwidth::bits(mbit * 1_000_000));
    // Reordered packets skip the latency but not the bandwidth limit.
    for reorder in [0.0, 0.5] {
        agent.hold(&shaped(Link { bandwidth, reorder: Ratio::new(reorder), ..Link::default() }));
        // Several times the amount that fits through the limit, even if an emulated machine sends slowly.
        let sent = 800;
        let frame = [7; 1400];
        far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let (received, over) = std::thread::scope(|scope| {
            scope.spawn(|| {
                for n in 0..sent {
                    assert_eq!(near.send(&frame).unwrap(), frame.len());
                    if n % 5 == 0 {
                        std::thread::sleep(Duration::from_millis(5));
                    }
                }
            });
            let mut received = vec![];
            while far.receive(&mut [0; 1500]).is_ok() {
                received.push(Instant::now());
                far.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
            }
            (received.len(), *received.last().unwrap() - received[0])
        });
        let rate =
            (received - 1) as f64 * (frame.len() + 42) as f64 * 8.0 / 1e6 / over.as_secs_f64();
        println!(
            "limit: {received} of {sent} found room (reorder {reorder}), {rate:.2} of {mbit} Mbit/s"
        );
        assert!(rate < mbit as f64 * 1.4, "{rate}");
        assert!(received > 40 && received < sent * 9 / 10, "{received}");
    }
}

mod long {
    use super::*;

    #[test]
    fn duplication_corruption_and_reordering_are_as_requested() {
        let Some((lab, mut agent)) = shaping() else { return };
        let (near, far) = lab.udp_pair(0);
        let count = 3000;
        for correlation in [0.0, 0.5] {
            let requested = 0.3;
            let bursts = Ratio::new(correlation);
            let share = Ratio::new(requested);
            let kind = Link { latency: Span::millis(1), correlation: bursts, ..Link::default() };
            agent.hold(&shaped(Link { duplicate: share, ..kind }));
            let received = arrivals(&near, &far, count);
            assert_eq!(received.len(), count as usize, "some are lost");
            let twice = received.values().filter(|times| **times == 2).count();
            assert_share(twice, count, requested, correlation, "duplicates");
            agent.hold(&shaped(Link { corrupt: share, ..kind }));
            // A flipped bit makes the checksum invalid, except for the few bits that no checksum covers.
            let received = arrivals(&near, &far, count).len();
            assert_share(count as usize - received, count, requested, correlation, "corruption");
            // Few enough datagrams to be queued at once.
            let count = 250;
            // A busy machine may take too long to send them, so the latency grows.
            let overtaking = [2, 8, 32].into_iter().find_map(|seconds| {
                let latency = Span::secs(seconds);
                agent.hold(&shaped(Link { reorder: share, latency, ..kind }));
                count_overtaking(&near, &far, count, latency.0)
            });
            let overtaking = overtaking.expect("the datagrams were never sent within the latency");
            assert_share(overtaking, count, requested, correlation, "overtaking");
        }
        // Loss and duplication are independent: a duplicate does not compensate for a loss.
        let loss = Ratio::new(0.5);
        let duplicate = Ratio::new(0.5);
        let latency = Span::millis(1);
        agent.hold(&shaped(Link { loss, duplicate, latency, ..Link::default() }));
        let received = arrivals(&near, &far, count);
        assert_share(count as usize - received.len(), count, 0.5, 0.0, "loss beside duplicates");
        let twice = received.values().filter(|times| **times == 2).count();
        assert_share(twice, received.len() as u32, 0.5, 0.0, "duplicates beside loss");
    }
}
