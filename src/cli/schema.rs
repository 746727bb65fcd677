//! `firedrill schema`: prints the JSON Schema of scenarios or of the configuration file, for editors.

use super::args::SchemaArgs;
use super::exit::Exit;
use super::{CliError, terminal};
use firedrill_scenario as scenario;

pub(super) fn schema(args: &SchemaArgs) -> Result<Exit, CliError> {
    let schema = if args.config { scenario::config_schema() } else { scenario::schema() };
    let text = serde_json::to_string_pretty(&schema);
    terminal::data(&(text.map_err(|e| CliError::Failed(e.to_string()))? + "\n"))?;
    Ok(Exit::Pass)
}
