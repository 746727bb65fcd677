//! The volumes of nodes, the backup folder in their containers, and their traffic.
//!
//! Invariant: only volumes that the drill's own Compose project has created are emptied or filled.

use std::collections::{BTreeSet, HashMap};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bollard::models::{ContainerCreateBody, HealthConfig, HostConfig};
use bollard::query_parameters::{ListContainersOptionsBuilder, UploadToContainerOptionsBuilder};
use futures::future::{BoxFuture, join_all};
use serde_json::{Value, json};

use crate::agents::data_helper::examine;
use crate::agents::helper_container;
use crate::api::engine;
use crate::discovery::discover::PROJECT;
use crate::error::{Error, NodeError};
use crate::nodes::member::{Context, Member};
use crate::nodes::running::RunningTarget;
use crate::{Options, Selector};
use firedrill_agent::folders::Examined;
use firedrill_agent::network::protocol::{Done, Order};
use firedrill_agent::plaintext::{Marks, Scan};
use firedrill_core::secret::files;
use firedrill_host::command::Output;
use firedrill_host::tree;
use firedrill_platform::handle::Handle;
use firedrill_platform::provider::backups_in;
use firedrill_platform::{NodeCommand, Storage, TargetError};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Variable;

/// The path of `{backups}` in containers.
pub(crate) const BACKUPS: &str = "/firedrill-backups";

/// A writable volume of a container.
struct Volume {
    name: String,
    /// Its path in the container.
    path: String,
}

impl Options {
    /// The backup folder, if the containers have it.
    pub(crate) fn shared_backups(&self) -> Option<PathBuf> {
        let is_shared =
            self.has_backups && self.compose.is_some() && engine::is_local(self.engine.as_deref());
        is_shared.then(|| backups_in(&self.data))
    }

    /// Adds the backup folder to all services of a project. Each of their users may write to it, and its parent keeps
    /// the other users of this machine out.
    pub(crate) fn mount_backups(&self, model: &mut Value) -> std::io::Result<()> {
        let Some(folder) = self.shared_backups() else { return Ok(()) };
        files::create_folder(&folder)?;
        fs::set_permissions(&self.data, Permissions::from_mode(0o700))?;
        fs::set_permissions(&folder, Permissions::from_mode(0o777))?;
        for service in
            model["services"].as_object_mut().into_iter().flat_map(|all| all.values_mut())
        {
            let mut mounts = service["volumes"].as_array().cloned().unwrap_or_default();
            mounts.push(json!(format!("{}:{BACKUPS}", folder.display())));
            service["volumes"] = mounts.into();
        }
        Ok(())
    }

    /// The folder on this machine that stands for a node's volume during a restore.
    fn staging(&self, node: &NodeId) -> PathBuf {
        self.data.join(node.as_str())
    }
}

impl Member {
    /// Its writable volumes, sorted by their paths.
    async fn volumes(&self, context: &Context) -> Result<Vec<Volume>, NodeError> {
        let found =
            context.api.inspect_container(&self.container(), None).await.map_err(Error::from)?;
        let mounts = found.mounts.into_iter().flatten().filter(|mount| mount.rw == Some(true));
        let mut all: Vec<_> =
            mounts.filter_map(|m| Some(Volume { name: m.name?, path: m.destination? })).collect();
        all.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(all)
    }

    /// The volume that `{data}` stands for.
    async fn data_volume(&self, context: &Context) -> Result<Volume, NodeError> {
        let mut all = self.volumes(context).await?;
        let paths: Vec<_> = all.iter().map(|volume| volume.path.clone()).collect();
        match all.pop() {
            Some(volume) if all.is_empty() => Ok(volume),
            _ => Err(NodeError::NoSingleVolume { paths }),
        }
    }

    async fn examine(
        &self,
        context: &Context,
        marks: &Marks,
        keep: Option<&[String]>,
    ) -> Result<Examined, NodeError> {
        let mut volumes = self.volumes(context).await?;
        if let Some(keep) = keep {
            let project = own_project(context)?;
            volumes.retain(|volume| {
                keep.iter().all(|name| volume.name != format!("{project}_{name}"))
            });
            for volume in &volumes {
                refuse_foreign(context, volume).await?;
            }
        }
        // A node without a volume, such as a gateway, has no data to search.
        if volumes.is_empty() && keep.is_some() {
            return Err(NodeError::NoVolume);
        }
        let mounts: Vec<_> =
            volumes.into_iter().map(|v| (format!("{}:{}", self.id, v.path), v.name)).collect();
        let helper = (&context.api, context.options.run.as_str(), context.image.as_str());
        let mut examined = examine(helper, &mounts, marks, keep.is_some()).await?;
        examined.scan.add(self.search_own_files(context, marks).await?);
        Ok(examined)
    }

