//! A relay: runs in a pod, and forwards each TCP connection to one address, that of a Service. It neither retries nor
//! reuses connections, so that a client sees what a pod of the cluster would see.
//!
//! Invariants: the relay ends when the runner's control connection closes, or is silent for the lease. It forwards only
//! connections from the address of that runner and from its load generators, so that no other pod can use it to get
//! past a NetworkPolicy.
//!
//! On the control connection, the runner first sends its [`Key`]. The relay answers with its [`Reach`] as a line of
//! JSON. Then it answers each byte with one byte: 1 if it has failed a client since the last answer for lack of its own
//! resources, otherwise 0.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::network::connect::connect;
use crate::network::protocol::Connect;
use firedrill_core::runtime;

/// The port for clients.
pub const CLIENT_PORT: u16 = 8470;
/// The port for the runner.
pub const CONTROL_PORT: u16 = 8471;

/// How long the relay waits for the runner's connection.
const RUNNER_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of a test connection, and the number of tests: network policies take time to include a new pod.
const TEST_TIMEOUT: Duration = Duration::from_secs(1);
const TESTS: usize = 4;
/// The pause after a connection could not be accepted.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);
/// How many bytes to buffer from a client until the Service accepts its connection.
const BUFFER_LIMIT: usize = 1 << 16;

/// What a relay could reach when it started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    /// The Service's address.
    pub service: Connect,
    /// Some of its endpoints, if the Service did not accept the connection.
    pub endpoints: Vec<Connect>,
}

/// The random bytes with which a runner proves that the relay is its own.
pub type Key = [u8; 32];

/// The digest of a key. Only this is in the relay's pod, which others can read.
pub fn digest(key: &Key) -> String {
    Sha256::digest(key).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The settings of a relay.
#[derive(Debug)]
pub struct Options {
    /// How long the runner may be silent.
    pub lease: Duration,
    /// The [`digest`] of the runner's key.
    pub key_digest: String,
    /// The addresses of the runner's load generators.
    pub generators: Vec<IpAddr>,
    /// The address of the Service.
    pub service: SocketAddr,
    /// Some of its endpoints, which are only tested.
    pub endpoints: Vec<SocketAddr>,
}

/// Forwards connections to the Service until the runner is gone.
pub async fn serve(options: Options) -> io::Result<()> {
    let Options { lease, key_digest, generators, service, endpoints } = options;
    let clients = listen(CLIENT_PORT).await?;
    let control = listen(CONTROL_PORT).await?;
    let mut runner = timeout(RUNNER_TIMEOUT, accept_runner(control, &key_digest)).await??;
    let sources = [runner.peer_addr()?.ip()].into_iter().chain(generators);
    let sources = sources.map(|address| address.to_canonical()).collect();
    let has_failed = Arc::new(AtomicBool::new(false));
    runtime::spawn(accept(clients, sources, service, has_failed.clone()));
    runner.set_nodelay(true)?;
    let greeting = serde_json::to_string(&reach(service, &endpoints).await)? + "\n";
    runner.write_all(greeting.as_bytes()).await?;
    while let Ok(Ok(_)) = timeout(lease, runner.read_u8()).await {
        runner.write_u8(has_failed.swap(false, Ordering::Relaxed).into()).await?;
    }
    Ok(())
}

/// Returns the first connection that sends the key. One that sends nothing does not delay the others.
async fn accept_runner(listener: TcpListener, key_digest: &str) -> io::Result<TcpStream> {
    let authenticate = async |mut stream: TcpStream| {
        let mut key = Key::default();
        stream.read_exact(&mut key).await.ok()?;
        (digest(&key) == key_digest).then_some(stream)
    };
    let mut pending = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => pending.push(authenticate(accepted?.0)),
            Some(result) = pending.next() => {
                if let Some(runner) = result {
                    return Ok(runner);
                }
            }
        }
    }
}

async fn listen(port: u16) -> io::Result<TcpListener> {
    match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
        Ok(listener) => Ok(listener),
        Err(_) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
    }
}

async fn reach(service: SocketAddr, endpoints: &[SocketAddr]) -> Reach {
    let test = |to: SocketAddr| async move { connect(to, TEST_TIMEOUT).await.0 };
    let mut outcome = Connect::Silent;
    for _ in 0..TESTS {
        let pause = sleep(TEST_TIMEOUT);
        outcome = test(service).await;
        if outcome == Connect::Accepted {
            return Reach { service: outcome, endpoints: vec![] };
        }
        pause.await;
    }
    Reach { service: outcome, endpoints: join_all(endpoints.iter().copied().map(test)).await }
}

/// Forwards the connections from `sources`, and resets all others.
async fn accept(
    listener: TcpListener,
    sources: Vec<IpAddr>,
    service: SocketAddr,
    has_failed: Arc<AtomicBool>,
) {
    loop {
        let Ok((mut client, source)) = listener.accept().await else {
            has_failed.store(true, Ordering::Relaxed);
            sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        if !sources.contains(&source.ip().to_canonical()) {
            let _ = client.set_zero_linger();
            continue;
        }
        let has_failed = has_failed.clone();
        runtime::spawn(async move {
            if let Err(error) = forward(&mut client, service).await {
                has_failed.fetch_or(is_lack_of_resources(&error), Ordering::Relaxed);
                // A normal close would look like the end of the data.
                let _ = client.set_zero_linger();
            }
        });
    }
}

fn is_lack_of_resources(error: &io::Error) -> bool {
    let all = [Errno::ADDRNOTAVAIL, Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM];
    Errno::from_io_error(error).is_some_and(|errno| all.contains(&errno))
}

async fn forward(client: &mut TcpStream, service: SocketAddr) -> io::Result<()> {
    let mut buffered = vec![];
    let mut server = tokio::select! {
        server = TcpStream::connect(service) => server?,
        // The request of a client that has given up must not arrive later.
        () = wait_for_disconnect(client, &mut buffered) => return Ok(()),
    };
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    server.write_all(&buffered).await?;
    copy_bidirectional(client, &mut server).await.map(drop)
}

/// Waits until a client disconnects. Stores the data that it sends in the meantime.
pub async fn wait_for_disconnect(stream: &mut TcpStream, buffered: &mut Vec<u8>) {
    let mut part = [0; 4096];
    while buffered.len() < BUFFER_LIMIT {
        match stream.read(&mut part).await {
            Ok(0) | Err(_) => return,
            Ok(length) => buffered.extend_from_slice(&part[..length]),
        }
    }
    std::future::pending().await
}
