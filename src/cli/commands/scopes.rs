//! Opens the stores that `--machine`, `--engine` and `--namespace` select.

use std::path::Path;

use crate::cli::args::steering::ScopeArgs;
use crate::cli::{CliError, not_built};
use firedrill_platform::restore_kubernetes::Which;
use firedrill_platform::state_store::Scope;
use firedrill_runner::shared::Store;
use firedrill_scenario::TargetKind;

/// The selected stores.
pub struct Scopes {
    pub stores: Vec<Store>,
    /// Whether the user has named none.
    pub is_default: bool,
}

impl Scopes {
    pub fn open(args: &ScopeArgs) -> Result<Scopes, CliError> {
        let namespaces = args.namespace.iter().map(|namespace| {
            Scope::Namespace(Which {
                namespace: namespace.clone(),
                context: args.context.clone(),
                kubeconfig: None,
            })
        });
        let machine = args.machine.then_some(Scope::Machine).into_iter();
        let named = machine.chain(args.engine.clone().map(Scope::Engine)).chain(namespaces);
        let named: Vec<_> = named.into_iter().collect();
        let providers = crate::providers();
        if named.is_empty() {
            let all = [Scope::Machine, Scope::Engine(None)].into_iter();
            let stores = all.filter_map(|scope| Store::open(&providers, scope)).collect();
            return Ok(Scopes { stores, is_default: true });
        }
        let open = |scope: Scope| {
            let kind = if let Scope::Engine(_) = scope {
                TargetKind::Docker
            } else {
                TargetKind::Kubernetes
            };
            Store::open(&providers, scope).ok_or_else(|| not_built(kind))
        };
        Ok(Scopes {
            stores: named.into_iter().map(open).collect::<Result<_, _>>()?,
            is_default: false,
        })
    }

    /// Whether this is the Docker engine, the user has not named it, and nothing says that there is one.
    pub fn is_absent(&self, scope: &Scope) -> bool {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        let contexts = variable("HOME").map(|home| Path::new(&home).join(".docker/contexts"));
        self.is_default
            && *scope == Scope::Engine(None)
            && variable("DOCKER_HOST").or(variable("DOCKER_CONTEXT")).is_none()
            && !contexts
                .into_iter()
                .chain(["/var/run/docker.sock".into()])
                .any(|path| path.exists())
    }
}
