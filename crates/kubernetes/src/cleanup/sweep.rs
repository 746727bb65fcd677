//! Finds and restores Kubernetes nodes, controllers and pods that earlier runs left changed, without their journals:
//! the label finds an object, and its annotation records the changes. Agents need no cleanup, because they exit by
//! themselves.

use kube::ResourceExt;
use kube::api::ListParams;

use crate::api::cluster::{self, Cluster, Which, is_forbidden, is_missing};
use crate::changes::controller::Kind;
use crate::changes::cpu_limit;
use crate::changes::ownership::Mark;
use crate::cleanup::restore::{self, What};
use crate::discovery::discover::list_pods;
use crate::error::describe_error;
use crate::objects::{MARK_ANNOTATION, Pod};
use firedrill_agent::control::RUN_LABEL;
use firedrill_platform::Refused;
use firedrill_platform::restore_kubernetes::CPU_ANNOTATION;
pub use firedrill_platform::restore_kubernetes::Swept;

/// Restores all changes by runs that have ended. `is_run_active` reports whether a run is still active, as far as this
/// process can know. Without `is_whole`, it skips Kubernetes nodes and the objects that the account may not list.
pub async fn sweep(
    which: &Which,
    is_whole: bool,
    is_run_active: &dyn Fn(&str) -> bool,
) -> Result<Swept, Refused> {
    let cluster = cluster::connect(which).await?;
    let mut swept = Swept::default();
    for (kind_of_object, found) in marked(&cluster).await {
        let found = match found {
            _ if !is_whole && matches!(kind_of_object, Object::Machine) => continue,
            Ok(found) => found,
            Err(e) if !is_whole && is_forbidden(&e) => continue,
            // The roles for other controllers do not allow this.
            Err(e)
                if is_forbidden(&e)
                    && matches!(kind_of_object, Object::Controller(Kind::DaemonSet)) =>
            {
                continue;
            }
            Err(e) => {
                swept.left.push(format!("{kind_of_object}: {}", describe_error(&e)));
                continue;
            }
        };
        for (name, annotations) in found {
            let owner = Mark::owner(&annotations);
            let run = match owner.map(|run| run.or_else(|| cpu_limit::owner(&annotations))) {
                Ok(Some(run)) => run,
                Ok(None) => continue,
                Err(error) => {
                    swept.left.push(format!("{name}: {error}"));
                    continue;
                }
            };
            if is_run_active(&run) {
                continue;
            }
            let changes = match kind_of_object {
                Object::Machine => vec![What::Machine(name)],
                Object::Pod => vec![What::Pod(name.clone()), What::CpuLimit(name)],
                Object::Controller(kind) => vec![
                    What::Version { kind, name: name.clone(), revision: None },
                    What::Replicas { kind, name },
                ],
            };
            for what in changes {
                match restore::revert(&cluster, &run, &what).await {
                    Ok(done) => swept.restored.extend(done.map(|text| (run.clone(), text))),
                    Err(error) => swept.left.push(format!("{run}: {error}")),
                }
            }
        }
    }
    Ok(swept)
}

/// A kind of object that runs can change.
#[derive(Debug, Clone, Copy)]
enum Object {
    Machine,
    Pod,
    Controller(Kind),
}

impl std::fmt::Display for Object {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str(match self {
            Object::Machine => "Kubernetes nodes",
            Object::Pod => "pods",
            Object::Controller(kind) => kind.plural(),
        })
    }
}

type Annotations = std::collections::BTreeMap<String, String>;
type Listed = Result<Vec<(String, Annotations)>, kube::Error>;

/// The objects with the label, by kind, and the pods with the annotation.
async fn marked(cluster: &Cluster) -> Vec<(Object, Listed)> {
    async fn list_marked<K>(api: kube::Api<K>) -> Listed
    where
        K: kube::Resource + Clone + std::fmt::Debug + serde::de::DeserializeOwned,
    {
        match api.list(&ListParams::default().labels(RUN_LABEL)).await {
            Ok(found) => {
                let objects = found.into_iter().filter_map(|mut object| {
                    let metadata = std::mem::take(object.meta_mut());
                    Some((metadata.name?, metadata.annotations.unwrap_or_default()))
                });
                Ok(objects.collect())
            }
            Err(e) if is_missing(&e) => Ok(vec![]),
            Err(e) => Err(e),
        }
    }
    let mut all = vec![(Object::Machine, list_marked(cluster.machines()).await)];
    for kind in Kind::ALL {
        all.push((Object::Controller(kind), list_marked(cluster.controllers(kind)).await));
    }
    let is_marked = |pod: &Pod| {
        [MARK_ANNOTATION, CPU_ANNOTATION].iter().any(|key| pod.annotations().contains_key(*key))
    };
    let describe = |pod: Pod| (pod.name_any(), pod.annotations().clone());
    let pods = list_pods(cluster, "", is_marked).await;
    all.push((Object::Pod, pods.map(|pods| pods.into_iter().map(describe).collect())));
    all
}
