//! Replaces the container of a node in the drill's own project, for another version or another address.
//!
//! The order is that of Compose: create the new container, stop and remove the old one, and start the new one. Both
//! have the labels of the project, so its removal finds them whenever the runner dies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bollard::query_parameters::InspectImageOptions;
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, LogsOptionsBuilder, RemoveContainerOptionsBuilder,
    RenameContainerOptionsBuilder,
};
use futures::TryStreamExt;
use serde_json::{Value, from_value, json};

use crate::agents::network_agent;
use crate::api::engine;
use crate::compose::container_copy::Original;
use crate::compose::progress::Progress;
use crate::compose::steps::{InlineFile, post_start};
use crate::discovery::discover;
use crate::error::{Error, NodeError};
use crate::nodes::events;
use crate::nodes::execute::execute;
use crate::nodes::logs;
use crate::nodes::member::{Context, Member, NodeState};
use crate::nodes::replacement::Replacement;
use crate::nodes::running::RunningTarget;
use firedrill_agent::control::Agent;
use firedrill_core::condition::measurement::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Condition, Life, Version};
use firedrill_platform::TargetError;
use firedrill_platform::node_log::NOT_QUOTED;
use firedrill_platform::versions::{RunningVersion, fingerprint, short_digest, without_secrets};
use firedrill_record::history::image::Image;
use firedrill_record::inventory::NodeId;

/// The number of lines from the end of a log that a failure shows.
const LOG_LINES: usize = 8;
const LOG_LINES_OF_CHECK: usize = 3;

async fn inspect(context: &Context, container: &str) -> Result<Value, Error> {
    Ok(json!(engine::inspect(&context.api, container).await?))
}

impl Member {
    /// Whether the drill can give it a new container at another address. It replaces only those that it has created.
    pub(crate) fn can_move(&self, context: &Context) -> bool {
        let own = context.options.compose.as_ref().zip(self.service.as_ref());
        own.is_some_and(|((compose, _), service)| compose.can_move(service))
    }
}

impl RunningTarget {
    /// Pulls the images of coming versions if the engine lacks them, with the logins of Compose.
    pub(crate) async fn find_images(
        &self,
        upcoming: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), Error> {
        let Context { api, options, .. } = &self.context;
        let releases = upcoming.values().flat_map(|condition| condition.version.releases());
        for image in releases.filter_map(|release| release.image.clone()).collect::<BTreeSet<_>>() {
            if let (Err(_), Some((compose, _))) = (
                api.inspect_image(&image, None::<InspectImageOptions>).await,
                options.compose.clone(),
            ) {
                let name = image.clone();
                let guard = options.binary.clone();
                let pull = move |progress: &Progress| compose.pull(&name, &guard, progress);
                let subject = format!("Compose to pull {image}");
                let reason = match Progress::wait_for(subject, options.ready_timeout, pull).await {
                    Err(Error::ComposeFailed { mut last_lines, .. }) => {
                        last_lines.pop().unwrap_or_default()
                    }
                    other => other.err().map(|error| error.to_string()).unwrap_or_default(),
                };
                if api.inspect_image(&image, None::<InspectImageOptions>).await.is_err() {
                    return Err(Error::NoImage { image, reason });
                }
            }
        }
        Ok(())
    }

    /// Gives a node a container of this version, and starts it.
    pub(crate) async fn replace(
        &self,
        member: &Member,
        state: &mut NodeState,
        version: &Version,
    ) -> Result<(), TargetError> {
        let context = &self.context;
        state.replacement.is_incomplete = true;
        let new = self.create(member, state, version).await.map_err(|e| member.error(e))?;
        member.own_containers.lock().extend([member.container(), new.clone()]);
        if state.life == Life::Paused {
            member.set_life(context, state, Life::Running).await?;
        }
        if state.life.has_process() {
            member.set_life(context, state, Life::Stopped).await?;
        }
        // The engine's event may come when the node already has another container.
        events::report_exit(self, member, format!("exit code {}", state.observed.exit_code), None);
        logs::keep(self, member).await;
        let old =
            state.replacement.recreated.clone().filter(|old| old.container == member.container());
        let observed = self.swap(&state.observed, &new).await.map_err(|e| member.error(e))?;
        member.move_to(state, observed);
        let replacement = &mut state.replacement;
        replacement.version = version.clone();
        replacement.is_incomplete = false;
        replacement.is_on_trial = true;
        replacement.recreated = old.clone();
        replacement.failed_hook = None;
        state.left = None;
        if let Some(original) = state.replacement.original.clone()
            && let Err(error) = self.run_pre_start(member, &original, version).await
        {
            // The node has failed, so no retry starts its container.
            state.life = Life::Running;
            let error = self.quote_hook(error, &original);
            state.replacement.failed_hook = Some(format!("pre-start hook failed: {error}"));
            return Err(member.error(error));
        }
        let holders = self.hold_addresses(member, old).await.map_err(|e| member.error(e))?;
        let started = member.set_life(context, state, Life::Running).await;
        drop(holders);
        // If the engine cannot start the new program, that is a failure of the node.
        state.life = Life::Running;
        started?;
        for hook in state
            .replacement
            .original
            .as_ref()
            .map(|old| post_start(&old.service))
            .unwrap_or_default()
        {
            let argv = hook.cmd.as_deref().unwrap_or_default();
            let command = firedrill_platform::NodeCommand::new(argv, context.options.ready_timeout);
            let result = execute(&context.api, &new, hook, command).await;
            // If the new program has ended, its own log has the cause.
            if result.is_err() && !member.has_ended(context, state, state.observed.pid).await {
                state.replacement.failed_hook =
                    result.as_ref().err().map(|error| format!("post-start hook failed: {error}"));
                return result.map(drop).map_err(|e| member.error(e));
            }
        }
        Ok(())
    }

