//! Makes the containers of the drill's own project trust the authority of the run, in addition to their own ones.
//!
//! A read-only volume has a file of authorities for each service. Unlike a file in the container, it also works with a
//! read-only root, and outlasts a replacement. Unlike a folder of this machine, it also works with a remote engine.
//!
//! A service whose own file of authorities is only written at its start keeps its variables. It gets a folder with the
//! run's authority, which only OpenSSL and Go read.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bollard::Docker as Api;
use bollard::models::{ContainerCreateBody, ContainerSummary, HostConfig};
use bollard::query_parameters::InspectImageOptions;
use bollard::query_parameters::{
    DownloadFromContainerOptionsBuilder, UploadToContainerOptionsBuilder,
};
use futures::TryStreamExt;
use serde_json::{Value, json};

use crate::agents::agent_image::create_container;
use crate::api::engine::force_remove_options;
use crate::cleanup::mounts::containers;
use crate::compose::steps::{items, text};
use crate::discovery::discover::{PROJECT, SERVICE};
use crate::error::Error;
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::decryption::{
    AUTHORITY_VARIABLE, BUNDLE_VARIABLES, Decryption, FOLDERS_VARIABLE, HASHED_FILE, bundle,
    with_folder,
};

const VOLUME: &str = "firedrill-ca";
const FOLDER: &str = "/firedrill-ca";
/// The files of the services end with `.pem`.
const AUTHORITY_FILE: &str = "authority.crt";
/// Where Debian and Alpine, Red Hat, SUSE, and images without a distribution keep their authorities.
const SYSTEM_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
/// How many symbolic links may lead to a file.
const LINKS_MAX: usize = 8;

/// A project whose containers name files that are not written yet.
pub(super) struct Trust<'a> {
    decryption: &'a Decryption,
    /// The `environment` of each service without firedrill.
    own_environments: BTreeMap<String, Value>,
}

/// The authorities that a container would use without firedrill.
enum OwnAuthorities {
    /// The contents of their files.
    Files(Vec<String>),
    /// A file does not exist yet. `folders`: the container's own value of [`FOLDERS_VARIABLE`].
    Later { folders: Option<String> },
}

