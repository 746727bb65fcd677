//! `firedrill new --api`: reads the description of an API, and writes its workload. It sends no request to the API.

use super::new::write_new;
use crate::cli::args::NewArgs;
use crate::cli::error::CliError;
use crate::cli::exit::Exit;
use crate::cli::terminal;
use firedrill_starter::api::ApiWorkload;
use firedrill_text::shell::quote_path;

/// The workload for `--api`, if that is given.
pub(super) fn workload(args: &NewArgs) -> Result<Option<ApiWorkload>, CliError> {
    let Some(source) = &args.api else { return Ok(None) };
    let document = firedrill_runner::api_description::load(source);
    let workload =
        document.and_then(|document| ApiWorkload::new(&document, args.resource.as_deref()));
    // The query of a URL may have a token.
    let name = source.split('?').next().unwrap_or(source).rsplit('@').next().unwrap_or(source);
    workload.map(Some).map_err(|error| CliError::invalid(format!("{name}: {error}")))
}

/// Writes the scenario for a system that firedrill does not run.
pub fn new_external(args: &NewArgs) -> Result<Exit, CliError> {
    if let Some(api) = workload(args)? {
        let stem = args.file.file_stem().unwrap_or_default().to_string_lossy();
        let path = quote_path(&args.file);
        write_new(&args.file, &api.external_scenario(&stem))?;
        api.advice.iter().for_each(|line| terminal::say(line));
        terminal::say(&format!(
            "wrote {path}; check its `url`, fill in the two commands of its switchover, and run \
             `firedrill try {path}`"
        ));
    }
    Ok(Exit::Pass)
}
