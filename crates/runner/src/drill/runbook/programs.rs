//! Finds the programs of runbooks before the load, as far as planning cannot: those in containers, and those that
//! `setup` may have created.

use std::time::Duration;

use super::Runbooks;
use crate::error::Abort;
use crate::programs::is_installed;
use firedrill_platform::NodeCommand;
use firedrill_scenario::fault::Nodes;

const LOOKUP_LIMIT: Duration = Duration::from_secs(10);
const LOOKUP: &str = r#"command -v "$0" >/dev/null || echo missing"#;

impl Runbooks<'_> {
    /// Fails if a program is certainly missing.
    pub async fn find_programs(&self) -> Result<(), Abort> {
        let steps: Vec<_> =
            self.scenario().into_iter().flat_map(|all| all.runbook_steps()).collect();
        for (_, phase, step) in steps {
            for command in step.commands() {
                let program = &command.run[0];
                if !program.contains('{')
                    && let Some(place) = self.place_without(program, step.nodes.as_deref()).await
                {
                    let step = format!("{phase} step `{}`", step.name());
                    return Err(Abort::MissingProgram { step, program: program.clone(), place });
                }
            }
        }
        Ok(())
    }

    /// Where a program is missing. A container that is down or has no shell cannot tell.
    async fn place_without(&self, program: &str, nodes: Option<&Nodes>) -> Option<String> {
        let Some((nodes, containers)) = nodes.zip(self.commands.target.containers()) else {
            return (!is_installed(program)).then(|| "on this machine".into());
        };
        let argv = ["sh", "-c", LOOKUP, program].map(String::from);
        for node in self.select(nodes, None, &[]).await.ok()? {
            let output = containers.execute(&node, NodeCommand::new(&argv, LOOKUP_LIMIT)).await;
            if output.is_ok_and(|output| output.text().trim() == "missing") {
                return Some(format!("in {node}"));
            }
        }
        None
    }
}
