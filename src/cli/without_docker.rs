//! Replaces the Docker target and `firedrill image` in builds without Docker. Each function fails with an
//! explanation.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::CliError;
use super::abilities::Found;
use super::args::ImageArgs;
use super::exit::Exit;
use super::places::Places;
use super::prepared::Input;
use firedrill_scenario as scenario;
use firedrill_target::{Refused, Target, WITHOUT_DOCKER};

fn absent<T>() -> Result<T, CliError> {
    Err(CliError::Invalid(WITHOUT_DOCKER.into()))
}

pub(super) fn look<'a>(_: &'a scenario::Docker, _: &Path) -> Result<Found<'a>, Refused> {
    Err(Refused { why: WITHOUT_DOCKER.into(), help: None })
}

pub(super) fn described(_: &scenario::Docker, _: &Path) -> Result<String, CliError> {
    absent()
}

pub(super) fn target(
    _: &scenario::Docker,
    _: &Input,
    _: &Places,
) -> Result<Arc<dyn Target>, CliError> {
    absent()
}

pub(super) fn image(_: ImageArgs) -> Result<Exit, CliError> {
    absent()
}

/// There is no engine to clean up.
pub(super) fn heal(_: &[PathBuf]) -> Result<usize, CliError> {
    Ok(0)
}
