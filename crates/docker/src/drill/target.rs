//! Implements [`Target`]: starts the project and the agents, lists the changes to revert, and cleans up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bollard::Docker as Api;
use futures::future::{BoxFuture, FutureExt, join, join_all};
use tokio::sync::mpsc;

use super::folder_copies;
use super::trust::Trust;
use crate::agents::agent_image;
use crate::agents::resource_agents::process_faults;
use crate::api::engine;
use crate::api::engine::Pin;
use crate::api::host::Host;
use crate::cleanup::external_changes::Left;
use crate::cleanup::removal::remove_helpers;
use crate::cleanup::restore;
use crate::cleanup::restore::What;
use crate::clients::ports;
use crate::clients::route::Route;
use crate::compose::isolate::Isolated;
use crate::compose::progress::Progress;
use crate::discovery::discover;
use crate::discovery::discover::DiscoveredNode;
use crate::faults::disks::{self, Drives};
use crate::nodes::bypass::Bypasses;
use crate::nodes::crash_loop;
use crate::nodes::events;
use crate::nodes::logs;
use crate::nodes::member::{Context, Member, NodeState};
use crate::nodes::ready;
use crate::nodes::running::RunningTarget;
use crate::nodes::starvation::Starvation;
use crate::nodes::storage::Volumes;
use crate::{Compose, Error, Lifetime, Options, Selector, revert};
use firedrill_agent::control::{Agent, ProcessFaults, missing_feature, uses_netem};
use firedrill_agent::disks::protocol::TracedCalls;
use firedrill_agent::network::protocol::Shaping;
use firedrill_agent::node_process::spares_buffered_writes;
use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::{Condition, Life, Peer};
use firedrill_host::command::Output;
use firedrill_platform::ZoneLoss;
use firedrill_platform::agents::Agents;
use firedrill_platform::handle::Handle;
use firedrill_platform::versions::RunningVersion;
use firedrill_platform::{Containers, Network, NodeCommand, Versions};
use firedrill_platform::{Notice, Proof, Restore, Target, TargetError, managed};
use firedrill_record::history::image::Image;
use firedrill_record::history::mildness::Mildness;
use firedrill_record::history::scaling::GroupSize;
use firedrill_record::history::spared::Spared;
use firedrill_record::history::traffic::Reading;
use firedrill_record::inventory::{Inventory, NodeId};

/// The Docker target.
#[derive(Debug)]
pub struct Docker {
    options: Options,
    handle: Arc<Handle<RunningTarget>>,
    volumes: Volumes,
    drives: Drives,
    /// Identifies the engine for restore steps, which another process may carry out.
    pin: OnceLock<Pin>,
    starvation: tokio::sync::Mutex<Starvation>,
}

impl Docker {
    /// Returns a target with these options. It does not contact the engine yet.
    pub fn new(options: Options) -> Docker {
        let handle = Arc::new(Handle::new());
        let volumes = Volumes { options: options.clone(), handle: handle.clone() };
        let drives = Drives { handle: handle.clone(), agent: Default::default() };
        let starvation = Default::default();
        Docker { options, handle, volumes, drives, pin: OnceLock::new(), starvation }
    }

