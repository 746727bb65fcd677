//! Finds what earlier runs left on an engine. It searches by label, so it does not need the run's folder.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use bollard::query_parameters::ListContainersOptionsBuilder;
use tokio::time::{Instant, sleep};

use crate::agents::agent_image;
use crate::api::PROJECT_PREFIX;
use crate::api::engine::{self, force_remove_options, is_already_done, is_not_found};
use crate::error::Error;
use firedrill_agent::control::RUN_LABEL;
use firedrill_platform::api;
use firedrill_platform::restore_docker::PROJECT;

/// The key of the stop switch, and the run label of the container that holds it.
pub(crate) const HALT: &str = "halt";

const PLANNING: &str = "planning-";
/// How long the helper of a plan may exist.
const PLANNING_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a container may take from its creation to its start, in seconds.
const START_TIMEOUT_SECS: i64 = 60;

/// Containers and projects that earlier runs left on an engine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Leftover {
    /// Stopped helper containers, counted by run. `sweep` removes them and the images of their runs.
    pub removed: BTreeMap<String, usize>,
    /// Running helper containers, counted by run. They end when their lease expires, unless a runner renews it.
    pub running: BTreeMap<String, usize>,
    /// Compose projects that firedrill created, with their number of containers.
    pub projects: BTreeMap<String, usize>,
}

/// A valid Compose project name for a run: lower-case letters, digits, `-` and `_`.
pub fn project_of(run: &str) -> String {
    let sanitize = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    format!(
        "{PROJECT_PREFIX}{}",
        run.to_ascii_lowercase().chars().map(sanitize).collect::<String>()
    )
}

/// Lists what earlier runs left, and removes helper containers that have ended. Returns `None` if no engine answers.
/// Blocks.
pub fn sweep(engine: Option<&str>) -> Option<Result<Leftover, Error>> {
    let result = api::block_on(async || {
        let api = engine::connect(engine).await.ok()?;
        Some(sweep_engine(&api).await)
    });
    result.ok().flatten()
}

/// Waits until the helpers of plans have ended, and removes those of killed plans. No entry lists them.
async fn end_planning(api: &bollard::Docker) -> Result<(), Error> {
    let filters = HashMap::from([("label", vec![RUN_LABEL])]);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
    let list = async || {
        let all = engine::containers(api, Some(options.clone())).await?.into_iter();
        let runs = all.filter_map(|container| container.labels?.remove(RUN_LABEL));
        Ok::<_, Error>(runs.filter(|run| is_planning(run)).collect::<BTreeSet<_>>())
    };
    let mut runs = list().await?;
    let deadline = Instant::now() + PLANNING_TIMEOUT;
    while !runs.is_empty() && Instant::now() < deadline {
        sleep(Duration::from_millis(200)).await;
        runs = &runs & &list().await?;
    }
    for container in engine::containers(api, Some(options.clone())).await? {
        let run = container.labels.unwrap_or_default().remove(RUN_LABEL).unwrap_or_default();
        if let Some(id) = container.id
            && runs.contains(&run)
        {
            // The container may have ended.
            let _ = api.remove_container(&id, Some(force_remove_options())).await;
        }
    }
    Ok(())
}

/// A name for the helper of a plan, in place of that of a run.
pub(crate) fn planning_name() -> String {
    format!("{PLANNING}{:08x}", rand::random::<u32>())
}

/// A scenario's name may have the same prefix, but the name of its run is longer.
fn is_planning(run: &str) -> bool {
    run.strip_prefix(PLANNING).is_some_and(|id| id.len() == 8)
}

async fn sweep_engine(api: &bollard::Docker) -> Result<Leftover, Error> {
    end_planning(api).await?;
    let mut leftover = Leftover::default();
    let mut active_runs = BTreeSet::new();
    let now = i64::from(engine::now(api).await);
    for label in [RUN_LABEL, PROJECT] {
        let filters = HashMap::from([("label", vec![label])]);
        let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
        for container in engine::containers(api, Some(options)).await? {
            let name = container.labels.unwrap_or_default().remove(label).unwrap_or_default();
            let running = container.state.is_some_and(|state| {
                use bollard::models::ContainerSummaryStateEnum as S;
                matches!(state, S::RUNNING | S::PAUSED | S::RESTARTING)
                    || state == S::CREATED
                        && now < container.created.unwrap_or(0) + START_TIMEOUT_SECS
            });
            if label == RUN_LABEL && (running || name == HALT) {
                active_runs.insert(agent_image::suffix(&name));
            }
            if label == PROJECT {
                if name.starts_with(PROJECT_PREFIX) {
                    *leftover.projects.entry(name).or_default() += 1;
                }
            } else if running || name == HALT {
                *leftover.running.entry(name).or_default() += 1;
            } else {
                let id = container.id.unwrap_or_default();
                match api.remove_container(&id, Some(force_remove_options())).await {
                    Ok(()) => *leftover.removed.entry(name).or_default() += 1,
                    Err(e) if is_not_found(&e) || is_already_done(&e) => {}
                    Err(e) => return Err(e.into()),
                }
            }
        }
    }
    // A run that is about to start loads its image again.
    for run in agent_image::owners(api).await?.difference(&active_runs) {
        agent_image::release(api, run).await?;
    }
    Ok(leftover)
}
