//! `firedrill explain`: prints what a code of a report, a check or a fault means.

use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_judge::Code;
use firedrill_report::{explain, wrap};
use firedrill_scenario::{self as scenario, fault, nearest};
use firedrill_text::catalogue::Entry;

/// Prints the entry of a code, followed by the check or the fault of that name. Without a name, lists all codes.
pub fn explain(name: Option<&str>) -> Result<Exit, CliError> {
    let Some(name) = name.map(|name| name.trim().to_lowercase().replace(['_', ' '], "-")) else {
        terminal::data(&explain::list())?;
        return Ok(Exit::Pass);
    };
    let pass = || Code::of(&name).map(|pass| format!("{pass} (pass)\n\n{}\n", pass.meaning()));
    let code = explain::find(&name).map(|entry| entry.text()).or_else(pass);
    let catalogues = [("check", scenario::checks()), ("fault", fault::catalogue())];
    let entries = || catalogues.iter().flat_map(|(kind, all)| all.iter().map(move |e| (*kind, e)));
    let described = entries().filter(|(_, entry)| entry.name == name).map(describe);
    let parts: Vec<_> = code.into_iter().chain(described).collect();
    if parts.is_empty() {
        let codes = explain::entries().map(|entry| entry.code);
        let mut known: Vec<_> = entries().map(|(_, entry)| entry.name.as_str()).collect();
        codes.for_each(|code| known.push(code));
        let hint = nearest(&name, &known).map(|near| format!("did you mean `{near}`? "));
        return Err(UsageError::UnknownCode { code: name, hint: hint.unwrap_or_default() }.into());
    }
    terminal::data(&parts.join("\n"))?;
    Ok(Exit::Pass)
}

fn describe((kind, Entry { name, summary, parameters }): (&str, &Entry)) -> String {
    let fields = parameters.iter().flat_map(|field| {
        let must = if field.required { " (required)" } else { "" };
        [vec![format!("{}{must}", field.name)], wrap("    ", &field.summary)].concat()
    });
    let parts = [
        vec![format!("{name} ({kind})")],
        wrap("", summary),
        fields.collect(),
        vec![format!("Example: docs/{kind}s.md#{name}")],
    ];
    let parts = parts.iter().filter(|lines| !lines.is_empty());
    parts.map(|lines| lines.join("\n") + "\n").collect::<Vec<_>>().join("\n")
}