    async fn bring_up(&self) -> Result<Inventory, TargetError> {
        let options = &self.options;
        let api = engine::connect(options.engine.as_deref()).await?;
        let asked_at = jiff::Timestamp::now();
        let time = engine::time(&api).await;
        let clock_offset_ms = time.map(|time| time.as_millisecond() - asked_at.as_millisecond());
        let started_at = time.and_then(|time| time.as_second().try_into().ok()).unwrap_or(0);
        let image = self.start_project_and_load_image(&api).await?;
        let found = discover::find(&api, &options.selector, &options.zones).await?;
        managed::as_planned(&options.nodes, found.iter().map(|f| (&f.node, &f.zone)))?;
        let (agents, losses) = Agents::new().map_err(Error::ProbeSocket)?;
        for found in &found {
            agents.addresses.record(&found.node, &found.state.addresses);
            agents.addresses.record_hardware(&found.node, &found.state.hardware);
        }
        let host = Host::discover(&api, options.engine.as_deref()).await;
        let bypasses = Bypasses::default();
        bypasses.add_host(host.map_err(Error::from)?.addresses);
        let ports = ports::resolve(&options.ports, &found);
        let member = |found: DiscoveredNode| {
            let node_ports = ports.get(&found.node).cloned().unwrap_or_default();
            (found.node.clone(), Member::new(found, node_ports))
        };
        let target = Arc::new(RunningTarget {
            context: Context {
                api,
                options: options.clone(),
                image,
                route: Route::new(options.engine.as_deref()),
                notices: self.handle.notices.clone(),
                agents,
                clock_offset_ms,
            },
            members: found.into_iter().map(member).collect(),
            ports,
            bypasses,
            added: Default::default(),
            prepared_versions: Default::default(),
            book: self.handle.book(),
            agents_started: AtomicBool::new(false),
            started_at,
        });
        self.handle.begin(target.clone());
        let started = target.start_agents().await;
        match started {
            Ok(()) => {
                target.agents_started.store(true, Ordering::Release);
                events::watch(target.clone(), losses);
                ready::find_fallback_port(&target);
                Ok(target.inventory().await)
            }
            Err(error) => {
                drop(target);
                self.tear_down().await;
                Err(error)
            }
        }
    }

    /// Starts the drill's own project, if it has one, and loads the agent's image meanwhile. Returns the image's name.
    async fn start_project_and_load_image(&self, api: &Api) -> Result<String, TargetError> {
        let options = &self.options;
        let load_image = agent_image::ensure(api, &options.binary, &options.run);
        let (
            Some((compose, Lifetime::Temporary | Lifetime::Kept)),
            Selector::Project { project, .. },
        ) = (&options.compose, &options.selector)
        else {
            return Ok(load_image.await?);
        };
        let mut isolated = compose.isolated(Some(project)).await?;
        if !isolated.folders.copied.is_empty() || !isolated.folders.created.is_empty() {
            let image = agent_image::ensure(api, &options.binary, &options.run).await?;
            folder_copies::create(api, options, &image, project, &mut isolated).await?;
        }
        options.mount_backups(&mut isolated.model).map_err(TargetError::platform)?;
        disks::label(options, &mut isolated.model);
        let decryption = options.decryption.as_deref();
        let trust = decryption.map(|one| Trust::add_to(&mut isolated.model, one));
        let services =
            isolated.model["services"].as_object().into_iter().flat_map(|all| all.keys());
        let (standbys, active): (Vec<String>, Vec<String>) =
            services.cloned().partition(|name| options.is_standby(&NodeId::new(name)));
        // Drives and trusted certificates are added between the creation of the containers and their start. Standbys
        // are only created.
        let has_two_steps = !options.drives.is_empty() || !standbys.is_empty() || trust.is_some();
        let first_mode = if has_two_steps { ["--no-start"] } else { ["--detach"] };

        // Wait for both, even if one fails. Otherwise the engine could complete the other after the cleanup.
        let first_step = compose_up(options, compose, project, &isolated, &first_mode);
        let (image, first_result) = join(load_image, first_step).await;
        let image = image?;
        let started = if has_two_steps {
            first_result?;
            if let Some(trust) = trust
                && trust
                    .write_files(&mut isolated.model, api, &options.run, &image, project)
                    .await?
            {
                compose_up(options, compose, project, &isolated, &first_mode).await?;
            }
            if !options.drives.is_empty() {
                self.drives.attach((api, &image), options, (compose, project)).await?;
            }
            let mut mode = vec!["--detach", "--no-recreate"];
            if !standbys.is_empty() {
                mode.extend(active.iter().map(String::as_str));
            }
            compose_up(options, compose, project, &isolated, &mode).await
        } else {
            first_result
        };
        if let Err(error) = started {
            logs::save_unstarted(api, options).await;
            return Err(crash_loop::explain(api, options, error.into()).await);
        }
        Ok(image)
    }

