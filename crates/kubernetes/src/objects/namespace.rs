//! The namespace in which a node lives. Each request about a pod or a controller goes to its namespace (`Cluster::at`).

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use firedrill_platform::restore_kubernetes::Kind;

/// A namespace of the drill's cluster. Names of objects are unique only within one namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NamespaceId {
    pub name: String,
}

impl NamespaceId {
    pub fn new(name: &str) -> NamespaceId {
        NamespaceId { name: name.into() }
    }

    pub fn of(object: &ObjectMeta) -> NamespaceId {
        NamespaceId::new(object.namespace.as_deref().unwrap_or_default())
    }

    /// The namespace and the name of an object that is written as NAMESPACE/NAME, or as NAME if it is in this one.
    pub fn resolve<'a>(&self, text: &'a str) -> (NamespaceId, &'a str) {
        match text.split_once('/') {
            Some((namespace, name)) => (NamespaceId::new(namespace), name),
            None => (self.clone(), text),
        }
    }

    /// The name of an object of this namespace as seen from `from`. As in DNS, it is NAME.NAMESPACE if they differ.
    pub fn qualify(&self, name: &str, from: &NamespaceId) -> String {
        if self == from { name.into() } else { format!("{name}.{self}") }
    }
}

impl fmt::Display for NamespaceId {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// A controller that the scenario names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ControllerId {
    pub namespace: NamespaceId,
    pub kind: Kind,
    pub name: String,
}

impl fmt::Display for ControllerId {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.name)
    }
}
