//! Where a node lives. Each request about a pod or a controller goes to its site (`Cluster::at`).

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use firedrill_target::restore_kubernetes::Kind;

/// A namespace of the drill's cluster. Names of objects are unique only within one site.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Site {
    pub namespace: String,
}

impl Site {
    pub fn new(namespace: &str) -> Site {
        Site { namespace: namespace.into() }
    }

    pub fn of(object: &ObjectMeta) -> Site {
        Site::new(object.namespace.as_deref().unwrap_or_default())
    }

    /// The site and the name of an object that is written as NAMESPACE/NAME, or as NAME if it is in this site.
    pub fn resolve<'a>(&self, text: &'a str) -> (Site, &'a str) {
        match text.split_once('/') {
            Some((namespace, name)) => (Site::new(namespace), name),
            None => (self.clone(), text),
        }
    }

    /// The name of an object of this site as seen from another one. As in DNS, it is NAME.NAMESPACE if they differ.
    pub fn qualify(&self, name: &str, from: &Site) -> String {
        if self == from { name.into() } else { format!("{name}.{self}") }
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.namespace)
    }
}

/// A controller that the scenario names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ControllerId {
    pub site: Site,
    pub kind: Kind,
    pub name: String,
}

impl fmt::Display for ControllerId {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.name)
    }
}