    async fn tear_down(&self) -> Vec<String> {
        let Some(target) = self.handle.end() else { return self.compose_down().await };
        target.context.agents.close();
        let keeps_containers = self.temporary_project().is_none();
        let mut remaining = vec![];
        for member in target.members.values() {
            let mut state = member.state.lock().await;
            state.agents.network.remove_agent();
            state.agents.requested = ProcessFaults::default();
            if keeps_containers
                && let Err(error) = member.apply_resource_faults(&target.context, &mut state).await
            {
                tracing::warn!("{error}"); // the journal still lists the remaining changes
            }
            let late_waits = state.resource_agents.disk_and_clock.faults.tracing.leftovers();
            if keeps_containers {
                remaining.extend(late_waits.iter().map(|text| format!("{}: {text}", member.id)));
            }
            state.resource_agents.forget();
            if keeps_containers
                && !state.is_fenced
                && let Err(e) = member.set_life(&target.context, &mut state, Life::Running).await
            {
                if state.is_changed_externally(&target.context.api).await {
                    tracing::warn!("{e}");
                    continue;
                }
                let change = self.life_change(state.life, &state, None);
                let by_hand =
                    change.map(|change| format!("{} ({e})", self.restore(change).by_hand()));
                remaining.extend(by_hand);
            }
        }
        remaining.extend(self.save_logs_and_remove_helpers(&target).await);
        remaining.extend(self.compose_down().await);
        remaining
    }

    /// Returns what remains of the helpers. May stop the drill's own project meanwhile, but removes none of its
    /// containers: the engine would keep an anonymous volume that a helper still uses.
    async fn save_logs_and_remove_helpers(&self, target: &RunningTarget) -> Option<String> {
        let api = &target.context.api;
        // A drill that is interrupted during its start may have requests pending at the engine.
        let pending_timeout = if target.agents_started.load(Ordering::Acquire) {
            Duration::ZERO
        } else {
            restore::PENDING_TIMEOUT
        };
        let removal = remove_helpers(api, &self.options.run, pending_timeout);
        let project = self.temporary_project().map(|(_, project)| project);
        let stop_nodes = async {
            logs::save(target).await;
            if let Some(project) = project {
                restore::stop_project(api, project).await;
            }
        };
        let removed = if !self.options.drives.is_empty() {
            // The end of the disk agent would add errors to the logs.
            logs::save(target).await;
            removal.await
        } else if let Some(project) = project
            && let Some(volume) = folder_copies::find_volume(api, project).await
        {
            stop_nodes.await;
            folder_copies::empty(api, &self.options.run, &target.context.image, &volume).await;
            removal.await
        } else {
            join(removal, stop_nodes).await.0
        };
        let error = removed.err()?;
        Some(format!("{} ({error})", self.helpers_restore().by_hand()))
    }

    /// The Compose project that the drill creates and does not keep, with its name.
    fn temporary_project(&self) -> Option<(&Compose, &str)> {
        match (&self.options.compose, &self.options.selector) {
            (Some((compose, Lifetime::Temporary)), Selector::Project { project, .. }) => {
                Some((compose, project))
            }
            _ => None,
        }
    }

    async fn compose_down(&self) -> Vec<String> {
        let Some((compose, _)) = self.options.compose.clone() else { return vec![] };
        // The journal may remove a shared copy next.
        let idle = blocking(move || {
            compose.wait_until_idle();
            Ok(())
        });
        if let Err(e) = idle.await {
            tracing::warn!("{e}");
        }
        let Some((_, project)) = self.temporary_project() else { return vec![] };
        let removal = self.restore(self.project_change(project));
        let by_hand = removal.by_hand();
        match blocking(move || revert(&removal)).await {
            Ok(_) => vec![],
            Err(e) => vec![format!("{by_hand} ({e})")],
        }
    }

    /// How to remove the Compose project that the drill created.
    fn project_change(&self, project: &str) -> What {
        What::Project { project: project.to_string(), runner: std::process::id() }
    }

