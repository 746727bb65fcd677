//! Applies random faults under load. No acknowledged operation may be lost or duplicated, and no read may be stale.
//! `FIREDRILL_CHAOS_SECONDS` extends the duration.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use firedrill::store::Bug;
use firedrill::workload::client::Client;
use firedrill_record::history::{Call, Message, Outcome, Reply};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::cluster::Cluster;

/// What the clients observed, and the errors that they found.
#[derive(Default)]
struct Observations {
    over: AtomicBool,
    /// The register's writer counts upwards. A read that starts later must not return a smaller value than this.
    newest: AtomicI64,
    successes: AtomicI64,
    appends: AtomicI64,
    violations: Mutex<Vec<String>>,
}

impl Observations {
    fn is_running(&self) -> bool {
        !self.over.load(Ordering::SeqCst)
    }
}

/// A client that gets a new process ID after each unknown outcome, as in a drill.
struct Worker {
    cluster: Arc<Cluster>,
    process: u32,
    client: Box<dyn Client>,
}

impl Worker {
    fn new(cluster: &Arc<Cluster>, process: u32) -> Worker {
        Worker { cluster: cluster.clone(), process, client: cluster.client(process) }
    }

    async fn request(&mut self, call: Call) -> Outcome {
        let outcome = self.client.invoke(&call).await;
        if let Outcome::Unknown(_) = outcome {
            self.process += 100;
            self.client = self.cluster.client(self.process);
        }
        outcome
    }
}

async fn write(mut worker: Worker, observations: Arc<Observations>) {
    let mut value = 0;
    while observations.is_running() {
        value += 1;
        if worker.request(Call::Write { key: 1, value }).await.is_ok() {
            observations.newest.fetch_max(value, Ordering::SeqCst);
            observations.successes.fetch_add(1, Ordering::SeqCst);
        } else {
            // The write may still take effect at any time, so a smaller value must not be written after a larger one.
            return;
        }
    }
}

async fn read(mut worker: Worker, observations: Arc<Observations>) {
    while observations.is_running() {
        let at_least = observations.newest.load(Ordering::SeqCst);
        if let Outcome::Ok(Reply::Value(value)) = worker.request(Call::Read { key: 1 }).await {
            let value = value.unwrap_or(0);
            if value < at_least {
                observations
                    .violations
                    .lock()
                    .unwrap()
                    .push(format!("read {value} after {at_least}"));
            }
            observations.newest.fetch_max(value, Ordering::SeqCst);
            observations.successes.fetch_add(1, Ordering::SeqCst);
        }
    }
}

async fn append(mut worker: Worker, observations: Arc<Observations>) -> Vec<(u64, Message)> {
    let mut acknowledged = vec![];
    let mut sequence = 0;
    while observations.is_running() {
        let message = Message { sender: worker.process, sequence };
        if let Outcome::Ok(Reply::Offset(at)) =
            worker.request(Call::Append { key: 2, message }).await
        {
            acknowledged.push((at, message));
            observations.appends.fetch_add(1, Ordering::SeqCst);
        }
        sequence += 1;
    }
    acknowledged
}

/// Applies one random fault. The test itself kills the processes.
async fn inject_fault(cluster: &Cluster, dead: &mut Vec<usize>, rng: &mut ChaCha8Rng) {
    let node = rng.random_range(0..cluster.size());
    match rng.random_range(0..11) {
        0 | 1 if dead.len() * 2 + 2 < cluster.size() && !dead.contains(&node) => {
            cluster.kill(node);
            dead.push(node);
        }
        0..=2 => {
            if let Some(node) = dead.pop() {
                cluster.spawn(node);
            }
        }
        3 => cluster.net.isolate(&[node]),
        4 => cluster.net.isolate(&[node, (node + 1) % cluster.size()]),
        5 => cluster.net.drop_incoming(node),
        6 => cluster.net.drop_outgoing(node),
        7 => cluster.net.slow(node, Duration::from_millis(rng.random_range(5..300))),
        8 | 9 => {
            cluster.pause(node, true);
            tokio::time::sleep(Duration::from_millis(rng.random_range(100..2000))).await;
            cluster.pause(node, false);
        }
        _ => cluster.net.heal(),
    }
    tokio::time::sleep(Duration::from_millis(rng.random_range(50..1500))).await;
}