    /// Shortens the output in a hook's error to its last lines, and redacts them.
    fn quote_hook(&self, error: Error, original: &Original) -> Error {
        let Error::HelperExited { code, output } = error else { return error };
        let lines: Vec<_> = output.lines().collect();
        let end = &lines[lines.len().saturating_sub(LOG_LINES)..];
        let log = end.iter().map(|line| format!("\n  {line}")).collect();
        Error::HelperExited { code, output: self.quote_log(log, &original.container) }
    }

    /// Redacts a container's log for a report, or replaces it with a notice if logs may not be quoted.
    fn quote_log(&self, log: String, container: &Value) -> String {
        if self.context.options.quotes_logs {
            without_secrets(log, environment_variables(container))
        } else {
            NOT_QUOTED.into()
        }
    }

    /// Returns the ID of the new container.
    async fn create(
        &self,
        member: &Member,
        state: &mut NodeState,
        version: &Version,
    ) -> Result<String, Error> {
        let context = &self.context;
        let old = member.container();
        let original = match state.replacement.original.clone() {
            Some(original) => original,
            None => {
                let container = inspect(context, &old).await?;
                let image = context
                    .api
                    .inspect_image(
                        container["Image"].as_str().unwrap_or_default(),
                        None::<InspectImageOptions>,
                    )
                    .await?;
                let model = context
                    .options
                    .compose
                    .as_ref()
                    .map(|(compose, _)| compose.model())
                    .transpose()?;
                let service = model
                    .zip(member.service.as_ref())
                    .map(|(model, name)| model["services"][name].clone())
                    .unwrap_or_default();
                let files =
                    InlineFile::of(&context.api, model.unwrap_or_default(), &service, &old).await?;
                Arc::new(Original { container, image: json!(image.config), service, files })
            }
        };
        state.replacement.original = Some(original.clone());
        let name = format!("{:08x}_{}", rand::random::<u32>(), state.observed.name);
        let options = CreateContainerOptionsBuilder::default().name(&name).build();
        let body =
            from_value(original.with(&version.combined(), &old)).map_err(Error::ContainerCopy)?;
        let new = context.api.create_container(Some(options), body).await?.id;
        for (network, endpoint) in original.networks().into_iter().skip(1) {
            let request = from_value(json!({"Container": new, "EndpointConfig": endpoint}));
            context.api.connect_network(&network, request.map_err(Error::ContainerCopy)?).await?;
        }
        for file in &original.files {
            file.copy_to(&context.api, &new).await?;
        }
        Ok(new)
    }

    /// Removes the old container without its volumes, and gives its name to the new one.
    async fn swap(
        &self,
        old: &discover::ContainerState,
        new: &str,
    ) -> Result<discover::ContainerState, NodeError> {
        let api = &self.context.api;
        let remove = RemoveContainerOptionsBuilder::default().force(true);
        let rename = RenameContainerOptionsBuilder::default();
        api.remove_container(&old.container, Some(remove.build())).await.map_err(Error::from)?;
        api.rename_container(new, rename.name(&old.name).build()).await.map_err(Error::from)?;
        discover::inspect(api, new).await?.ok_or(NodeError::NoContainer { container: new.into() })
    }

    /// Occupies the addresses of an old container with agents. The engine assigns the lowest free address, and other
    /// nodes may be down, too.
    async fn hold_addresses(
        &self,
        member: &Member,
        old: Option<discover::ContainerState>,
    ) -> Result<Vec<Agent>, Error> {
        let mut holders = vec![];
        for (network, addresses) in old.map(|old| old.networks).unwrap_or_default() {
            for _ in 0..=self.members.len() {
                let holder = network_agent::start(
                    &self.context.api,
                    member.agent_spec(&self.context),
                    &network,
                )
                .await?;
                let is_passed = addresses.first().is_none_or(|old| {
                    holder.hello.addresses.iter().any(|new| {
                        new >= old && new.is_ipv4() == old.is_ipv4() && !new.is_loopback()
                    })
                });
                holders.push(holder);
                if is_passed {
                    break;
                }
            }
        }
        Ok(holders)
    }

    pub(crate) async fn image(&self, member: &Member) -> Option<Image> {
        let container = inspect(&self.context, &member.container()).await.ok()?;
        let name = container["Config"]["Image"].as_str()?.into();
        Some(Image { name, digest: container["Image"].as_str()?.into() })
    }

