//! Replaces the Kubernetes target in builds without Kubernetes. Each function fails with an explanation.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::CliError;
use super::abilities::Found;
use super::args::{ManifestsArgs, RunArgs, Verbosity};
use super::consent::Programs;
use super::exit::Exit;
use super::places::Places;
use super::prepared::{self, Input};
use firedrill_scenario as scenario;
use firedrill_target::restore_kubernetes::{RunningDrills, Swept};
use firedrill_target::{Refused, Target, WITHOUT_KUBERNETES};

fn absent<T>() -> Result<T, CliError> {
    Err(CliError::Invalid(WITHOUT_KUBERNETES.into()))
}

fn refused<T>() -> Result<T, Refused> {
    Err(Refused { why: WITHOUT_KUBERNETES.into(), help: None })
}

pub(super) fn look<'a>(
    _: &'a scenario::Kubernetes,
    _: &Path,
    _: &Programs,
) -> Result<Found<'a>, Refused> {
    refused()
}

/// Permits every drill, because drills of this build never run in a cluster.
pub(super) fn allow(_: &mut Input, _: bool) -> Result<(), Refused> {
    Ok(())
}

/// Returns the plan unchanged, for the same reason.
pub(super) fn tried(input: Input) -> Result<Input, prepared::Refused> {
    Ok(input)
}

/// The same.
pub(super) fn from_here(input: Input) -> Result<Input, prepared::Refused> {
    Ok(input)
}

pub(super) fn described(_: &scenario::Kubernetes, _: &Path) -> String {
    WITHOUT_KUBERNETES.into()
}

pub(super) fn target(
    _: &scenario::Kubernetes,
    _: &Input,
    _: &Places,
) -> Result<Arc<dyn Target>, CliError> {
    absent()
}

pub(super) fn sweep(
    _: &scenario::Kubernetes,
    _: &Path,
    _: &Programs,
    _: &dyn Fn(&str) -> bool,
) -> Result<Swept, Refused> {
    refused()
}

pub(super) fn running_drills(
    _: &scenario::Kubernetes,
    _: &Path,
    _: &Programs,
    _: Option<&str>,
    _: Duration,
    _: bool,
) -> Result<RunningDrills, Refused> {
    refused()
}

pub(super) fn manifests(_: ManifestsArgs) -> Result<Exit, CliError> {
    absent()
}

pub(super) fn drill_within(_: &RunArgs, _: Verbosity) -> Result<Exit, CliError> {
    absent()
}