impl<'a> Trust<'a> {
    /// Gives all services of a project the volume and the variables.
    pub fn add_to(model: &mut Value, decryption: &'a Decryption) -> Trust<'a> {
        model["volumes"][VOLUME] = json!({});
        let mut own_environments = BTreeMap::new();
        for (name, service) in model["services"].as_object_mut().into_iter().flatten() {
            let mut mounts: Vec<_> = items(&service["volumes"]).cloned().collect();
            mounts.push(json!(format!("{VOLUME}:{FOLDER}:ro")));
            service["volumes"] = mounts.into();

            let env = &mut service["environment"];
            env[AUTHORITY_VARIABLE] = json!(format!("{FOLDER}/{AUTHORITY_FILE}"));
            own_environments.insert(name.clone(), env.clone());
            for variable in BUNDLE_VARIABLES {
                env[variable] = json!(format!("{FOLDER}/{name}.pem"));
            }
        }
        Trust { decryption, own_environments }
    }

    /// Fills the volume. The containers must exist, and not run yet. `image`: that of the agent.
    ///
    /// Returns whether it has changed the `model`, so that the containers must be created again.
    pub async fn write_files(
        &self,
        model: &mut Value,
        api: &Api,
        run: &str,
        image: &str,
        project: &str,
    ) -> Result<bool, Error> {
        let authority = self.decryption.run_authority.clone().unwrap_or_default();
        let mut files = BTreeMap::from([(AUTHORITY_FILE.to_string(), authority.clone())]);
        files.insert(format!("hashed/{HASHED_FILE}"), authority.clone());
        let mut volume = None;
        let mut has_changed = false;
        for container in containers(api, &[&format!("{PROJECT}={project}")]).await? {
            let service = container.labels.as_ref().and_then(|labels| labels.get(SERVICE));
            let Some(service) = service else { continue };
            let Some(own_environment) = self.own_environments.get(service) else { continue };
            match self.authorities_of(api, own_environment, &container).await? {
                OwnAuthorities::Files(own) => {
                    let all = bundle([&authority].into_iter().chain(&own).map(String::as_str));
                    files.insert(format!("{service}.pem"), all);
                }
                OwnAuthorities::Later { folders } => {
                    let env = &mut model["services"][service]["environment"];
                    env.clone_from(own_environment);
                    let folders = with_folder(folders.as_deref(), &format!("{FOLDER}/hashed"));
                    env[FOLDERS_VARIABLE] = folders.into();
                    has_changed = true;
                }
            }
            let mut mounts = container.mounts.into_iter().flatten();
            let mount = mounts.find(|mount| mount.destination.as_deref() == Some(FOLDER));
            volume = volume.or(mount.and_then(|mount| mount.name));
        }
        let Some(volume) = volume else { return Ok(has_changed) };

        // The engine writes only into a container that may write. This one never starts.
        let binds = Some(vec![format!("{volume}:{FOLDER}")]);
        let body = ContainerCreateBody {
            image: Some(image.into()),
            cmd: Some(vec!["--version".into()]),
            labels: Some(HashMap::from([(RUN_LABEL.into(), run.into())])),
            host_config: Some(HostConfig { binds, ..HostConfig::default() }),
            ..ContainerCreateBody::default()
        };
        let archive = bollard::body_full(pack(&files).map_err(Error::Authorities)?.into());
        let helper = create_container(api, run, &format!("firedrill-{run}-ca"), body).await?;
        let options = UploadToContainerOptionsBuilder::default().path(FOLDER).build();
        let written = api.upload_to_container(&helper, Some(options), archive).await;
        api.remove_container(&helper, Some(force_remove_options())).await?;
        written?;
        Ok(has_changed)
    }

    async fn authorities_of(
        &self,
        api: &Api,
        own_environment: &Value,
        container: &ContainerSummary,
    ) -> Result<OwnAuthorities, Error> {
        let id = container.id.as_deref().unwrap_or_default();
        let mut system = None;
        for path in SYSTEM_FILES {
            system = read_file(api, id, path.into()).await;
            if system.is_some() {
                break;
            }
        }
        // Without such a file, its programs bring their own list, which the variables replace.
        let mut files = vec![system.unwrap_or_else(|| self.decryption.system_authorities.clone())];

        let image = api
            .inspect_image(
                container.image_id.as_deref().unwrap_or_default(),
                None::<InspectImageOptions>,
            )
            .await?;
        let image_env = image.config.and_then(|config| config.env).unwrap_or_default();
        let config = api.inspect_container(id, None).await?.config;
        let folder = Path::new("/").join(config.and_then(|it| it.working_dir).unwrap_or_default());
        for variable in BUNDLE_VARIABLES {
            let Some(path) = own_value(variable, own_environment, &image_env) else { continue };
            let Some(file) = read_file(api, id, folder.join(path)).await else {
                let folders = own_value(FOLDERS_VARIABLE, own_environment, &image_env);
                return Ok(OwnAuthorities::Later { folders });
            };
            files.push(file);
        }
        Ok(OwnAuthorities::Files(files))
    }
}

/// The value that a service or else its image gives a variable, unless it is empty.
fn own_value(variable: &str, of_service: &Value, of_image: &[String]) -> Option<String> {
    let prefix = format!("{variable}=");
    let inherited = of_image.iter().find_map(|entry| entry.strip_prefix(&prefix));
    text(&of_service[variable]).or(inherited.map(String::from)).filter(|value| !value.is_empty())
}

/// Reads a file of a container. `None`: it has no such file.
async fn read_file(api: &Api, container: &str, mut path: PathBuf) -> Option<String> {
    for _ in 0..LINKS_MAX {
        let options = DownloadFromContainerOptionsBuilder::default().path(path.to_str()?).build();
        let parts = api.download_from_container(container, Some(options)).map_ok(Vec::from);
        let bytes = parts.try_concat().await.ok()?;
        let mut archive = tar::Archive::new(&bytes[..]);
        let mut entry = archive.entries().ok()?.next()?.ok()?;
        if let Some(target) = entry.link_name().ok()? {
            path = path.parent()?.join(target);
            continue;
        }
        let mut content = vec![];
        entry.read_to_end(&mut content).ok()?;
        return Some(String::from_utf8_lossy(&content).into_owned());
    }
    None
}

/// Packs files that every user may read.
fn pack(files: &BTreeMap<String, String>) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(vec![]);
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o444);
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, content.as_bytes())?;
    }
    archive.into_inner()
}