    fn restore(&self, change: What) -> restore::Restore {
        let engine = self.options.engine.clone();
        let pin = self.pin.get_or_init(|| engine::pin_blocking(engine.as_deref())).clone();
        restore::Restore { engine, pin: Some(pin), what: change }
    }

    fn helpers_restore(&self) -> restore::Restore {
        self.restore(What::Helpers { run: self.options.run.clone(), runner: std::process::id() })
    }

    /// How to remove the devices of an agent that shapes traffic with netem. They remain if the agent is killed.
    fn device_change(
        &self,
        target: &RunningTarget,
        condition: &Condition,
        state: &NodeState,
    ) -> Option<What> {
        let netem = |agent: &Arc<Agent>| agent.hello.shaping == Shaping::Netem;
        // Assume netem for an agent that has not started yet.
        let may_remain =
            uses_netem(condition) && state.agents.network.agent.as_ref().is_none_or(netem);
        may_remain.then(|| What::Devices {
            container: state.observed.container.clone(),
            name: state.observed.name.clone(),
            run: self.options.run.clone(),
            image: target.context.image.clone(),
        })
    }

    /// How to revert a change to the node's life.
    fn life_change(&self, life: Life, state: &NodeState, left: Option<Left>) -> Option<What> {
        let observed = &state.observed;
        let since_ms = state.paused_at_ms;
        let container = observed.container.clone();
        let name = observed.name.clone();
        let grace = match life {
            Life::Running => return None,
            Life::Paused => return Some(What::Unpause { container, name, since_ms }),
            Life::Crashed | Life::Killed => Duration::ZERO,
            Life::Evicted | Life::Stopped => self.options.grace_period(observed),
        };
        let grace_ms = u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
        Some(What::Start { container, name, grace_ms, left })
    }
}

/// Runs `docker compose up` for the drill's own project, with the arguments `mode`.
fn compose_up(
    options: &Options,
    compose: &Compose,
    project: &str,
    isolated: &Isolated,
    mode: &[&str],
) -> impl Future<Output = Result<(), Error>> + use<> {
    // Compose runs on another thread, which needs its own copies.
    let mode: Vec<String> = mode.iter().map(ToString::to_string).collect();
    let compose = compose.clone();
    let project = project.to_string();
    let isolated = isolated.clone();
    let guard = options.binary.clone();
    let subject = format!("Compose to {}", compose.task());
    Progress::wait_for(subject, options.ready_timeout, move |progress| {
        let mode: Vec<_> = mode.iter().map(String::as_str).collect();
        compose.up((&project, &isolated), &mode, &guard, progress)
    })
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await?
}

impl Target for Docker {
    fn inventory(&self) -> Inventory {
        managed::inventory(&self.options.nodes)
    }

    fn restores_start(&self) -> Vec<Restore> {
        let mut restores = vec![Restore::from(self.helpers_restore())];
        for folder in self.options.shared_backups().into_iter().chain(self.options.visible_copies())
        {
            let run = self.options.run.clone();
            restores.push(self.restore(What::Backups { folder, run }).into());
        }
        if let Some((_, project)) = self.temporary_project() {
            restores.push(Restore::from(self.restore(self.project_change(project))));
        }
        restores
    }

    fn restores<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Restore>> {
        async move {
            let Ok(target) = self.handle.up() else { return vec![] };
            let Ok(member) = target.member(node) else { return vec![] };
            let mut state = member.state.lock().await;
            let left = state.snapshot_before(&target.context.api, condition.life).await;
            if state.life != Life::Paused {
                // A container that is down starts first, so its pause begins at an unknown time.
                state.paused_at_ms =
                    if state.life == Life::Running { target.context.now_ms() } else { None };
            }
            let life = match left {
                Some(left) if !condition.is_fenced => {
                    self.life_change(condition.life, &state, left)
                }
                _ => None,
            };
            let devices = self.device_change(&target, condition, &state);
            let limits = target.limits_to_restore(member, &mut state, condition).await;
            let change = life.into_iter().chain(devices).chain(limits);
            change.map(|change| Restore::from(self.restore(change))).collect()
        }
        .boxed()
    }

