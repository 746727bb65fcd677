//! `firedrill inject`: a drill with one fault, which prints the proofs.

use std::time::Duration;

use tokio::sync::oneshot;

use super::setup::{self, Drill};
use crate::cli::args::Verbosity;
use crate::cli::args::steering::InjectArgs;
use crate::cli::display::event_text::{self, one_line};
use crate::cli::display::logs::Logs;
use crate::cli::exit::Exit;
use crate::cli::steering::Session;
use crate::cli::terminal::Show;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_record::history::action::ActionKind;
use firedrill_runner::{Event, EventKind, operator};
use firedrill_scenario::{Diagnostic, FaultRequest};
use firedrill_text::quantity::Span;

/// The longest duration of a fault without `--for`.
const LENGTH_MAX: Duration = Duration::from_secs(24 * 3600);

pub fn inject(args: InjectArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    let request = FaultRequest::parse(&args.fault).map_err(|errors| {
        errors.iter().map(Diagnostic::render).for_each(|error| terminal::say(&error));
    });
    let Ok(request) = request else { return Ok(Exit::Invalid) };
    let (Some(fault), None, None) = (request.inject, request.length, request.by) else {
        return Err(UsageError::Expected(
            "only a fault, such as 'pause: {nodes: db}'; its duration is --for",
        )
        .into());
    };
    let length = Span(args.length.unwrap_or(LENGTH_MAX));
    let fault = serde_json::to_string(&fault.value);
    // With a scenario, the fault waits for its steady state.
    let start = if args.drill.nodes.scenario.is_some() { "after: previous" } else { "at: 0s" };
    let step =
        format!("  [{{{start}, for: {length}, inject: {}}}]", fault.map_err(CliError::failed)?);
    let (subscriber, mut events) = firedrill_runner::subscribe(|kind| !kind.is_measurement());
    let is_held = args.length.is_none();
    let drill = Drill {
        args: &args.drill,
        until: is_held.then_some("Enter or Ctrl-C"),
        ends_by_signal: is_held,
        listen: None,
        prints_token: false,
        show: Show::Nothing,
        verbosity,
        logs,
    };
    let (injected, on_injected) = oneshot::channel();
    // On its own thread, so that an output that blocks does not delay the heal.
    let printer = std::thread::spawn(move || {
        let mut injected = Some(injected);
        while let Some(event) = events.blocking_recv() {
            print_proof(&event, verbosity);
            if let EventKind::Injected { fault, .. } = &event.kind
                && let Some(sender) = injected.take()
            {
                let _ = sender
                    .send(fault.injected.as_ref().is_some_and(|change| change.unproven.is_none()));
            }
        }
    });
    let companion = async |session: &Session, _: Option<&_>| match on_injected.await {
        Ok(false) => drop(session.act(ActionKind::Stop, "firedrill").await),
        Ok(true) if is_held => hold(session).await,
        Ok(true) if !verbosity.quiet => {
            terminal::say(&format!("healing after {length}; Ctrl-C heals now"))
        }
        _ => {}
    };
    let ended = drill.run(
        setup::scenario("inject", &args.drill.nodes, Some(&step)),
        vec![subscriber],
        companion,
    )?;
    let _ = printer.join();
    let Some((report, ())) = ended else { return Ok(Exit::Invalid) };
    terminal::data(&setup::result(&report, verbosity))?;
    Ok(setup::exit(&report))
}

fn print_proof(Event { kind, .. }: &Event, verbosity: Verbosity) {
    let change = match kind {
        EventKind::Injected { fault, .. } => &fault.injected,
        EventKind::Healed(fault) => &fault.healed,
        _ => return,
    };
    let Some((_, title)) = event_text::describe(kind, true) else { return };
    let mut text = format!("{title}\n");
    if !verbosity.quiet {
        let proofs = change.iter().flat_map(|change| &change.evidence);
        text.extend(
            proofs.map(|proof| format!("  {}: {}\n", proof.node, one_line(&proof.measured))),
        );
    }
    let _ = terminal::data(&text);
}

/// Finishes the drill after a line of input, or after the heal. The end of the input is no line.
async fn hold(session: &Session) {
    terminal::say("Enter or Ctrl-C heals");
    let (sender, line) = oneshot::channel();
    std::thread::spawn(move || {
        // The kernel stops a background process that reads from its terminal.
        let may_read = terminal::is_in_foreground() != Some(false);
        if may_read && std::io::stdin().read_line(&mut String::new()).is_ok_and(|bytes| bytes > 0) {
            let _ = sender.send(());
        }
    });
    tokio::select! {
        Ok(()) = line => {}
        _ = session.wait_for(|state| state.faults.values().all(|fault| fault.is_over())) => {}
    }
    let _ = session.act(ActionKind::Finish, &operator::user()).await;
}
