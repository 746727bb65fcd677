//! Plans a confirmed drill again just before it starts, because its system has changed since.

use std::path::Path;

use tokio::task::block_in_place;

use crate::cli::args::Variation;
use firedrill_core::shared_copy::SharedCopy;
use firedrill_runner::consent::Programs;
use firedrill_runner::{Overrides, Prepared, read_scenario};

/// Whether another drill can make the plan of this one outdated. A new pod may run in another zone.
pub fn has_moving_nodes(drill: &Prepared) -> bool {
    !drill.platform.placements().is_empty()
}

/// Plans a drill with the same seed, for its nodes as they are now, or for a copy. `Err`: why it cannot run.
pub fn plan_again(
    drill: &Prepared,
    variation: &Variation,
    copy: Option<SharedCopy>,
) -> Result<Prepared, String> {
    check_unchanged(drill, variation)?;
    let overrides = Overrides { copy, ..variation.overrides() };
    let programs = Programs::allowed(true);
    let file = Path::new(&drill.file);
    let planned = block_in_place(|| {
        crate::cli::runner().prepare_repetition(file, &overrides, &programs, drill.plan.seed)
    });
    let planned = planned.map_err(|invalid| invalid.to_string())?;
    Ok(Prepared { generators: drill.generators.clone(), ..planned })
}

/// Fails if the files of a drill no longer have the contents that the user has confirmed.
pub fn check_unchanged(drill: &Prepared, variation: &Variation) -> Result<(), String> {
    let now = read_scenario(Path::new(&drill.file), &variation.overrides());
    if !now.is_ok_and(|now| now.sources.text() == drill.source) {
        return Err("the scenario's files have changed since the suite began".into());
    }
    Ok(())
}
