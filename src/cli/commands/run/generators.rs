//! Both ends of `run --in-cluster --generators` inside the cluster: the runner that waits for its generators, and a
//! generator.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::TcpListener;

use super::confirm;
use crate::cli::args::RunArgs;
use crate::cli::error::{CliError, UsageError};
use crate::cli::exit::Exit;
use firedrill_core::runtime::Runtime;
use firedrill_runner::generators::{self, TOKEN_VARIABLE};
use firedrill_runner::{Commands, Prepared};
use firedrill_workload::remote::Generators;

/// The port of the runner to which generators connect.
pub const PORT: u16 = 7171;

fn token() -> Result<String, CliError> {
    let token = std::env::var(TOKEN_VARIABLE).ok().filter(|token| !token.is_empty());
    token.ok_or_else(|| UsageError::Expected("a token in FIREDRILL_GENERATOR_TOKEN").into())
}

/// Waits for the generators, and adds their addresses to the drills. `None`: there are none, or the user has stopped.
pub async fn accept(
    args: &RunArgs,
    drills: &mut [Prepared],
    commands: &Commands,
) -> Result<Option<Arc<Generators>>, CliError> {
    let Some(count) = args.load.await_generators else { return Ok(None) };
    drills
        .iter()
        .try_for_each(|drill| generators::check(drill, true))
        .map_err(CliError::invalid)?;
    let any =
        [SocketAddr::from((Ipv6Addr::UNSPECIFIED, PORT)), (Ipv4Addr::UNSPECIFIED, PORT).into()];
    let addresses = args.load.generator_address.map_or(any.to_vec(), |address| vec![address]);
    let listener = TcpListener::bind(&addresses[..])
        .await
        .map_err(|e| CliError::of("cannot listen for generators", e))?;
    let token = token()?;
    let accepted = Generators::accept(listener, count as usize, &token);
    let all = tokio::select! {
        all = accepted => all.map_err(CliError::failed)?,
        () = commands.stopped() => return Ok(None),
    };
    drills.iter_mut().for_each(|drill| drill.generators = all.addresses());
    Ok(Some(Arc::new(all)))
}

/// Runs the clients of a drill for the runner at this address.
pub fn serve(args: &RunArgs, address: &str) -> Result<Exit, CliError> {
    let overrides = args.variation.overrides();
    let programs = confirm::programs(args.yes);
    let seed = overrides.seed.unwrap_or_default();
    let prepared =
        crate::cli::runner().prepare_repetition(&args.scenarios[0], &overrides, &programs, seed);
    let name = std::env::var("JOB_COMPLETION_INDEX").unwrap_or_default();
    let token = token()?;
    let served =
        generators::serve(prepared.map_err(|invalid| invalid.to_string()), address, &token, &name);
    Runtime::multi_thread()?.block_on(served).map_err(CliError::failed)?;
    Ok(Exit::Pass)
}
