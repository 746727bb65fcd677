//! The targets of a build.

use std::sync::Arc;

use crate::error::RevertError;
use firedrill_platform::provider::Provider;
use firedrill_platform::state_store::{Scope, StateStore};
use firedrill_platform::{PlatformChange, TargetError};
use firedrill_scenario::TargetKind;

/// The targets that a runner can use.
#[derive(Debug, Clone, Default)]
pub struct Providers(Vec<Arc<dyn Provider>>);

impl Providers {
    /// Adds a target.
    pub fn with(mut self, provider: impl Provider + 'static) -> Providers {
        self.0.push(Arc::new(provider));
        self
    }

    /// Adds a target that is composed of those before it.
    pub fn with_composed<P: Provider + 'static>(
        self,
        compose: fn(Vec<Arc<dyn Provider>>) -> P,
    ) -> Providers {
        let parts = self.0.clone();
        self.with(compose(parts))
    }

    pub(crate) fn get(&self, kind: TargetKind) -> Result<&dyn Provider, TargetError> {
        let provider = self.0.iter().find(|provider| provider.kind() == kind);
        provider.map(Arc::as_ref).ok_or(TargetError::NotBuilt(kind))
    }

    pub(crate) fn state_store(&self, scope: &Scope) -> Option<Arc<dyn StateStore>> {
        self.0.iter().find_map(|provider| provider.state_store(scope))
    }

    /// Reverts changes of one kind of target, and returns their results in the same order.
    pub(crate) fn revert(
        &self,
        changes: &[&PlatformChange],
    ) -> Vec<Result<Option<String>, RevertError>> {
        let Some(kind) = changes.first().map(|change| change.kind()) else { return vec![] };
        let reverted = self.get(kind).map(|provider| provider.revert(changes));
        let mut reverted = reverted.unwrap_or_default().into_iter();
        let mut next = || reverted.next().unwrap_or(Err(TargetError::NotBuilt(kind)));
        changes.iter().map(|_| Ok(next()?)).collect()
    }
}
