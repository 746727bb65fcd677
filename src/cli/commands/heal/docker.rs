//! Removes what runs left at the Docker engine.

use std::path::PathBuf;

use super::entries::Entries;
use crate::cli::CliError;
use crate::cli::terminal;
use firedrill_docker::{self as docker, project_of};
use firedrill_platform::state_store::Scope;

/// Removes the ended helpers of earlier runs at the command's Docker engine. Returns the number of runs cleaned up,
/// which is 0 if no engine answers.
pub fn heal(folders: &[PathBuf], entries: &mut Entries) -> Result<usize, CliError> {
    let swept = entries.stores().iter().find_map(|store| match &store.scope {
        Scope::Engine(engine) => docker::sweep(engine.as_deref()),
        _ => None,
    });
    let Some(swept) = swept else { return Ok(0) };
    let swept = swept.map_err(|why| CliError::of("cannot clean up in the Docker engine", why))?;
    for (run, count) in &swept.removed {
        terminal::data(&format!("{run}: removed {count} helper containers\n"))?;
    }
    if !swept.projects.is_empty() {
        entries.refresh(); // a drill may have started meanwhile
    }
    let run_of = |folder: &PathBuf| folder.file_name()?.to_str().map(project_of);
    let listed = entries.found.iter().map(|found| project_of(found.entry.run()));
    let known: Vec<String> = folders.iter().filter_map(run_of).chain(listed).collect();
    let unknown = swept.projects.iter().filter(|(name, _)| !known.contains(name));
    // A user's own project may also be called `firedrill-...`.
    for (project, count) in unknown.filter(|(name, _)| is_name_of_run(name)) {
        let label = format!("label=com.docker.compose.project={project}");
        terminal::say(&format!(
            "kept Compose project {project} with {count} containers: its scenario has `keep`, or \
             an earlier release ran it. To remove them: docker rm --force $(docker ps --all \
             --quiet --filter {label})"
        ));
    }
    Ok(swept.removed.len())
}

/// Whether a name ends like a run's: NAME-YYYYMMDD-HHMMSS-xxxx.
fn is_name_of_run(name: &str) -> bool {
    let mut parts = name.rsplitn(4, '-');
    let mut next = |length: usize, radix: u32| {
        parts.next().is_some_and(|p| p.len() == length && p.chars().all(|c| c.is_digit(radix)))
    };
    next(4, 16) && next(6, 10) && next(8, 10) && parts.next().is_some_and(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_names_are_recognised() {
        assert!(is_name_of_run("firedrill-leader-killed-20261126-120000-0a1f"));
        for other in ["firedrill-dev", "firedrill-20261126-120000-0a1f-x", "20261126-120000-0a1f"] {
            assert!(!is_name_of_run(other), "{other}");
        }
    }
}
