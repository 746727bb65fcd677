//! Tests that random bytes in random chunks arrive complete and in order through a proxy whose links change at random.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use firedrill::agent::proxy::{Front, Fronts, Switchboard};
use firedrill::condition::{Link, Links, Peer, Port};
use firedrill::inventory::NodeId;
use firedrill_host::process::Roster;
use firedrill_testkit::ports;
use firedrill_text::quantity::{Bandwidth, Span};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use super::node_program::SOON;

/// A proxy for clients in front of a listener of the test.
pub async fn front() -> (Arc<Switchboard>, Fronts, SocketAddr, TcpListener) {
    let node = NodeId::new("n1");
    let board = Arc::new(Switchboard::new(std::slice::from_ref(&node)));
    let fronts = Fronts::new(board.clone(), Arc::new(Roster::new("streams", &[]))).unwrap();
    let backend = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let backend_address = backend.local_addr().unwrap();
    let free = ports::address();
    let front = Front {
        address: free,
        node,
        port: Port::Name("client".into()),
        backend: backend_address,
        for_clients: true,
    };
    fronts.serve(fronts.listen(&front).unwrap());
    (board, fronts, free, backend)
}

fn set(board: &Switchboard, there: Link, back: Link) {
    let side = |link| [(Peer::Clients, link)].into();
    board.set(&"n1".into(), &Links { from: side(there), to: side(back), ..Links::default() });
}

fn link() -> impl Strategy<Value = Link> {
    prop_oneof![
        2 => Just(Link::default()),
        2 => Just(Link::CUT),
        2 => (0..20u64, 0..20u64).prop_map(|(latency, jitter)| Link {
            latency: Span::millis(latency),
            jitter: Span::millis(jitter),
            ..Link::default()
        }),
        1 => (200_000..80_000_000u64).prop_map(|bits| Link {
            bandwidth: Some(Bandwidth::bits(bits)),
            ..Link::default()
        }),
    ]
}

/// Writes `bytes` in chunks of these sizes with pauses between them, then closes the connection. Returns the data that
/// was received meanwhile.
async fn exchange(stream: TcpStream, bytes: &[u8], chunks: &[usize]) -> Vec<u8> {
    let (mut from, mut to) = stream.into_split();
    let write = async {
        let mut rest = bytes;
        let mut sizes = chunks.iter().cycle();
        while !rest.is_empty() {
            let (now, later) = rest.split_at(rest.len().min(*sizes.next().unwrap()));
            to.write_all(now).await.unwrap();
            rest = later;
            sleep(Duration::from_micros(now.len() as u64 % 700)).await;
        }
        to.shutdown().await.unwrap();
    };
    let read = async {
        let mut all = Vec::new();
        from.read_to_end(&mut all).await.unwrap();
        all
    };
    tokio::join!(write, read).1
}

fn random(length: usize, seed: u64) -> Vec<u8> {
    (0..length as u64).map(|i| (i.wrapping_mul(seed | 1).wrapping_add(i >> 7) >> 3) as u8).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]
    #[test]
    fn streams_arrive_complete_and_in_order(
        changes in prop::collection::vec((link(), link(), 0..15u64), 1..12),
        sizes in (1..300_000usize, 1..300_000usize),
        chunks in prop::collection::vec(1..20_000usize, 1..6),
        seed in any::<u64>(),
    ) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let (board, _fronts, address, backend) = front().await;
            let there = random(sizes.0, seed);
            let back = random(sizes.1, !seed);
            let dialer = TcpStream::connect(address).await.unwrap();
            let (node, _) = timeout(SOON, backend.accept()).await.unwrap().unwrap();
            let change_links = async {
                for (there, back, ms) in &changes {
                    set(&board, *there, *back);
                    sleep(Duration::from_millis(*ms)).await;
                }
                board.heal();
            };
            let (_, at_dialer, at_node) = timeout(SOON, async {
                tokio::join!(
                    change_links,
                    exchange(dialer, &there, &chunks),
                    exchange(node, &back, &chunks)
                )
            })
            .await
            .expect("all arrives after the heal");
            assert!(at_node == there, "{} of {} bytes", at_node.len(), there.len());
            assert!(at_dialer == back, "{} of {} bytes", at_dialer.len(), back.len());
        });
    }
}

