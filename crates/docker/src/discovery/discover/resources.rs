//! Names the containers of a selection and their storage, so that a restored copy can be told from its source.

use std::collections::{BTreeSet, HashMap};

use bollard::models::MountPoint;
use bollard::query_parameters::ListContainersOptionsBuilder;

use super::{ListedContainer, Selector};
use crate::api::engine;
use crate::error::Error;

/// The selected containers, running or not, with their mounts.
async fn selected(
    engine: Option<&str>,
    selector: &Selector,
) -> Result<Vec<(ListedContainer, Vec<MountPoint>)>, Error> {
    let api = engine::connect(engine).await?;
    let labels = selector.labels();
    let filters = HashMap::from([("label", labels.iter().map(String::as_str).collect())]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let listed = engine::containers(&api, Some(options)).await;
    let all = listed.map_err(|e| Error::ListContainers(e.into()))?.into_iter().map(|container| {
        let mounts = container.mounts.clone().unwrap_or_default();
        (ListedContainer::new(container), mounts)
    });
    Ok(all.filter(|(row, _)| row.is_selected(selector)).collect())
}

/// The names of the selected containers, running or not.
pub(crate) async fn names(
    engine: Option<&str>,
    selector: &Selector,
) -> Result<BTreeSet<String>, Error> {
    Ok(selected(engine, selector).await?.into_iter().map(|(row, _)| row.name).collect())
}

/// The selected containers, running or not, and the volumes and folders that they can write to.
pub(crate) async fn resources(
    engine: Option<&str>,
    selector: &Selector,
) -> Result<BTreeSet<String>, Error> {
    let mut all = BTreeSet::new();
    for (row, mounts) in selected(engine, selector).await? {
        all.insert(format!("container {} ({:.12})", row.name, row.id));
        all.extend(mounts.into_iter().filter(|mount| mount.rw == Some(true)).filter_map(|mount| {
            let volume =
                mount.name.filter(|name| !name.is_empty()).map(|name| format!("volume {name}"));
            volume.or(mount
                .source
                .filter(|path| !path.is_empty())
                .map(|path| format!("folder {path}")))
        }));
    }
    Ok(all)
}
