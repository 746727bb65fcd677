//! Tests for the agent's shaping devices: their removal, several interfaces, and changes to active links.

use std::io::{Read, Write};
use std::net::UdpSocket;
use std::process::Command;
use std::time::{Duration, Instant};

use firedrill::agent::network::protocol::{Direction, Order, Shaping};
use firedrill::condition::Link;
use firedrill_text::quantity::{Bandwidth, Ratio, Span};
use rustix::process::Signal;

use crate::namespaces::*;

/// The names of the agent's devices on the near side.
fn devices(lab: &Lab) -> Vec<String> {
    let listed = run(&format!("ip -n {} -o link show", lab.near));
    let names = listed.lines().filter_map(|line| line.split_whitespace().nth(1));
    names.filter(|name| name.starts_with("firedrill")).map(String::from).collect()
}

/// Waits until the agent's devices are gone.
fn await_removal(lab: &Lab, how: &str) {
    let until = Instant::now() + WAIT_TIMEOUT;
    while !devices(lab).is_empty() {
        assert!(Instant::now() < until, "{how}: {:?} are left", devices(lab));
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn sweep(lab: &Lab) -> String {
    let sweep = [env!("CARGO_BIN_EXE_firedrill"), "agent-sweep"];
    let swept = Command::new("ip").args(["netns", "exec", &lab.near]).args(sweep).output().unwrap();
    let output = String::from_utf8_lossy(&swept.stderr).into_owned();
    assert!(swept.status.success(), "{output}");
    output
}

fn late(latency: Span) -> Link {
    Link { latency, ..Link::default() }
}

#[test]
fn killed_agent_stops_shaping_and_its_devices_are_removed() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    for how in ["the next agent", "the sweep"] {
        agent.hold(&shaped(late(Span::secs(3600))));
        assert!(!passes(&near, &far));
        let held = devices(&lab);
        assert!(!held.is_empty(), "nothing shapes");
        agent.signal(Signal::KILL);
        agent.wait();
        wait_until_passes(&near, &far);
        let left = if agent.hello.shaping == Shaping::Netem { held } else { vec![] };
        assert_eq!(devices(&lab), left);
        if how == "the sweep" {
            let output = sweep(&lab);
            assert_eq!(output.contains("removed 2 network devices"), !left.is_empty(), "{output}");
            assert_eq!(sweep(&lab), "", "there is nothing left to say");
            assert_eq!(devices(&lab), [""; 0], "{how}");
        }
        agent = lab.agent();
        assert_eq!(devices(&lab), [""; 0], "{how}");
        wait_until_passes(&near, &far);
    }
}

#[test]
fn no_device_remains_however_the_agent_ends() {
    let Some((lab, _)) = shaping() else { return };
    type EndAgent = fn(&mut Agent);
    let ends: [(&str, EndAgent); 4] = [
        ("told", |agent| agent.signal(Signal::TERM)),
        ("end of input", Agent::close),
        ("lease", |_| {}),
        ("healed", |agent| agent.hold(&[])),
    ];
    let short = lab.short_lease();
    for (how, end) in ends {
        let mut agent = lab.agent_with_lease(if how == "lease" { short } else { LONG_LEASE });
        agent.hold(&shaped(late(Span::millis(50))));
        assert!(!devices(&lab).is_empty(), "{how}");
        end(&mut agent);
        // Without netem, the agent keeps its device after the heal and reuses it.
        if how == "healed" && agent.hello.shaping != Shaping::Netem {
            agent.close();
        }
        await_removal(&lab, how);
    }
}

#[test]
fn sweep_spares_a_running_agent() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    agent.hold(&shaped(late(Span::secs(3600))));
    let held = devices(&lab);
    assert_eq!(sweep(&lab), "");
    assert_eq!(devices(&lab), held);
    assert!(!passes(&near, &far));
}

#[test]
fn changing_an_active_link_loses_no_packet() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    let bandwidth = Some(Bandwidth::bits(50_000_000));
    let kinds = [
        late(Span::millis(50)),
        late(Span::millis(5)),
        Link { jitter: Span::millis(5), ..late(Span::millis(5)) },
        Link { bandwidth, ..Link::default() },
        late(Span::millis(20)),
    ];
    agent.hold(&shaped(kinds[0]));
    let held = devices(&lab);
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let mut number = 0_u32;
    for kind in kinds.iter().chain(&kinds) {
        // In total, as many datagrams as fit into a socket's buffer.
        for _ in 0..20 {
            near.send(&number.to_be_bytes()).unwrap();
            number += 1;
        }
        agent.hold(&shaped(*kind));
        agent.hold(&shaped(*kind));
        assert_eq!(devices(&lab), held);
    }
    for expected in 0..number {
        let mut bytes = [0; 4];
        far.receive(&mut bytes).unwrap();
        assert_eq!(u32::from_be_bytes(bytes), expected);
    }
    // Effects of an earlier condition must not persist.
    let always = Ratio::new(1.0);
    let all = Link { corrupt: always, duplicate: always, reorder: always, ..kinds[2] };
    for kind in [all, late(Span::millis(1))] {
        agent.hold(&shaped(kind));
    }
    near.send(b"once").unwrap();
    let mut bytes = [0; 64];
    let length = far.receive(&mut bytes).unwrap();
    assert_eq!(&bytes[..length], b"once");
    far.set_read_timeout(Some(SILENCE)).unwrap();
    far.receive(&mut bytes).unwrap_err();
}

