//! `firedrill schema`: prints the JSON Schema of scenarios or of the configuration file, for editors.

use crate::cli::args::SchemaArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_scenario as scenario;

pub fn schema(args: &SchemaArgs) -> Result<Exit, CliError> {
    let schema = if args.config { scenario::config_schema() } else { scenario::schema() };
    let text = serde_json::to_string_pretty(&schema);
    terminal::data(&(text.map_err(CliError::failed)? + "\n"))?;
    Ok(Exit::Pass)
}