    /// Searches the logs in its writable mounts, and in its own file system.
    async fn search_log_files(&self, context: &Context, marks: &Marks) -> Result<Scan, Error> {
        let api = &context.api;
        let container = self.container();
        let mounts = api.inspect_container(&container, None).await?.mounts.into_iter().flatten();
        let mounts = mounts.filter(|mount| mount.rw == Some(true)).filter_map(|mount| {
            let path = mount.destination.filter(|path| path != BACKUPS)?;
            let source = mount.name.or(mount.source).filter(|source| !source.is_empty())?;
            Some((format!("{}:{path}", self.id), source))
        });
        let helper = (api, context.options.run.as_str(), context.image.as_str());
        let mut scan =
            examine(helper, &mounts.into_iter().collect::<Vec<_>>(), marks, false).await?.scan;
        scan.add(self.search_own_files(context, marks).await?);
        Ok(scan)
    }

    async fn load_data(&self, context: &Context, folder: PathBuf) -> Result<(), NodeError> {
        let volume = self.data_volume(context).await?;
        refuse_foreign(context, &volume).await?;
        let archive = tokio::task::spawn_blocking(move || take_archive(&folder))
            .await
            .map_err(Error::from)?;
        let body = bollard::body_full(archive.map_err(NodeError::Staging)?.into());
        let options = UploadToContainerOptionsBuilder::default()
            .path(&volume.path)
            .copy_uidgid("true")
            .build();
        Ok(context
            .api
            .upload_to_container(&self.container(), Some(options), body)
            .await
            .map_err(Error::from)?)
    }

    /// Runs a command in a new container with the node's image, user, environment, volumes and network.
    async fn execute_stopped(
        &self,
        context: &Context,
        command: NodeCommand,
    ) -> Result<Output, NodeError> {
        let node =
            context.api.inspect_container(&self.container(), None).await.map_err(Error::from)?;
        if node.state.and_then(|state| state.running) == Some(true) {
            // It is only not ready yet. A second container must not use its volumes.

            return crate::nodes::execute::execute(
                &context.api,
                &self.container(),
                Default::default(),
                command,
            )
            .await;
        }
        let config = node.config.unwrap_or_default();
        let network =
            node.network_settings.and_then(|settings| settings.networks?.into_keys().min());
        let body = ContainerCreateBody {
            image: node.image,
            entrypoint: Some(command.argv.clone()),
            user: config.user,
            env: Some([config.env.unwrap_or_default(), command.assignments()].concat()),
            working_dir: config.working_dir,
            healthcheck: Some(HealthConfig {
                test: Some(vec!["NONE".into()]),
                ..Default::default()
            }),
            host_config: Some(HostConfig {
                volumes_from: Some(vec![self.container()]),
                network_mode: network,
                ..Default::default()
            }),
            ..Default::default()
        };
        let (code, output) = match helper_container::run(
            &context.api,
            &context.options.run,
            "restore",
            body,
            command.limit,
        )
        .await
        {
            Err(Error::HelperExited { code, output }) => {
                (Some(code).filter(|code| *code >= 0), output)
            }
            other => return Ok(Output::of([other?.as_bytes(), &[]])),
        };
        let output = output[output.ceil_char_boundary(output.len().saturating_sub(2_000))..].into();
        Err(NodeError::CommandFailed {
            command: firedrill_host::command::quote(&command.argv),
            code,
            output,
        })
    }
}

/// Packs the contents of a folder, and removes it.
fn take_archive(folder: &Path) -> std::io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(vec![]);
    archive.follow_symlinks(false);
    archive.append_dir_all("", folder)?;
    tree::remove(folder).map_err(std::io::Error::other)?;
    archive.into_inner()
}

fn own_project(context: &Context) -> Result<&String, NodeError> {
    match (&context.options.compose, &context.options.selector) {
        (Some(_), Selector::Project { project, .. }) => Ok(project),
        _ => Err(NodeError::ForeignVolume { path: "its data".into() }),
    }
}

