//! `firedrill nodes`: lists what a fault can select.

use super::{setup, traffic};
use crate::cli::args::Verbosity;
use crate::cli::args::steering::NodesArgs;
use crate::cli::commands::run::confirm;
use crate::cli::display::logs::Logs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::{CliError, runner, terminal};
use firedrill_report::{plain, table};

pub fn nodes(args: &NodesArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    if let Some(length) = args.traffic {
        return traffic::measure(&args.drill, length, verbosity, logs);
    }
    let (file, overrides) = setup::scenario("nodes", &args.drill.nodes, None);
    let planned = runner().plan(&file, &overrides, &confirm::programs(false));
    let Ok(planned) = planned.inspect_err(output::print_errors) else { return Ok(Exit::Invalid) };
    let rows = planned.plan.inventory.nodes().iter().map(|node| {
        let groups =
            planned.scenario.members.iter().filter(|(_, members)| members.contains(&node.id));
        let groups = groups.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ");
        [node.id.as_str(), &node.zone, &groups].map(plain).to_vec()
    });
    let header = ["node", "zone", "groups"].map(String::from).to_vec();
    terminal::data(&table(&[header].into_iter().chain(rows).collect::<Vec<_>>()))?;
    terminal::say(
        "A fault selects a node, a list of nodes, a group, GROUP/one, one, minority, majority \
         or all.",
    );
    Ok(Exit::Pass)
}
