//! Sends the clients to the real address of their Service: directly from a drill in the cluster, otherwise through a
//! relay pod in each zone. So kube-proxy, traffic policies, session affinity and a mesh choose the pods.
//!
//! Invariants: whenever clients do not use that address, the record has the reason. The time in which a relay in use
//! is slow or gone is recorded as a delay of the clients, so that no check charges it to the system.
//!
//! May use `objects`, `permissions`, `error`, `api`, `nodes`, `agents`, `clients` and `faults`.

pub(crate) mod pod;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use self::pod::{JOB_LEASE, RelayPod, relay_lease, start_relay};
use crate::agents::agent::NAME_PREFIX;
use crate::api::access_review::missing_permissions;
use crate::api::cluster::is_missing;
use crate::api::kubeconfig::is_in_file;
use crate::clients::backends::Backends;
use crate::clients::entry_point::EntryPoint;
use crate::clients::relay_state::Relay;
use crate::clients::routing::Routing;
use crate::error::{RelayError, describe_error};
use crate::faults::network::PodNetwork;
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::pod::PodState;
use crate::permissions::Permission;
use firedrill_platform::ClientNotice;
use firedrill_record::inventory::NodeId;

/// The pause between two pings of a relay.
const PING_INTERVAL: Duration = Duration::from_millis(50);
/// A ping may take this much longer than the fastest one before the relay counts as slow.
const PING_TOLERANCE: Duration = Duration::from_millis(25);
/// Clients avoid a relay that does not answer for this time.
const SILENCE: Duration = Duration::from_secs(1);
/// The interval for which one delay is recorded.
const DELAY_INTERVAL: Duration = Duration::from_millis(250);
/// The pause before a lost relay is replaced.
const REPLACE_DELAY: Duration = Duration::from_secs(2);

/// The permissions for relays, in addition to those for the pods.
pub fn permissions() -> Vec<Permission> {
    let purpose = "for relay pods, through which clients reach the Service's address";
    let permission = |verb| Permission::new(verb, "batch", "jobs", purpose);
    ["create", "delete", "patch"].map(permission).map(Permission::advised).into()
}

/// Starts the relays, replaces those that are lost, and removes them.
#[derive(Debug)]
pub(super) struct RelayKeeper {
    pub context: Arc<Context>,
    pub routing: Arc<Routing>,
    pub backends: Arc<Backends>,
    pub network: Arc<PodNetwork>,
}

impl RelayKeeper {
    /// Lets the clients use the address of the scenario's Service, or records why they cannot.
    pub async fn start_relays(self: &Arc<Self>) {
        let options = &self.context.options;
        let Some(EntryPoint::Service { address, .. }) = &options.entry_point else { return };
        let result = match *address {
            None => Err(RelayError::Headless),
            Some(address) if !options.forwarded && !is_in_file(&options.cluster) => {
                self.routing.relays.direct.get_or_init(|| address);
                Ok(())
            }
            Some(_) if options.agent_image.is_empty() => Err(RelayError::NoImage),
            Some(address) => self.start_in_each_zone(address).await,
        };
        if let Err(error) = result {
            self.delete_relays().await;
            self.backends.report_imitation(&error);
        }
    }

    async fn start_in_each_zone(self: &Arc<Self>, service: SocketAddr) -> Result<(), RelayError> {
        let missing =
            missing_permissions(&self.context.cluster, &permissions()).await.unwrap_or_default();
        if !missing.is_empty() {
            let actions: Vec<String> = missing.iter().map(Permission::action).collect();
            return Err(RelayError::Forbidden(actions.join(", ")));
        }
        let neighbour = |member: &Member| (member.zone(), member.current.borrow().clone());
        let neighbours: BTreeMap<_, _> = self.context.members.values().map(neighbour).collect();
        let started = try_join_all(neighbours.values().map(|pod| self.add_relay(pod, service)));
        let started = started.await?;
        for ((zone, neighbour), relay) in neighbours.into_iter().zip(started) {
            self.register_relay(&zone, &relay);
            self.context.spawn_watch(self.clone().keep_relay(zone, neighbour, service, relay));
        }
        for member in self.context.members.values() {
            self.network.update_clients(&mut *member.state.lock().await);
        }
        self.context.spawn_watch(self.clone().report_delays());
        self.context.spawn_watch(self.clone().extend_deadlines());
        tracing::info!("clients reach the Service at {service} through relay pods");
        Ok(())
    }

    async fn add_relay(&self, next_to: &PodState, to: SocketAddr) -> Result<RelayPod, RelayError> {
        let job = format!("{NAME_PREFIX}relay-{:08x}", rand::random::<u32>());
        self.routing.relays.jobs.lock().insert(job.clone(), Instant::now());
        let started = start_relay(&self.context, &self.routing, job.clone(), next_to, to).await;
        if started.is_err() {
            self.delete_relay(&job).await;
        }
        started
    }