/// Runs the load under random faults, and returns the errors that were found.
async fn chaos(size: usize, bugs: &[&'static str], seconds: u64) -> Vec<String> {
    let seed = rand::rng().random();
    println!("seed {seed}");
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let cluster = Arc::new(Cluster::start(size, bugs).await);
    let observations = Arc::new(Observations::default());
    let writer = tokio::spawn(write(Worker::new(&cluster, 0), observations.clone()));
    let readers =
        [1, 2, 3].map(|p| tokio::spawn(read(Worker::new(&cluster, p), observations.clone())));
    let appenders =
        [4, 5].map(|p| tokio::spawn(append(Worker::new(&cluster, p), observations.clone())));
    let end = Instant::now() + Duration::from_secs(seconds);
    let mut dead = vec![];
    // Runs for at least `seconds`, and on a busy machine until the clients have completed enough operations.
    let worked = || {
        let done =
            [&observations.successes, &observations.appends].map(|n| n.load(Ordering::SeqCst));
        !bugs.is_empty() || (done[0] > 100 && done[1] > 50)
    };
    let deadline = end + Duration::from_secs(120);
    while Instant::now() < end || !worked() {
        assert!(Instant::now() < deadline, "the clients get nothing done");
        inject_fault(&cluster, &mut dead, &mut rng).await;
    }
    cluster.net.heal();
    dead.into_iter().for_each(|node| cluster.spawn(node));
    observations.over.store(true, Ordering::SeqCst);
    writer.await.unwrap();
    for reader in readers {
        reader.await.unwrap();
    }
    // Collects the acknowledged messages before reading the log, because later ones may be missing in it.
    let mut acknowledged = vec![];
    for appender in appenders {
        acknowledged.extend(appender.await.unwrap());
    }
    cluster.ready().await;
    assert_eq!(cluster.died(), [], "no node dies by itself, whatever its bug");
    let log = cluster.client(99_999).invoke(&Call::ReadLog { key: 2, from: 0 }).await;
    let Outcome::Ok(Reply::Messages(log)) = log else { panic!("no final read: {log:?}") };
    let mut violations = std::mem::take(&mut *observations.violations.lock().unwrap());
    for (at, message) in acknowledged {
        if log.get(usize::try_from(at).unwrap()) != Some(&message) {
            violations.push(format!("{message:?} is not at {at}, where it was acknowledged"));
        }
    }
    let mut once = log.to_vec();
    once.sort();
    once.dedup();
    if once.len() != log.len() {
        violations.push(format!("{} messages stand there twice", log.len() - once.len()));
    }
    violations
}

fn seconds() -> u64 {
    std::env::var("FIREDRILL_CHAOS_SECONDS").ok().and_then(|s| s.parse().ok()).unwrap_or(6)
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_stay_linearizable_under_random_faults() {
    assert_eq!(chaos(3, &[], seconds()).await, Vec::<String>::new());
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn five_nodes_stay_linearizable_under_random_faults() {
        assert_eq!(chaos(5, &[], seconds()).await, Vec::<String>::new());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn random_faults_reveal_a_bug() {
        for _ in 0..20 {
            if !chaos(3, &["stale-reads"], 4).await.is_empty() {
                return;
            }
        }
        panic!("stale reads were not seen in twenty tries");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn nodes_with_any_bug_keep_running_and_recover() {
        for bug in Bug::ALL {
            println!("{bug}");
            chaos(3, &[bug.name()], seconds() / 2).await;
        }
    }
}
