//! What the drills of a suite share at an engine: the agent's image, and copies of a Compose project.
//!
//! The first drill on a copy chooses its ports. It leaves them in the copy's folder, and later drills plan with those.

use std::fs;

use super::{DockerPlatform, block_on};
use crate::agents::agent_image;
use crate::api::engine;
use crate::api::used_resources::UsedResources;
use crate::cleanup::restore::{self, What};
use crate::compose::isolate::Isolated;
use crate::drill::folder_copies;
use crate::{Compose, Error, project_of};
use firedrill_core::shared_copy::SharedCopy;
use firedrill_platform::provider::{Prepared, Sharing};
use firedrill_platform::{Restore, TargetError};

const ADDRESSES_FILE: &str = "addresses.json";

/// The project of a copy that runs. Its own containers are no conflict.
pub(super) fn as_started(compose: &Compose, copy: &SharedCopy) -> Result<Isolated, TargetError> {
    let text = fs::read(copy.folder.join(ADDRESSES_FILE)).map_err(TargetError::platform)?;
    let changes = serde_json::from_slice(&text).map_err(TargetError::platform)?;
    Ok(Isolated { changes, ..compose.isolated_from(&UsedResources::default(), None)? })
}

impl DockerPlatform {
    /// Leaves the addresses of a copy that this drill starts for the next ones.
    pub(super) fn save_addresses(&self, prepared: &Prepared) -> Result<(), TargetError> {
        let Some((copy, (_, isolated))) = prepared.copy.as_ref().zip(self.project.as_ref()) else {
            return Ok(());
        };
        if copy.is_started() {
            return Ok(());
        }
        let chosen = self.address_changes.lock();
        let text = serde_json::to_vec(chosen.as_ref().unwrap_or(&isolated.changes));
        fs::write(copy.folder.join(ADDRESSES_FILE), text.map_err(TargetError::platform)?)
            .map_err(TargetError::platform)
    }

    fn restore(&self, what: What) -> restore::Restore {
        let engine = self.spec.address();
        let pin = Some(engine::pin_blocking(engine.as_deref()));
        restore::Restore { engine, pin, what }
    }

    fn project_removal(&self, owner: &str) -> restore::Restore {
        self.restore(What::Project { project: project_of(owner), runner: std::process::id() })
    }

    /// Deletes the copies of the host's folders, if the project has any.
    async fn empty_folders(&self, owner: &str) -> Result<(), Error> {
        let api = engine::connect(self.spec.address().as_deref()).await?;
        let project = project_of(owner);
        if let Some(volume) = folder_copies::find_volume(&api, &project).await {
            restore::stop_project(&api, &project).await;
            let image = agent_image::ensure(&api, &self.binary, owner).await?;
            folder_copies::empty(&api, owner, &image, &volume).await;
        }
        Ok(())
    }
}

impl Sharing for DockerPlatform {
    fn load_agents(&self, owner: &str) -> Result<(), TargetError> {
        let load = async || {
            let api = engine::connect(self.spec.address().as_deref()).await?;
            agent_image::ensure(&api, &self.binary, owner).await
        };
        block_on(load)??;
        Ok(())
    }

    fn agents_restore(&self, owner: &str) -> Restore {
        self.restore(What::Helpers { run: owner.into(), runner: std::process::id() }).into()
    }

    fn can_share_copy(&self, prepared: &Prepared) -> bool {
        let Some((compose, _)) = &self.project else { return false };
        // Drives, certificates and the paths of folders are given to the containers when they are created.
        self.spec.reuse
            && !self.spec.keep
            && !compose.sharing.needs_paths
            && prepared.scenario.drives(&prepared.plan).is_empty()
            && prepared.plan.decryption().is_none()
    }

    fn remove_copy(&self, owner: &str) -> Result<(), TargetError> {
        block_on(|| self.empty_folders(owner))??;
        restore::revert(&self.project_removal(owner))?;
        Ok(())
    }

    fn copy_restore(&self, owner: &str) -> Restore {
        self.project_removal(owner).into()
    }
}