/// Fails unless the drill has created the volume, it leads to no other storage, and no running container uses it.
async fn refuse_foreign(
    context: &Context,
    Volume { name, path }: &Volume,
) -> Result<(), NodeError> {
    let api = &context.api;
    let project = own_project(context)?;
    let volume = api.inspect_volume(name).await.map_err(Error::from)?;
    let filters = HashMap::from([("volume", vec![name.as_str()])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let users = engine::containers(api, Some(options)).await.map_err(Error::from)?;

    let is_own = |labels: &HashMap<String, String>| labels.get(PROJECT) == Some(project);
    let is_own_volume = is_own(&volume.labels) || engine::is_anonymous(name);
    let has_only_own_users = users.iter().all(|user| user.labels.as_ref().is_some_and(is_own));
    // The option `device` leads to other storage, such as a folder of the host.
    let is_plain = !volume.options.contains_key("device")
        || volume.options.get("type").is_some_and(|kind| kind == "tmpfs");
    if !is_own_volume || !has_only_own_users || !is_plain {
        return Err(NodeError::ForeignVolume { path: path.clone() });
    }

    for user in &users {
        let is_running = user.status.as_ref().is_some_and(|status| status.starts_with("Up"));
        if is_running {
            let container =
                user.names.iter().flatten().map(|name| name.trim_start_matches('/')).collect();
            return Err(NodeError::VolumeInUse { path: path.clone(), container });
        }
    }
    Ok(())
}

impl RunningTarget {
    async fn search_links_of(&self, member: &Member, marks: &Marks) -> Scan {
        // A node that is being changed is asked next time.
        let agent =
            member.state.try_lock().ok().and_then(|state| state.agents.network.alive().cloned());
        let mut senders = self.book.locations();
        senders.remove(&member.id);
        let peers: BTreeSet<_> =
            senders.values().flat_map(|location| location.hosts.clone()).collect();
        let Some(agent) = agent else { return Scan::default() };
        let Ok(Done::Searched(mut scan)) = agent.request(Order::Search(marks.clone(), peers)).await
        else {
            return Scan::default();
        };
        let link = |address: String| {
            let sender = senders
                .iter()
                .find(|(_, at)| at.hosts.iter().any(|host| host.to_string() == address));
            format!("{} to {}", sender.map_or(address, |(node, _)| node.to_string()), member.id)
        };
        scan.found = scan.found.into_iter().map(link).collect();
        scan
    }
}

/// The storage of a target.
#[derive(Debug)]
pub(crate) struct Volumes {
    pub options: Options,
    pub handle: Arc<Handle<RunningTarget>>,
}

impl Storage for Volumes {
    fn placeholder<'a>(
        &'a self,
        node: &'a NodeId,
        variable: &'a Variable,
        is_inside: bool,
    ) -> BoxFuture<'a, Result<Option<String>, TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            let context = &target.context;
            let value = match (variable, is_inside) {
                (Variable::Backups, true) => self
                    .options
                    .shared_backups()
                    .map(|_| BACKUPS.into())
                    .ok_or(NodeError::BackupsNotShared),
                (Variable::Data, true) => {
                    member.data_volume(context).await.map(|volume| volume.path)
                }
                (Variable::Data, false) => {
                    let folder = self.options.staging(node);
                    files::create_folder(&folder)
                        .map(|()| folder.display().to_string())
                        .map_err(NodeError::Staging)
                }
                _ => return Ok(None),
            };
            value.map(Some).map_err(|error| member.error(error))
        })
    }

    fn examine<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
        destroys: Option<&'a [String]>,
    ) -> BoxFuture<'a, Result<Examined, TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            member
                .examine(&target.context, marks, destroys)
                .await
                .map_err(|error| member.error(error))
        })
    }

    fn search_log_files<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
    ) -> BoxFuture<'a, Result<Scan, TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            let scan = member.search_log_files(&target.context, marks).await;
            scan.map_err(|error| member.error(NodeError::from(error)))
        })
    }

    fn sees_all_files(&self) -> bool {
        true
    }

    fn search_links<'a>(&'a self, marks: &'a Marks) -> BoxFuture<'a, Scan> {
        Box::pin(async move {
            let (Ok(target), mut all) = (self.handle.up(), Scan::default()) else {
                return Scan::default();
            };
            let scans = join_all(
                target.members.values().map(|member| target.search_links_of(member, marks)),
            );
            scans.await.into_iter().for_each(|scan| all.add(scan));
            all
        })
    }

    fn load_data<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            let folder = self.options.staging(node);
            let member = target.member(node)?;
            if folder.exists() {
                member.load_data(&target.context, folder).await.map_err(|error| member.error(error))
            } else {
                Ok(())
            }
        })
    }

    fn execute_stopped<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> Option<BoxFuture<'a, Result<Output, TargetError>>> {
        Some(Box::pin(async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            member
                .execute_stopped(&target.context, command)
                .await
                .map_err(|error| member.error(error))
        }))
    }
}
