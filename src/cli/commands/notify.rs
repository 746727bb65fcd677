//! `firedrill notify --test`: sends a test message to each receiver.

use crate::cli::args::runs::NotifyArgs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_report::plain;
use firedrill_runner::notify::{self, Tested};

/// Prints a line for each receiver. Fails if one did not accept the message.
pub fn notify(args: NotifyArgs) -> Result<Exit, CliError> {
    let runtime = Runtime::current_thread()?;
    let tested = runtime.block_on(notify::test(args.scenario.as_deref(), args.config.as_deref()));
    runtime.shutdown_background(); // a name lookup may hang
    let Ok(tested) = tested.inspect_err(output::print_errors) else { return Ok(Exit::Invalid) };
    if tested.is_empty() {
        return Err(UsageError::NoReceivers.into());
    }
    for Tested { receiver, links, errors } in &tested {
        let mark = if errors.is_empty() { "ok  " } else { "FAIL" };
        let details: Vec<&str> = errors.iter().chain(links).map(String::as_str).collect();
        let details = if details.is_empty() { "accepted".into() } else { details.join("; ") };
        terminal::data(&plain(&format!("{mark}  {receiver}: {details}\n")))?;
    }
    Ok(if tested.iter().all(|test| test.errors.is_empty()) { Exit::Pass } else { Exit::Fail })
}