    pub(crate) async fn version(&self, member: &Member) -> Option<RunningVersion> {
        let Replacement { original, version, .. } = member.state.lock().await.replacement.clone();
        let container = inspect(&self.context, &member.container()).await.ok()?;
        let release = version.combined();
        let config = &container["Config"];
        let first = original.as_ref().map_or(config, |original| &original.container["Config"]);
        let image = release.image.as_deref().or(first["Image"].as_str())?;
        let name = release
            .command
            .iter()
            .flatten()
            .fold(image.to_string(), |name, word| format!("{name} {word}"));
        let env: BTreeSet<_> =
            config["Env"].as_array().into_iter().flatten().map(Value::as_str).collect();
        let content = json!([container["Image"], config["Entrypoint"], config["Cmd"], env]);
        Some(RunningVersion {
            name: release.label(&name),
            fingerprint: fingerprint(content.to_string().as_bytes()),
            is_deployed: !version.is_original(),
        })
    }

    /// Compares the image of a replaced node with the requested one, and its addresses with those before a `restart`.
    pub(crate) async fn prove_version(&self, state: &NodeState) -> Vec<Measurement> {
        let NodeState { replacement, observed, .. } = state;
        if state.life != Life::Running || !observed.running {
            return vec![];
        }
        let Some(original) = &replacement.original else { return vec![] };
        let name = &observed.name;
        let release = replacement.version.combined();
        let expected = match &release.image {
            Some(image) => self
                .context
                .api
                .inspect_image(image, None::<InspectImageOptions>)
                .await
                .ok()
                .and_then(|image| image.id),
            None => original.container["Image"].as_str().map(String::from),
        };
        let [found, expected] =
            [&observed.image, &expected.unwrap_or_default()].map(|id| short_digest(id));
        let mut findings = vec![if found == expected {
            confirmed(format!("container {name} runs {}", release.label(&format!("image {found}"))))
        } else {
            refuted(format!("container {name} runs image {found}, expected {expected}"))
        }];
        let list = |state: &discover::ContainerState| {
            state.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        let recreated = replacement.recreated.as_ref();
        findings.extend(recreated.map(|old| {
            if old.addresses.is_disjoint(&observed.addresses) {
                confirmed(format!(
                    "its new container has moved from {} to {}",
                    list(old),
                    list(observed)
                ))
            } else {
                refuted(format!("its new container has the old address {}", list(old)))
            }
        }));
        findings
    }

    /// Says why a node that should be ready is down or unhealthy, with the end of its log. `None`: it has not failed,
    /// or the engine does not answer.
    pub(crate) async fn failure(&self, member: &Member) -> Option<String> {
        let context = &self.context;
        let mut state = member.state.lock().await;
        if let Some(error) = &state.replacement.failed_hook {
            return Some(format!("its {error}"));
        }
        member.refresh(context, &mut state).await.ok()?;
        let is_unhealthy = state.observed.running
            && state.observed.healthy == Some(false)
            && state.replacement.original.is_some();
        let is_removed = !state.observed.running
            && !state.replacement.is_on_trial
            && member.expects_exit.load(Ordering::Acquire);
        let should_run =
            state.life == Life::Running && !state.replacement.is_incomplete && !is_removed;
        let is_well = state.ready && !is_unhealthy;
        if !should_run || is_well {
            return None;
        }

        let options =
            LogsOptionsBuilder::default().stdout(true).stderr(true).tail(&LOG_LINES.to_string());
        let stream = context.api.logs(&member.container(), Some(options.build()));
        let output: Vec<_> = stream.try_collect().await.unwrap_or_default();
        let container = inspect(context, &member.container()).await.ok()?;
        let log = output
            .iter()
            .map(ToString::to_string)
            .chain(engine_remarks(&container, is_unhealthy))
            .map(|line| format!("\n  {}", line.trim_end()))
            .collect();
        let log = self.quote_log(log, &container);
        if is_unhealthy {
            return Some(NodeError::Unhealthy { log }.to_string());
        }
        let exit_code = if state.observed.running { None } else { Some(state.observed.exit_code) };
        Some(NodeError::Down { exit_code, log }.to_string())
    }
}

/// The first lines of why the engine could not start the process of an inspected container, and of the output of the
/// last health check if the container is unhealthy.
fn engine_remarks(container: &Value, is_unhealthy: bool) -> Vec<String> {
    let mut remarks = vec![&container["State"]["Error"]];
    if is_unhealthy
        && let Some(checks) = container["State"]["Health"]["Log"].as_array()
        && let Some(last_check) = checks.last()
    {
        remarks.push(&last_check["Output"]);
    }
    remarks
        .into_iter()
        .filter_map(Value::as_str)
        .flat_map(str::lines)
        .take(LOG_LINES_OF_CHECK)
        .map(String::from)
        .collect()
}

/// The names and the values of the environment variables of an inspected container.
fn environment_variables(container: &Value) -> impl Iterator<Item = (&str, &str)> {
    container["Config"]["Env"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.as_str()?.split_once('='))
}