#[tokio::test]
async fn end_of_stream_does_not_cross_a_cut() {
    let (board, _fronts, address, backend) = front().await;
    let mut dialer = TcpStream::connect(address).await.unwrap();
    let (mut node, _) = backend.accept().await.unwrap();
    set(&board, Link::CUT, Link::default());
    dialer.write_all(b"last words").await.unwrap();
    dialer.shutdown().await.unwrap();
    let mut received = Vec::new();
    assert!(timeout(Duration::from_millis(150), node.read_to_end(&mut received)).await.is_err());
    assert_eq!(received, b"");
    node.write_all(b"the other way").await.unwrap();
    let mut other = [0; 13];
    timeout(SOON, dialer.read_exact(&mut other)).await.unwrap().unwrap();
    board.heal();
    timeout(SOON, node.read_to_end(&mut received)).await.unwrap().unwrap();
    assert_eq!(received, b"last words");
}

#[tokio::test]
async fn reset_does_not_cross_a_cut_and_arrives_after_the_heal() {
    let (board, _fronts, address, backend) = front().await;
    let mut dialer = TcpStream::connect(address).await.unwrap();
    let (node, _) = backend.accept().await.unwrap();
    set(&board, Link::default(), Link::CUT);
    node.set_zero_linger().unwrap();
    drop(node); // like a killed process with unread data
    let mut byte = [0];
    assert!(timeout(Duration::from_millis(150), dialer.read(&mut byte)).await.is_err());
    board.heal();
    let read_result = timeout(SOON, dialer.read(&mut byte)).await.unwrap();
    assert_eq!(read_result.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn long_cut_causes_back_pressure() {
    let (board, _fronts, address, backend) = front().await;
    let mut dialer = TcpStream::connect(address).await.unwrap();
    let (_node, _) = backend.accept().await.unwrap();
    set(&board, Link::CUT, Link::default());
    let chunk = vec![0; 64 << 10];
    let mut taken = 0;
    let started_at = Instant::now();
    // A busy machine may pause as well, which is not back-pressure. So the proxy must accept at least 1 MiB.
    loop {
        match timeout(Duration::from_millis(300), dialer.write(&chunk)).await {
            Ok(written) => taken += written.unwrap(),
            Err(_) if taken >= 1 << 20 => break,
            Err(_) => assert!(started_at.elapsed() < SOON, "only {taken} bytes were taken"),
        }
        assert!(taken < 64 << 20, "64 MiB were taken: nothing bounds it");
    }
}

#[tokio::test]
async fn new_connection_over_a_slow_link_waits_and_keeps_its_data() {
    let (board, _fronts, address, backend) = front().await;
    let late = Link { latency: Span::millis(40), ..Link::default() };
    set(&board, late, late);
    let started_at = Instant::now();
    let mut dialer = TcpStream::connect(address).await.unwrap();
    dialer.write_all(b"all at once").await.unwrap();
    dialer.shutdown().await.unwrap();
    let (mut node, _) = timeout(SOON, backend.accept()).await.unwrap().unwrap();
    assert!(started_at.elapsed() >= Duration::from_millis(80), "{:?}", started_at.elapsed());
    let mut received = Vec::new();
    timeout(SOON, node.read_to_end(&mut received)).await.unwrap().unwrap();
    assert_eq!(received, b"all at once");
    assert!(started_at.elapsed() >= Duration::from_millis(120), "{:?}", started_at.elapsed());
}

#[tokio::test]
async fn front_refuses_with_its_node_unless_it_is_cut_off_and_keeps_its_address() {
    let (board, fronts, address, backend) = front().await;
    let connect = async || {
        fronts.listeners().update_all();
        TcpStream::connect(address).await.map_err(|error| error.kind())
    };
    let _open = (connect().await.unwrap(), backend.accept().await.unwrap());
    let own = backend.local_addr().unwrap();
    drop(backend);
    assert_eq!(connect().await.err(), Some(std::io::ErrorKind::ConnectionRefused));
    assert_eq!(TcpListener::bind(address).await.unwrap_err().kind(), std::io::ErrorKind::AddrInUse);
    set(&board, Link::CUT, Link::default());
    let mut waiting = connect().await.unwrap();
    assert!(timeout(Duration::from_millis(100), waiting.read_u8()).await.is_err());
    let backend = TcpListener::bind(own).await.unwrap();
    board.heal();
    backend.accept().await.unwrap().0.write_u8(7).await.unwrap();
    assert_eq!(waiting.read_u8().await.unwrap(), 7);
}
