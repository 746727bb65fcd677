//! The references `{kubernetes: SECRET/KEY}` of a scenario.

use std::collections::BTreeSet;

use crate::api::cluster::{self, Which};
use crate::api::secrets::read_secret;
use crate::error::{Lookup, SetupError};
use crate::objects::namespace::NamespaceId;
use firedrill_core::secret::Reference;
use firedrill_scenario::{Kubernetes, Scenario};

/// The namespace, the name of the Secret, and the key in a reference.
fn parse<'a>(spec: &Kubernetes, reference: &'a str) -> (NamespaceId, &'a str, &'a str) {
    let (secret, key) = reference.rsplit_once('/').unwrap_or((reference, ""));
    let (namespace, name) = NamespaceId::new(&spec.namespace).resolve(secret);
    (namespace, name, key)
}

/// The Secrets that a scenario refers to, each with its namespace.
pub(super) fn used(scenario: &Scenario, spec: &Kubernetes) -> BTreeSet<(NamespaceId, String)> {
    let mut all = BTreeSet::new();
    for field in scenario.clone().secrets() {
        if let Some(Reference::Kubernetes(reference)) = field.secret.reference() {
            let (namespace, name, _) = parse(spec, reference);
            if spec.namespaces().contains(&namespace.name) {
                all.insert((namespace, name.into()));
            }
        }
    }
    all
}

/// Reads the value of a reference. A scenario cannot read the Secrets of a namespace that it does not name.
pub(super) async fn read(
    spec: &Kubernetes,
    which: &Which,
    reference: &str,
) -> Result<String, SetupError> {
    let (namespace, name, key) = parse(spec, reference);
    if spec.namespaces().iter().all(|own| *own != namespace.name) {
        return Err(SetupError::ForeignSecret { namespace: namespace.name });
    }
    let cluster = cluster::connect(which).await?.at(&namespace);
    let mut values = read_secret(&cluster, name).await.map_err(|error| SetupError::Lookup {
        lookup: Lookup::Secret(name.into()),
        cause: error.into(),
        roles: None,
    })?;
    values.remove(key).ok_or_else(|| SetupError::NoSecretKey {
        name: name.into(),
        key: key.into(),
        known: values.into_keys().collect(),
    })
}
