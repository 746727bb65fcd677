//! Tests the embedded store under more load than it can handle. An artificial delay of each operation determines its
//! capacity. All results are compared with an earlier measurement of the same nodes, so the speed of the machine does
//! not matter.

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use firedrill::inventory::NodeId;
use firedrill::workload::client::Driver;
use firedrill::workload::client::store::StoreDriver;
use firedrill::workload::generate::Mix;
use firedrill::workload::{Clock, Model, Sink, engine};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Outcome, Time};
use firedrill_testkit::ports;
use firedrill_text::quantity::{Rate, Ratio};

const NODES: usize = 3;
/// About ten times the duration of an operation without the delay.
const DELAY: &str = "10ms";
const TIMEOUT: Duration = Duration::from_secs(1);

struct Cluster {
    nodes: Vec<Child>,
    book: AddressBook,
    _folder: tempfile::TempDir,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

impl Cluster {
    fn start() -> Cluster {
        let folder = tempfile::tempdir().unwrap();
        let addresses: Vec<SocketAddr> = (0..2 * NODES).map(|_| ports::address()).collect();
        let (clients, peers) = addresses.split_at(NODES);
        let name = |node: usize| format!("n{}", node + 1);
        let start = |node: usize| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_firedrill"));
            command.args(["store", "--name", &name(node), "--delay", DELAY]);
            command.args(["--listen-client", &clients[node].to_string()]);
            command.args(["--listen-peer", &peers[node].to_string()]);
            for (member, address) in peers.iter().enumerate() {
                command.args(["--member", &format!("{}={address}", name(member))]);
            }
            command.arg("--data").arg(folder.path().join(name(node)));
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            command.spawn().unwrap()
        };
        let nodes = (0..NODES).map(start).collect();
        let book: AddressBook =
            (0..NODES).map(|node| (NodeId::new(name(node)), clients[node].to_string())).collect();
        Cluster { nodes, book, _folder: folder }
    }

    /// Offers `rate` writes per second, with at most `workers` in flight. Each call is a separate drill.
    async fn load(&self, drill: u32, rate: f64, workers: u32, seconds: u64) -> engine::Summary {
        let driver = Arc::new(StoreDriver::new(&self.book, TIMEOUT, drill, None));
        driver.prepare(ReadyWait::default()).await.unwrap();
        let clock = Clock::start();
        let options = engine::Options {
            regular_workers: None,
            model: Model::Counter,
            mix: Mix {
                reads: Ratio::new(0.0),
                cas: Ratio::new(0.0),
                application: None,
                backlog: 0,
            },
            keys: 10,
            seed: 1,
            rate: Rate::per_second_of(rate).unwrap(),
            workers,
            timeout: TIMEOUT,
            from: clock.now(),
            until: clock.now() + Duration::from_secs(seconds),
        };
        let sink = Arc::new(Ids::default());
        engine::run(options, driver, sink, clock, Default::default()).await
    }
}

#[derive(Default)]
struct Ids(AtomicU64);

impl Sink for Ids {
    fn invoked(&self, _: Invocation) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }
    fn returned(&self, _: u64, _: Time, _: Time, _: Outcome) {}
    fn dropped(&self, _: Time) {}
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn overloaded_store_keeps_its_throughput_and_recovers() {
        let cluster = Cluster::start();
        // Measures the capacity with a few clients that wait for each answer.
        let calm = cluster.load(1, 1_000.0, 8, 4).await;
        let capacity = calm.ok as f64 / 4.0;
        assert!(capacity > 0.0, "{calm:?}");

        let rate = 2.0 * capacity;
        let over = cluster.load(2, rate, (rate * TIMEOUT.as_secs_f64()).ceil() as u32, 8).await;
        let goodput = over.ok as f64 / 8.0;
        assert!(goodput > 0.7 * capacity, "{goodput}/s of {capacity}/s: {over:?}");
        assert!(over.unknown < over.failed / 4, "refusals are definite: {over:?}");

        let after = cluster.load(3, capacity / 2.0, 50, 4).await;
        assert!(after.ok * 10 > (after.started + after.dropped) * 9, "{after:?}");
    }
}
