//! The state that drills share across processes and machines: a stop switch, and an entry for each running drill.
//!
//! A store keeps texts, and the runner gives them their meaning.

use std::fmt::Debug;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::restore_kubernetes::{Kind, Which};

/// Where the state is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// On this machine.
    Machine,
    /// In the Docker engine at this address, or else in that of the `docker` command.
    Engine(Option<String>),
    /// In a namespace of a cluster.
    Namespace(Which),
}

impl Scope {
    /// The same for all namespaces of a cluster.
    #[must_use]
    pub fn platform(&self) -> Scope {
        match self {
            Scope::Namespace(which) => Scope::Namespace(which.with_namespace("")),
            other => other.clone(),
        }
    }

    /// The options that select it in `halt`, `resume`, `status` and `heal`, after a space.
    pub fn option(&self) -> String {
        match self {
            Scope::Machine | Scope::Engine(None) => String::new(),
            Scope::Engine(Some(address)) => format!(" --engine {address}"),
            Scope::Namespace(which) => {
                let context = which.context.iter().map(|name| format!(" --context {name}"));
                format!(" --namespace {}{}", which.namespace, context.collect::<String>())
            }
        }
    }

    /// The name of its namespace, if it is one.
    pub fn namespace(&self) -> Option<&str> {
        if let Scope::Namespace(which) = self { Some(&which.namespace) } else { None }
    }
}

impl std::fmt::Display for Scope {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match self {
            Scope::Machine => write!(f, "this machine"),
            Scope::Engine(None) => write!(f, "the Docker engine"),
            Scope::Engine(Some(address)) => write!(f, "the Docker engine {address}"),
            Scope::Namespace(which) => {
                write!(f, "namespace {}", which.namespace)?;
                which.context.iter().try_for_each(|context| write!(f, " of {context}"))
            }
        }
    }
}

/// What the step `stop` of a runbook keeps down on a platform.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fenced {
    /// The container with this name.
    Container(String),
    /// All pods of a controller.
    Controller {
        /// Its kind.
        kind: Kind,
        /// Its name.
        name: String,
        /// Its number of pods before the drill.
        replicas: usize,
    },
}

/// Why a store cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The account lacks a permission.
    #[error("{0}")]
    Forbidden(String),
    /// Any other reason.
    #[error("{0}")]
    Failed(String),
}

/// The result of a request to a store.
pub type Stored<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// The shared state of one scope. A read sees all writes that have returned before it.
pub trait StateStore: Debug + Send + Sync {
    /// The text of the stop switch, if it is set.
    fn halt(&self) -> Stored<'_, Option<String>>;
    /// Sets the switch, or with `None` clears it.
    fn set_halt<'a>(&'a self, text: Option<&'a str>) -> Stored<'a, ()>;
    /// Keeps routine cleaning of the platform from clearing the switch, which is set.
    fn protect_halt(&self) -> Stored<'_, ()> {
        Box::pin(async { Ok(()) })
    }
    /// Its scope, in a form that does not depend on the environment.
    fn pinned(&self) -> Scope;
    /// Fails if the scope is known not to exist.
    fn check_exists(&self) -> Stored<'_, ()> {
        Box::pin(async { Ok(()) })
    }
    /// The ID and the text of each entry. One that is being replaced may appear twice.
    fn entries(&self) -> Stored<'_, Vec<(String, String)>>;
    /// The text of an entry, if it is certain that this user wrote it on this machine.
    fn own_entry(&self, _id: &str) -> Option<String> {
        None
    }
    /// Creates or replaces an entry, or with `None` removes it. An ID has only letters, digits and hyphens.
    fn set_entry<'a>(&'a self, id: &'a str, text: Option<&'a str>) -> Stored<'a, ()>;
    /// Whether a fenced object of this scope exists, and is still down.
    fn is_down<'a>(&'a self, _fenced: &'a Fenced) -> Stored<'a, bool> {
        Box::pin(async { Ok(false) })
    }
    /// Ends the drills that the platform runs, except those on these hosts, and describes each.
    fn end_other_drills<'a>(&'a self, _hosts: &'a [String]) -> Stored<'a, Vec<String>> {
        Box::pin(async { Ok(vec![]) })
    }
}
