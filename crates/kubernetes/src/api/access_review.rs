//! Asks the cluster which permissions the account has.

use futures::stream::{self, StreamExt, TryStreamExt};
use kube::api::PostParams;

use crate::api::cluster::Cluster;
use crate::error::SetupError;
use crate::objects::{AccessReviewSpec, Attributes, SelfSubjectAccessReview};
use crate::permissions::Permission;

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 16;

/// The permissions that are missing. If a permission is granted for some of the named objects, returns it for the
/// others.
pub(crate) async fn missing_permissions(
    cluster: &Cluster,
    permissions: &[Permission],
) -> Result<Vec<Permission>, SetupError> {
    let requests = stream::iter(permissions.iter().cloned()).map(|permission| async move {
        if is_allowed(cluster, &permission, None).await? {
            return Ok(None);
        }
        let mut denied = vec![];
        for name in &permission.names {
            if !is_allowed(cluster, &permission, Some(name)).await? {
                denied.push(name.clone());
            }
        }
        let all = permission.names.is_empty() || !denied.is_empty();
        Ok::<_, SetupError>(all.then_some(Permission { names: denied, ..permission }))
    });
    let requests: Vec<Option<Permission>> =
        requests.buffered(MAX_CONCURRENT_REQUESTS).try_collect().await?;
    Ok(requests.into_iter().flatten().collect())
}

async fn is_allowed(
    cluster: &Cluster,
    permission: &Permission,
    name: Option<&str>,
) -> Result<bool, SetupError> {
    let namespace = permission.namespace.as_deref().unwrap_or(cluster.namespace());
    let namespace = if permission.cluster_wide { "" } else { namespace };
    let attributes = Attributes {
        group: permission.group.into(),
        name: name.unwrap_or_default().into(),
        namespace: namespace.into(),
        resource: permission.resource.into(),
        subresource: permission.subresource.into(),
        verb: permission.verb.into(),
    };
    let review = SelfSubjectAccessReview {
        api_version: "authorization.k8s.io/v1".into(),
        kind: "SelfSubjectAccessReview".into(),
        spec: AccessReviewSpec { resource_attributes: attributes },
        ..SelfSubjectAccessReview::default()
    };
    let response = cluster.reviews().create(&PostParams::default(), &review).await;
    let response = response
        .map_err(|e| SetupError::AccessReview { action: permission.action(), cause: e.into() })?;
    Ok(response.status.is_some_and(|status| status.allowed))
}
