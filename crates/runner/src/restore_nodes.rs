//! The step before planning: brings back the nodes of a scenario that dead drills have removed.

use std::path::Path;

use crate::consent::Programs;
use crate::shared::{self, HandoverRules};
use crate::{InvalidScenario, Overrides, Runner, prepare};
use firedrill_platform::provider::Request;

impl Runner {
    /// Starts the scenario's containers that dead drills have stopped, and scales its controllers back, so that the
    /// plan has all nodes. Planning and the permit report errors. Fails only if the user declines. Blocks.
    pub fn restore_nodes(
        &self,
        file: &Path,
        overrides: &Overrides,
        programs: &Programs,
        rules: HandoverRules,
    ) -> Result<(), InvalidScenario> {
        let Ok(scenario) = prepare::read_for_drill(file, overrides) else { return Ok(()) };
        let request = Request {
            scenario: &scenario,
            file,
            binary: &self.binary,
            run: "",
            login: programs,
            copy: None,
        };
        let provider = self.providers.get(scenario.target.kind()).ok();
        let selection = provider.and_then(|provider| provider.selection(&request).ok()?);
        if selection
            .is_none_or(|found| shared::restore_nodes(&self.providers, &scenario, found, rules))
        {
            Ok(())
        } else {
            Err(InvalidScenario::new(file, "not run: a dead drill has removed nodes"))
        }
    }
}
