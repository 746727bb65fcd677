//! Runs a node: opens the data folder, binds the ports, starts the consensus, and serves clients until shutdown.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use openraft::BasicNode;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::consensus::Raft;
use super::disk::{DiskLog, SyncMode};
use super::election_timer::ElectionTimer;
use super::options::{Cluster, Options};
use super::peer::Links;
use super::propose::Proposer;
use super::raft;
use super::read_index::ReadIndex;
use super::replica::Replica;
use super::service::Service;
use super::speculative::SpeculativeState;
use super::{Bug, OptionsError, StoreError, listen};

/// Runs a node until `shutdown` is cancelled, then stops it cleanly. Returns an error if the node cannot start or its
/// disk fails.
pub fn serve(
    options: Options,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), StoreError>> {
    // With a public `async fn`, each calling package would compile the node and much of openraft again.
    Box::pin(run(options, shutdown))
}

async fn run(options: Options, shutdown: CancellationToken) -> Result<(), StoreError> {
    options.cluster()?;
    let mut listeners = bind_both(&options).await?;
    let mode = match (options.has(Bug::LostFsync), options.has(Bug::NoFsync)) {
        (true, _) => SyncMode::Deferred,
        (_, true) => SyncMode::Never,
        _ => SyncMode::Always,
    };
    let log = DiskLog::open(&options.data, mode)?;
    let result = loop {
        let diverged = CancellationToken::new();
        let result = run_consensus(&options, listeners, &log, &shutdown, &diverged).await;
        if !diverged.is_cancelled() {
            break result;
        }
        tracing::warn!("the other nodes lost committed writes; this node discards them, too");
        listeners = bind_both(&options).await?;
    };
    tokio::task::spawn_blocking(move || log.close()).await.map_err(StoreError::stopped)?;
    result
}

/// Builds a replica from the log, and serves clients and peers until the shutdown, until the consensus stops, or
/// until the replica has `diverged` from the leader's log.
async fn run_consensus(
    options: &Options,
    [clients, peers]: [TcpListener; 2],
    log: &DiskLog,
    shutdown: &CancellationToken,
    diverged: &CancellationToken,
) -> Result<(), StoreError> {
    let cluster = options.cluster()?;
    let links = Links::new(
        cluster.members.iter().map(|(_, address)| address.as_str()),
        raft::call_limit(options.election()),
    );
    let me = cluster.me;
    let replica = Replica::default();
    let settings = raft::valid_settings(options.election()).map_err(OptionsError::Consensus)?;
    let consensus = Raft::new(me, Arc::new(settings), links.clone(), log.clone(), replica.clone());
    let raft = consensus.await.map_err(StoreError::stopped)?;
    initialize(&raft, &cluster).await?;

    let timer = Arc::new(ElectionTimer::new(options.election()));
    let reads = ReadIndex::start(raft.clone(), options.election() * 2, options.delay);
    let service = Arc::new(Service {
        cluster,
        proposer: Proposer::start(raft.clone(), options.delay),
        speculative: SpeculativeState::new(
            raft.clone(),
            replica.clone(),
            reads.clone(),
            options.has(Bug::SplitBrain),
        ),
        reads,
        replica,
        raft: raft.clone(),
        bugs: options.bugs.iter().copied().collect(),
        election: options.election(),
        timer: timer.clone(),
        links: links.clone(),
        requests: Default::default(),
    });
    tracing::info!(name = options.name, bugs = ?options.bugs, "the node serves");

    let stop = shutdown.child_token();
    let tasks = [
        tokio::spawn(super::peer_server::serve(
            peers,
            raft.clone(),
            timer.clone(),
            diverged.clone(),
            stop.clone(),
        )),
        tokio::spawn(listen::serve(clients, service, stop.clone())),
    ];
    let result = tokio::select! {
        () = shutdown.cancelled() => Ok(()),
        () = diverged.cancelled() => Ok(()),
        () = timer.run(&raft, &links, me) => Ok(()),
        error = wait_for_failure(&raft) => Err(error),
    };
    stop.cancel();
    for task in tasks {
        let _ = task.await; // these tasks only stop listening, and return nothing
    }
    let stopped = raft.shutdown().await;
    result.and(stopped.map_err(StoreError::stopped))
}

async fn bind_both(options: &Options) -> Result<[TcpListener; 2], StoreError> {
    Ok([bind(&options.listen_client, "clients").await?, bind(&options.listen_peer, "peers").await?])
}

async fn bind(address: &str, callers: &'static str) -> Result<TcpListener, StoreError> {
    TcpListener::bind(address).await.map_err(|source| StoreError::Listen {
        address: address.into(),
        callers,
        source,
    })
}

/// Initializes a new cluster with the same members on every node. Members are identified by name, because each node
/// may use other addresses. A node with existing data keeps its members.
async fn initialize(raft: &Raft, cluster: &Cluster) -> Result<(), StoreError> {
    let members: BTreeMap<u64, BasicNode> =
        (0..).zip(&cluster.members).map(|(id, (name, _))| (id, BasicNode::new(name))).collect();
    match raft.initialize(members).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(StoreError::stopped(error)),
    }
}

/// Returns the reason when the consensus stops by itself.
async fn wait_for_failure(raft: &Raft) -> StoreError {
    let mut metrics = raft.metrics();
    loop {
        if let Err(fatal) = metrics.borrow_watched().running_state.clone() {
            return StoreError::stopped(fatal);
        }
        if metrics.changed().await.is_err() {
            return StoreError::ConsensusEnded;
        }
    }
}