    fn paused_nodes(&self) -> Option<BTreeSet<NodeId>> {
        let target = self.handle.up().ok()?;
        let paused = target.members.values().filter(|one| one.is_paused.load(Ordering::Acquire));
        Some(paused.map(|member| member.id.clone()).collect())
    }

    fn accept_repair<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if let Ok(target) = self.handle.up()
                && let Ok(member) = target.member(node)
            {
                let mut state = member.state.lock().await;
                state.life = Life::Running;
                // The heal reports an error of the engine.
                let _ = member.refresh(&target.context, &mut state).await;
            }
        })
    }

    fn mildness<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Mildness>> {
        Box::pin(async {
            let mut all = vec![];
            if process_faults(&self.options, condition).stalls.values().any(|stall| stall.delays())
            {
                all.push(Mildness::WritesPassStall);
            }
            if condition.load.write_limit.is_some()
                && let Ok(target) = self.handle.up()
                && let Ok(member) = target.member(node)
                && let Some(limits) = &member.state.lock().await.resource_agents.original_limits
                && spares_buffered_writes(limits)
            {
                all.push(Mildness::BufferedWritesPass);
            }
            if condition.recreate
                && let Ok(target) = self.handle.up()
                && target.member(node).is_ok_and(|member| !member.can_move(&target.context))
            {
                all.push(Mildness::SameAddress);
            }
            all
        })
    }

    fn failure<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<String>> {
        Box::pin(async {
            let target = self.handle.up().ok()?;
            target.failure(target.member(node).ok()?).await
        })
    }

    fn starvation(&self) -> BoxFuture<'_, Option<Duration>> {
        Box::pin(async {
            let target = self.handle.up().ok()?;
            let members = target.members.values().collect();
            Some(self.starvation.lock().await.measure(&target.context.api, members).await)
        })
    }

    fn storage(&self) -> Option<&dyn firedrill_platform::Storage> {
        Some(&self.volumes)
    }

    fn disks(&self) -> Option<&dyn firedrill_platform::disks::Disks> {
        (!self.options.drives.is_empty()).then_some(&self.drives)
    }

    fn keep_addresses(&self, book: AddressBook) {
        self.handle.keep_addresses(book);
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        self.bring_up().boxed()
    }

    fn prepare(
        &self,
        upcoming: BTreeMap<NodeId, Condition>,
    ) -> BoxFuture<'_, Result<(), TargetError>> {
        async move {
            let target = self.handle.up()?;
            target.refuse_completed(&upcoming).await?;
            target.find_images(&upcoming).await?;
            let ready = upcoming.into_iter().filter_map(|(node, condition)| {
                let member = target.members.get(&node)?;
                let target = &target;
                Some(async move {
                    let mut state = member.state.lock().await;
                    let agent = state.agents.network.alive();
                    let features = agent.map(|agent| agent.hello.features).unwrap_or_default();
                    if let Some(why) = missing_feature(&condition, features) {
                        return Err(TargetError::Node { node, why });
                    }
                    if condition.links.involves(&Peer::Clients)
                        && let Some(reason) = target.context.route.unmeasurable()
                    {
                        let why = format!(
                            "a fault of its link to the clients cannot be proven, so leave that \
                             link out with `clients: false`: {reason}"
                        );
                        return Err(TargetError::Node { node, why });
                    }
                    member.prepare(&target.context, &mut state, &condition).await
                })
            });
            // If this is interrupted, requests may still be pending at the engine.
            target.agents_started.store(false, Ordering::Release);
            let results = join_all(ready).await;
            target.agents_started.store(true, Ordering::Release);
            results.into_iter().collect()
        }
        .boxed()
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        self.handle.notices()
    }

    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        async move { self.handle.up()?.apply(node, condition).await }.boxed()
    }

    fn prove<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Proof> {
        let proof = async {
            let target = self.handle.up()?;
            Ok::<_, TargetError>(target.prove(target.member(node)?).await)
        };
        proof.map(|proof| proof.unwrap_or_else(Proof::from)).boxed()
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        self.tear_down().boxed()
    }

    fn network(&self) -> Option<&dyn Network> {
        Some(self)
    }

    fn versions(&self) -> Option<&dyn Versions> {
        Some(self)
    }

    fn containers(&self) -> Option<&dyn Containers> {
        Some(self)
    }
}

