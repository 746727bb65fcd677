//! Tests the links between real processes: the proxy identifies the dialing node, and a cut affects only its own
//! direction.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use firedrill::condition::{Delivery, Link};
use firedrill::target::local;
use firedrill_text::quantity::{Bandwidth, Ratio, Span};

use super::node_program::{self, SOON, links, up};

const RESET: Link = Link { delivery: Delivery::Reset, ..Link::CUT };

#[tokio::test(flavor = "multi_thread")]
async fn healthy_links_are_confirmed() {
    let run = up(3).await;
    for (from, to) in [("n1", "n2"), ("n2", "n3"), ("n3", "n1"), ("n2", "n2")] {
        assert_eq!(run.ping(from, to), format!("pong {to}"));
    }
    let measured = run.proof("n1").await.join("\n");
    assert!(
        measured.contains("is alive") && measured.contains("connection accepted"),
        "{measured}"
    );
    assert!(
        measured.contains("data arrived after"),
        "one link is measured as a control: {measured}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_between_two_nodes_spares_the_third_and_clients() {
    let run = up(3).await;
    let cut = [("n2", Link::CUT)];
    run.apply("n1", &links(&cut, &cut)).await;
    for (from, to) in [("n1", "n2"), ("n2", "n1")] {
        assert_eq!(run.ping(from, to), "WouldBlock", "{from} -> {to}: held in silence");
    }
    for (from, to) in [("n1", "n3"), ("n3", "n1"), ("n2", "n3"), ("n3", "n2")] {
        assert_eq!(run.ping(from, to), format!("pong {to}"), "{from} -> {to}");
    }
    let measured = run.proof("n1").await.join("\n");
    assert!(measured.contains("n1 -> n2: no data within "), "{measured}");
    assert!(measured.contains("n2 -> n1: no data within "), "{measured}");
    run.heal("n1").await;
    assert_eq!(run.ping("n1", "n2"), "pong n2");
    assert!(run.proof("n1").await.join("\n").contains("n1 -> n2: data arrived after"));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_way_cut_delivers_its_bytes_in_order_after_the_heal() {
    let run = up(2).await;
    let mut n1 = run.connect("n1");
    let mut n2 = run.connect("n2");
    assert_eq!(n1.send(&format!("open {}", run.addresses["n2"])), "opened true");
    assert_eq!(n2.send(&format!("open {}", run.addresses["n1"])), "opened true");
    // Data must pass in both directions first, because the answer to a handshake would not cross the cut either.
    n1.send("send a");
    n2.await_answer("heard", "a");
    n2.send("send be");
    n1.await_answer("heard", "be");
    run.apply("n2", &links(&[("n1", Link::CUT)], &[])).await;
    let measured = run.proof("n2").await.join("\n");
    assert!(measured.contains("n1 -> n2: no data within"), "{measured}");
    assert!(measured.contains("n2 -> n1: data arrived after"), "{measured}");
    for text in ["b", "c", "d"] {
        n1.send(&format!("send {text}"));
    }
    n2.send("send fore");
    n1.await_answer("heard", "before");
    std::thread::sleep(Duration::from_millis(100));
    assert_eq!(n2.send("heard"), "a", "nothing crosses the cut");
    run.heal("n2").await;
    n2.await_answer("heard", "abcd");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_can_be_cut_off_while_nodes_communicate() {
    let run = up(2).await;
    let mut before = run.connect("n1");
    run.apply("n1", &links(&[("(clients)", Link::CUT)], &[])).await;
    let stalled = std::thread::spawn(move || before.send("ping nowhere"));
    assert_eq!(run.ping("n2", "n1"), "pong n1");
    assert!(!stalled.is_finished(), "the client waits");
    assert!(run.proof("n1").await.join("\n").contains("(clients) -> n1: no data within"));
    run.heal("n1").await;
    assert!(stalled.join().unwrap().contains("InvalidInput"), "its line came through at last");
}

#[tokio::test(flavor = "multi_thread")]
async fn latency_applies_in_each_direction_until_the_heal() {
    let run = up(2).await;
    let late = Link { latency: Span::millis(80), jitter: Span::millis(20), ..Link::default() };
    run.apply("n1", &links(&[("(clients)", late)], &[("(clients)", late)])).await;
    let mut client = run.connect("n1");
    client.send("heard"); // completes the TCP handshake
    let started_at = Instant::now();
    client.send("heard");
    assert!(started_at.elapsed() >= Duration::from_millis(120), "{:?}", started_at.elapsed());
    let measured = run.proof("n1").await.join("\n");
    assert!(measured.contains("expected 80.0 ms +- 20.0 ms"), "{measured}");
    run.heal("n1").await;
    // With the latency, a round trip takes at least 60 ms in each direction.
    assert!(node_program::eventually(SOON, || {
        let started_at = Instant::now();
        client.send("heard");
        started_at.elapsed() < Duration::from_millis(120)
    }));
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_of_a_link_share_its_bandwidth() {
    let run = up(2).await;
    let slow = Link { bandwidth: Some(Bandwidth::bits(800_000)), ..Link::default() };
    run.apply("n1", &links(&[("(clients)", slow)], &[])).await;
    let measured = run.proof("n1").await.join("\n");
    assert!(measured.contains("limit 800kbit"), "{measured}");
    // 2 x 30 kB at 100 kB/s, minus a burst of 20 ms.
    let started_at = Instant::now();
    let send = |endpoint| {
        let mut talk = node_program::Connection::to(endpoint).unwrap();
        std::thread::spawn(move || talk.send(&"x".repeat(30_000)))
    };
    let both = [send(run.endpoint("n1")), send(run.endpoint("n1"))];
    both.into_iter().for_each(|t| assert_eq!(t.join().unwrap(), "what?"));
    assert!(started_at.elapsed() >= Duration::from_millis(500), "{:?}", started_at.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_closes_open_and_new_connections() {
    let run = up(2).await;
    let mut n1 = run.connect("n1");
    n1.send(&format!("open {}", run.addresses["n2"]));
    run.apply("n2", &links(&[("n1", RESET)], &[])).await;
    assert_eq!(n1.send("read"), "Err(ConnectionReset)");
    assert_eq!(run.ping("n1", "n2"), "ConnectionReset");
    assert!(run.proof("n2").await.join("\n").contains("n1 -> n2: connection reset after"));
    run.heal("n2").await;
    assert_eq!(run.ping("n1", "n2"), "pong n2");
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_to_a_killed_node_is_refused() {
    let run = up(2).await;
    run.life("n2", firedrill::condition::Life::Killed).await;
    assert_eq!(run.ping("n1", "n2"), "ConnectionRefused");
    let error = TcpStream::connect(run.endpoint("n2")).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_closed_connection_is_not_delivered_after_a_cut() {
    let run = up(2).await;
    let cut = [("(clients)", Link::CUT)];
    run.apply("n1", &links(&cut, &cut)).await;
    let mut gave_up = TcpStream::connect(run.endpoint("n1")).unwrap();
    gave_up.write_all(b"keep stale\n").unwrap();
    drop(gave_up);
    std::thread::sleep(Duration::from_millis(100));
    run.heal("n1").await;
    let mut client = run.connect("n1");
    assert_eq!(client.send("keep fresh"), "Ok(())");
    std::thread::sleep(Duration::from_millis(100));
    assert_eq!(client.send("kept"), "fresh");
}

#[test]
fn packet_faults_are_refused_with_a_reason() {
    let shares: [fn(Ratio) -> Link; 4] = [
        |loss| Link { loss, ..Link::default() },
        |duplicate| Link { duplicate, ..Link::default() },
        |corrupt| Link { corrupt, ..Link::default() },
        |reorder| Link { reorder, ..Link::default() },
    ];
    let rejected = Link { delivery: Delivery::Reject, ..Link::default() };
    for link in shares.map(|link_with| link_with(Ratio::new(0.1))).into_iter().chain([rejected]) {
        let reason = local::cannot(&links(&[("n2", link)], &[]));
        assert!(reason.is_some_and(|reason| reason.contains("not packets")), "{link:?}");
    }
    let reset = Link { delivery: Delivery::Reset, ..Link::default() };
    for link in [Link::CUT, reset, Link::default()] {
        assert_eq!(local::cannot(&links(&[("n2", link)], &[])), None, "{link:?}");
    }
}