    fn register_relay(&self, zone: &str, RelayPod { pod, address, .. }: &RelayPod) {
        let pod = pod.clone();
        let address = address.clone();
        let relay = Relay { pod, address, is_responsive: true, alive_at: Instant::now() };
        self.routing.relays.by_zone.lock().insert(zone.into(), relay);
    }

    /// Pings the relay of a zone, and replaces it when it is lost, until the drill ends.
    async fn keep_relay(
        self: Arc<Self>,
        zone: String,
        neighbour: PodState,
        service: SocketAddr,
        mut relay: RelayPod,
    ) {
        let keep = async {
            loop {
                self.ping(&zone, &mut relay).await;
                self.set_responsive(&zone, false);
                tracing::warn!("relay pod {} is lost", relay.pod.pod);
                self.delete_relay(&relay.job).await;
                relay = loop {
                    sleep(REPLACE_DELAY).await;
                    if let Ok(relay) = self.add_relay(&neighbour, service).await {
                        break relay;
                    }
                };
                self.register_relay(&zone, &relay);
                // The faults of the clients' links must include the new address.
                if let Err(e) = self.network.update_peers(&NodeId::new(relay.job.clone())).await {
                    tracing::warn!("{e}");
                }
                self.backends.publish_backends();
            }
        };
        let _: Option<()> = self.context.agents.shutdown.run_until_cancelled(keep).await;
    }

    /// Measures the delays of a relay, which also renews its lease. Returns when the relay is lost.
    async fn ping(&self, zone: &str, relay: &mut RelayPod) -> Option<()> {
        let relays = &self.routing.relays;
        let mut fastest = Duration::MAX;
        loop {
            let sent_at = Instant::now();
            relay.control.write_u8(0).await.ok()?;
            let has_failed = loop {
                let answer = timeout(PING_INTERVAL, relay.control.read_u8()).await;
                let delay = sent_at.elapsed().saturating_sub(fastest);
                if delay > PING_TOLERANCE {
                    relays.record_delay(zone, delay);
                }
                match answer {
                    Ok(answer) => break answer.ok()? != 0,
                    Err(_) if sent_at.elapsed() > relay_lease(&self.context) => return None,
                    Err(_) if sent_at.elapsed() > SILENCE => self.set_responsive(zone, false),
                    Err(_) => {}
                }
            };
            fastest = fastest.min(sent_at.elapsed());
            self.set_responsive(zone, true);
            if has_failed {
                relays.record_delay(zone, self.context.options.client_timeout);
            }
            relays.by_zone.lock().get_mut(zone)?.alive_at = sent_at;
            sleep(PING_INTERVAL).await;
        }
    }

    fn set_responsive(&self, zone: &str, is_responsive: bool) {
        let relays = &self.routing.relays;
        if !is_responsive {
            relays.record_delay(zone, self.context.options.client_timeout);
        }
        let swap = |relay: &mut Relay| std::mem::replace(&mut relay.is_responsive, is_responsive);
        let before = relays.by_zone.lock().get_mut(zone).map(swap);
        if before != Some(is_responsive) {
            self.backends.publish_backends();
        }
    }

    async fn report_delays(self: Arc<Self>) {
        loop {
            sleep(DELAY_INTERVAL).await;
            if let Some((from, length)) = self.routing.relays.delay.lock().take() {
                self.routing.notices.send(ClientNotice::Delay { from, to: Instant::now(), length });
            }
        }
    }

    async fn extend_deadlines(self: Arc<Self>) {
        let api = self.context.cluster.jobs();
        let params = PatchParams::default();
        loop {
            sleep(JOB_LEASE / 6).await;
            let jobs = self.routing.relays.jobs.lock().clone();
            for (job, created_at) in jobs {
                let seconds = (created_at.elapsed() + JOB_LEASE).as_secs();
                let patch = Patch::Merge(json!({"spec": {"activeDeadlineSeconds": seconds}}));
                if let Err(e) = api.patch(&job, &params, &patch).await {
                    tracing::info!("cannot extend the deadline of {job}: {}", describe_error(&e));
                }
            }
        }
    }

    /// Deletes the Jobs of all relays.
    pub async fn delete_relays(&self) {
        let jobs: Vec<String> = self.routing.relays.jobs.lock().keys().cloned().collect();
        join_all(jobs.iter().map(|job| self.delete_relay(job))).await;
    }

    async fn delete_relay(&self, job: &str) {
        let deleted = self.context.cluster.jobs().delete(job, &DeleteParams::background()).await;
        if let Some(e) = deleted.err().filter(|e| !is_missing(e)) {
            tracing::warn!("job {job} stays for up to {JOB_LEASE:?}: {}", describe_error(&e));
        }
        self.routing.relays.jobs.lock().remove(job);
    }
}