impl Network for Docker {
    fn set_silent<'a>(
        &'a self,
        node: &'a NodeId,
        is_silent: bool,
    ) -> BoxFuture<'a, Result<bool, TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            let mut state = member.state.lock().await;
            member.set_silent(&target.context, &mut state, is_silent).await
        })
    }

    fn agent<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<Arc<Agent>>> {
        Box::pin(async { Agents::running(&*self.handle.up().ok()?, node).await })
    }

    fn traffic(&self) -> BoxFuture<'_, Option<Reading>> {
        async {
            let target = self.handle.up().ok()?;
            let reading = target.context.agents.traffic(&*target).await;
            for (route, _) in reading.flows.iter().filter(|(_, volume)| volume.received > 0) {
                let server = route.server.node().and_then(|node| target.members.get(node));
                server.into_iter().for_each(|node| _ = node.served_ports.lock().insert(route.port));
            }
            Some(reading)
        }
        .boxed()
    }

    fn calls(&self, is_last: bool) -> BoxFuture<'_, Vec<firedrill_agent::calls::Report>> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return vec![] };
            target.context.agents.calls(&*target, is_last).await
        })
    }

    fn owner_of_port(&self, port: u16) -> BoxFuture<'_, Option<String>> {
        async move {
            let all =
                crate::api::engine::containers(&self.handle.up().ok()?.context.api, None).await;
            let mut owner = all.ok()?.into_iter().filter(|container| {
                container.ports.iter().flatten().any(|bound| bound.public_port == Some(port))
            });
            Some(format!("container {}", owner.next()?.names?.first()?.trim_start_matches('/')))
        }
        .boxed()
    }
}

impl Versions for Docker {
    fn version<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<RunningVersion>> {
        Box::pin(async {
            let target = self.handle.up().ok()?;
            target.version(target.member(node).ok()?).await
        })
    }
}

impl Containers for Docker {
    fn image<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<Image>> {
        Box::pin(async {
            let target = self.handle.up().ok()?;
            target.image(target.member(node).ok()?).await
        })
    }

    fn traced_calls<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, TracedCalls> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return TracedCalls::default() };
            let Ok(member) = target.member(node) else { return TracedCalls::default() };
            member.state.lock().await.resource_agents.disk_and_clock.faults.tracing.calls()
        })
    }

    fn spared<'a>(&'a self, loss: ZoneLoss<'a>) -> BoxFuture<'a, Vec<Spared>> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return vec![] };
            let options = &target.context.options;
            let Some(label) = &options.zones.label else { return vec![] };
            let nodes: Vec<_> = target.members.values().map(|member| member.container()).collect();
            let compose = options.compose.as_ref().map(|(compose, _)| compose);
            match crate::drill::spared::of_engine(&target.context.api, &nodes, compose).await {
                Ok(all) => crate::drill::spared::find(&all, label, loss),
                Err(error) => vec![Spared::new(
                    loss.zone,
                    "another container".into(),
                    false,
                    error.to_string(),
                )],
            }
        })
    }

    fn group_sizes<'a>(
        &'a self,
        groups: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>> {
        async move { self.handle.up()?.group_sizes(groups).await }.boxed()
    }

    fn execute<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> BoxFuture<'a, Result<Output, TargetError>> {
        let execution = async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            let api = &target.context.api;
            let container = member.container();

            crate::nodes::execute::execute(api, &container, Default::default(), command)
                .await
                .map_err(|error| match &error {
                    crate::error::NodeError::CommandFailed { code: Some(code), output, .. } => {
                        TargetError::Exited {
                            node: node.clone(),
                            why: error.to_string(),
                            code: *code,
                            output: output.clone(),
                        }
                    }
                    _ => member.error(error),
                })
        };
        execution.boxed()
    }
}