#[test]
fn delayed_packets_survive_the_heal() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (near, far) = lab.udp_pair(0);
    agent.hold(&shaped(late(Span::millis(500))));
    for number in 0..50_u8 {
        near.send(&[number]).unwrap();
    }
    agent.hold(&[]);
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    for number in 0..50_u8 {
        let mut bytes = [0];
        far.receive(&mut bytes).unwrap();
        assert_eq!(bytes, [number]);
    }
}

fn received(lab: &Lab) -> u64 {
    let statistics = run(&format!("ip -n {} -s link show wire", lab.far));
    let figures = statistics.lines().skip_while(|line| !line.trim().starts_with("RX:")).nth(1);
    figures.unwrap().split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn offloaded_segments_are_split_before_shaping() {
    let Some((lab, mut agent)) = shaping() else { return };
    let (mut near, mut far) = lab.connect(&lab.listener(FAR[0])).unwrap();
    agent.hold(&shaped(late(Span::millis(1))));
    // The kernel passes a stream on in segments of up to 64 kB, and splits them only at the device.
    let bytes = vec![7; 2_000_000];
    let before = received(&lab);
    std::thread::scope(|scope| {
        scope.spawn(|| near.write_all(&bytes).unwrap());
        far.read_exact(&mut vec![0; bytes.len()]).unwrap();
    });
    let frames = received(&lab) - before;
    println!("{} bytes came in {frames} frames", bytes.len());
    assert!(frames >= bytes.len() as u64 / 1500, "only {frames} frames");
}

/// How long a datagram takes to arrive.
fn transit_time(near: &UdpSocket, far: &UdpSocket) -> Duration {
    far.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let sent = Instant::now();
    near.send(b"x").unwrap();
    far.receive(&mut [0; 8]).unwrap();
    sent.elapsed()
}

#[test]
fn each_interface_has_its_own_delay() {
    let Some((lab, mut agent)) = shaping() else { return };
    let Lab { near, far } = &lab;
    run(&format!("ip -n {near} link add second type veth peer name second netns {far}"));
    for (side, address) in [(near, "10.8.0.1/24"), (far, "10.8.0.2/24")] {
        run(&format!("ip -n {side} link set second up"));
        run(&format!("ip -n {side} addr add {address} dev second"));
    }
    let (first_near, first_far) = lab.udp_pair(0);
    let near_end = lab.udp(near, "10.8.0.1");
    let far_end = lab.udp(far, "10.8.0.2");
    near_end.connect(far_end.local_addr().unwrap()).unwrap();
    let other = lab.udp(far, OTHER);
    let unshaped = lab.udp(near, NEAR[0]);
    unshaped.connect(other.local_addr().unwrap()).unwrap();
    let [fast, slow] = [100, 400].map(Duration::from_millis);
    let held = |first, second| {
        [
            link(&FAR, Direction::Out, late(Span(first))),
            link(&["10.8.0.2"], Direction::Out, late(Span(second))),
        ]
    };
    for (first, second) in [(fast, slow), (slow, fast)] {
        agent.hold(&held(first, second));
        // A busy machine can delay any datagram, so the test takes the minimum of ten.
        let mut least = [Duration::MAX; 3];
        for _ in 0..10 {
            let sockets = [(&first_near, &first_far), (&near_end, &far_end), (&unshaped, &other)];
            let took = sockets.map(|(from, to)| transit_time(from, to));
            println!("asked {first:?}, {second:?} and nothing, measured {took:?}");
            assert!(took[0] >= first && took[1] >= second, "{took:?}");
            (0..3).for_each(|link| least[link] = took[link].min(least[link]));
        }
        assert!(least[0].min(least[1]) < slow, "each has its own: {least:?}");
        assert!(least[2] < fast, "what is not shaped is late: {least:?}");
    }
    // One link over both interfaces.
    agent.hold(&[link(&[FAR[0], "10.8.0.2"], Direction::Out, late(Span(fast)))]);
    for (from, to) in [(&first_near, &first_far), (&near_end, &far_end)] {
        // Each datagram still leaves through its own interface; otherwise the connected socket on the far side would
        // reject it.
        assert!(transit_time(from, to) >= fast);
    }
    // Only one of the two addresses is cut.
    near_cut(&mut agent, fast);
    far_end.set_read_timeout(Some(SILENCE)).unwrap();
    assert!(!passes(&near_end, &far_end));
    assert!(transit_time(&first_near, &first_far) >= fast);
    // Removing an interface does not affect the others.
    run(&format!("ip -n {near} link del second"));
    agent.order(Order::Beat).unwrap();
    assert!(transit_time(&first_near, &first_far) >= fast);
}

/// Cuts the second address. The link that covers both addresses stays shaped.
fn near_cut(agent: &mut Agent, latency: Duration) {
    let both = link(&[FAR[0], "10.8.0.2"], Direction::Out, late(Span(latency)));
    agent.hold(&[link(&["10.8.0.2"], Direction::Out, Link::CUT), both]);
}
