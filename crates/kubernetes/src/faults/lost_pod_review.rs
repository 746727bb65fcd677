//! Finds out at the heal how the imitated loss of a machine has differed from a real one: the machine may have run the
//! pod's replacement, and an operator may have reacted to the invalid images.

use crate::api::cluster::Cluster;
use crate::error::describe_error;
use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState};
use crate::objects::PersistentVolume;
use crate::objects::pod::PodState;
use crate::objects::volumes::is_local;
use firedrill_record::history::cluster::ClusterFact;

impl Member {
    /// Reports a replacement that has run on the machine of the `lost` pod. Call it before the heal.
    pub async fn review_replacement(
        &self,
        context: &Context,
        state: &mut NodeState,
        lost: &PodState,
    ) {
        let current = self.current.borrow().clone();
        let has_run = !current.container.id.is_empty();
        if current.uid == lost.uid || current.machine != lost.machine || !has_run {
            return;
        }
        let consequence = match local_claim(&context.cluster_of(self), &current).await {
            Ok(Some(claim)) => {
                let machine = current.machine;
                return self.record_fact(ClusterFact::TiedToLostMachine { machine, claim });
            }
            Ok(None) => "the real one would need a place on another Kubernetes node".into(),
            Err(error) => format!(
                "the real one would stay Pending if it has a local volume, which is unknown \
                 without `get` for persistentvolumeclaims and persistentvolumes: {}",
                describe_error(&error)
            ),
        };
        state.notes.push(format!(
            "the replacement of {} ran on {}, which was meant to be lost; {consequence}",
            self.id, current.machine
        ));
    }

    /// Reports the annotations that the `lost` pod has gained. Call it after the heal.
    pub fn review_annotations(&self, state: &mut NodeState, lost: &PodState) {
        let current = self.current.borrow().clone();
        let gained: Vec<&str> =
            current.annotations.difference(&lost.annotations).map(String::as_str).collect();
        if current.uid != lost.uid || gained.is_empty() {
            return;
        }
        state.notes.push(format!(
            "pod {} has gained annotations during the fault: {}; an operator that has seen its \
             invalid image may restart it later",
            current.pod,
            gained.join(", ")
        ));
    }
}

/// The first claim of a pod whose volume exists only on its Kubernetes node.
async fn local_claim(cluster: &Cluster, pod: &PodState) -> Result<Option<String>, kube::Error> {
    let claims = cluster.dynamic_api("v1", "PersistentVolumeClaim", "persistentvolumeclaims");
    for name in &pod.loss.claims {
        let claim = claims.get(name).await?;
        let Some(volume_name) = claim.data["spec"]["volumeName"].as_str() else { continue };
        let volume = cluster.everywhere::<PersistentVolume>().get(volume_name).await?;
        if is_local(&volume, &pod.machine) {
            return Ok(Some(name.clone()));
        }
    }
    Ok(None)
}
