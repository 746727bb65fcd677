//! Which drills can have load generators, and the driver with which a generator runs their clients.

use crate::{Prepared, assemble};
use firedrill_core::model::Model;
use firedrill_workload::remote::{self, GeneratorError};

/// The environment variable with the token that admits a generator.
pub const TOKEN_VARIABLE: &str = firedrill_host::process::GENERATOR_TOKEN;

/// What a drill has that generators do not support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum Unsupported {
    #[error("generators run the clients of a `workload`, and this scenario has none")]
    NoWorkload,
    #[error("the clients of the model `{0}` run only in the runner; omit --generators")]
    Model(Model),
    #[error("`{0}` needs the clients in the runner; omit --generators")]
    InRunner(&'static str),
    #[error(
        "generators cannot use port-forward; set `clients: direct`, or allow the drill's pods to \
         reach the nodes"
    )]
    Forwarded,
}

/// Fails if generators cannot run the clients of a drill. `is_here`: the drill runs on this machine.
pub fn check(prepared: &Prepared, is_here: bool) -> Result<(), Unsupported> {
    let workload = prepared.scenario.workload.as_ref().ok_or(Unsupported::NoWorkload)?;
    match workload.model {
        model @ Model::Access => Err(Unsupported::Model(model)),
        _ if prepared.scenario.has_check("erasure") => Err(Unsupported::InRunner("erasure")),
        _ if !workload.regions.is_empty() => Err(Unsupported::InRunner("regions")),
        _ if is_here && prepared.platform.is_forwarded() => Err(Unsupported::Forwarded),
        _ => Ok(()),
    }
}

/// Runs clients for the runner at this address until it is gone. If this process could not read the scenario, the
/// runner gets the reason.
pub async fn serve(
    prepared: Result<Prepared, String>,
    address: &str,
    token: &str,
    name: &str,
) -> Result<(), GeneratorError> {
    let factory = |run: &str, book: &_| {
        assemble::driver(prepared.as_ref().map_err(Clone::clone)?, run)(book)
            .map_err(|error| error.to_string())
    };
    remote::serve(address, token, name, &factory).await
}
