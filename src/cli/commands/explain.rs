//! `firedrill explain`: prints what a code of a report means.

use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_judge::Code;
use firedrill_report::explain;
use firedrill_scenario::nearest;

/// Prints the entry of a code, or lists all codes.
pub fn explain(code: Option<&str>) -> Result<Exit, CliError> {
    let code = code.map(|code| code.trim().to_lowercase().replace(['_', ' '], "-"));
    let text = match code.as_deref().map(|code| (code, explain::find(code), Code::of(code))) {
        None => explain::list(),
        Some((_, Some(entry), _)) => entry.text(),
        Some((_, None, Some(pass))) => format!("{pass} (pass)\n\n{}\n", pass.meaning()),
        Some((code, None, None)) => {
            let known = Vec::from_iter(explain::entries().map(|entry| entry.code));
            let hint = nearest(code, &known).map(|near| format!("did you mean `{near}`? "));
            let (code, hint) = (code.into(), hint.unwrap_or_default());
            return Err(UsageError::UnknownCode { code, hint }.into());
        }
    };
    terminal::data(&text)?;
    Ok(Exit::Pass)
}
