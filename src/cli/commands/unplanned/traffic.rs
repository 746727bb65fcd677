//! `firedrill nodes --traffic`: a drill without faults and clients, which prints the traffic that it has measured.

use std::collections::BTreeMap;
use std::time::Duration;

use super::setup::{self, Drill};
use crate::cli::args::Verbosity;
use crate::cli::args::steering::UnplannedArgs;
use crate::cli::display::logs::Logs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::steering::Session;
use crate::cli::terminal::Show;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_core::condition::Condition;
use firedrill_record::abilities::TargetKind;
use firedrill_record::history::Record;
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::run::find_history;
use firedrill_record::inventory::NodeId;
use firedrill_report::{plain, traffic};
use firedrill_runner::Prepared;
use firedrill_scenario::Target;
use firedrill_text::quantity::Span;

/// The overrides that remove all that uses or judges the system.
const OVERRIDES: &str = "workload=null groups={} probes=[] checks=[] guards=[] fail_fast=null \
                         steady_state={} on_demand=[] improvise=false backup=null notify=[] \
                         recover=0s";

pub fn measure(
    args: &UnplannedArgs,
    length: Duration,
    verbosity: Verbosity,
    logs: &Logs,
) -> Result<Exit, CliError> {
    if length < Duration::from_secs(1) {
        return Err(UsageError::Expected("at least 1s for --traffic").into());
    }
    let (file, mut overrides) = setup::scenario("nodes", &args.nodes, None);
    if args.nodes.scenario.is_some() {
        let all = OVERRIDES.split(' ').filter_map(|assignment| assignment.split_once('='));
        overrides.set.extend(all.map(|(path, value)| (path.into(), value.into())));
    }
    let prepared = setup::prepare(&file, &overrides, args).inspect_err(output::print_errors);
    let Ok(mut prepared) = prepared else { return Ok(Exit::Invalid) };
    // The receivers of the configuration file would get the result of a drill.
    prepared.scenario.notify.clear();

    let agents_for = agent_conditions(&prepared)?;
    if !agents_for.is_empty()
        && let Err(refused) = prepared.platform.accept_unplanned(&prepared, &agents_for)
    {
        return Err(CliError::failed(refused));
    }
    let until = format!("the traffic of {} is measured", Span(length));
    let drill = Drill {
        args,
        until: Some(&until),
        ends_by_signal: true,
        listen: None,
        prints_token: false,
        show: Show::Nothing,
        verbosity,
        logs,
    };
    let companion = async |session: &Session, _: Option<&_>| {
        session.wait_for(|state| state.load_start.is_some()).await.then_some(())?;
        if !verbosity.quiet {
            terminal::say(&format!("measuring for {}; Ctrl-C ends earlier", Span(length)));
        }
        if tokio::time::timeout(length, session.wait_for(|state| state.is_over)).await.is_err() {
            let _ = session.act(ActionKind::Finish, "firedrill").await;
        }
        session.folder.get().cloned()
    };
    let ended = drill.launch(prepared, agents_for, vec![], companion)?;
    let Some((report, folder)) = ended else { return Ok(Exit::Invalid) };
    let history = folder.and_then(|folder| find_history(&folder));
    let run = history.map(|path| Record::read(&path)).transpose().map_err(CliError::failed)?;
    let tables = run.as_ref().and_then(traffic::text);
    terminal::data(tables.as_deref().unwrap_or_default())?;
    if tables.is_none() || report.aborted.is_some() || !report.left_behind.is_empty() {
        terminal::say(output::text(&report, verbosity).trim_end());
        return Ok(Exit::of(std::slice::from_ref(&report)));
    }
    if !verbosity.quiet
        && let Some(page) = report.page
    {
        terminal::say(&format!("map: {}", plain(&page)));
    }
    Ok(Exit::Pass)
}

/// Pods get network agents only for a network fault, so their target prepares for one that is never applied.
fn agent_conditions(prepared: &Prepared) -> Result<BTreeMap<NodeId, Condition>, UsageError> {
    let lacks_image =
        |target: &Target| matches!(target, Target::Kubernetes(pods) if pods.agent_image.is_none());
    let has_images = !prepared.scenario.target.platforms().iter().any(lacks_image);
    has_images.then_some(()).ok_or(UsageError::Expected(
        "--agent-image, or `agent_image` in the scenario, because only an agent can measure the \
         traffic of a pod; `firedrill image` builds the image",
    ))?;
    let mut condition = Condition::default();
    condition.links.confined = true;
    Ok(prepared
        .plan
        .inventory
        .ids()
        .filter(|node| prepared.plan.layout().kind_of(*node) == Some(TargetKind::Kubernetes))
        .map(|node| (node.clone(), condition.clone()))
        .collect())
}
