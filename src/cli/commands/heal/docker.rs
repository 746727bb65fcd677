//! Removes what runs left at the Docker engine.

use std::path::PathBuf;

use crate::cli::CliError;
use crate::cli::display::terminal;
use firedrill_docker::{self as docker, project_of};

/// Removes what earlier runs left at the Docker engine, including runs without a folder here. Returns the number of
/// runs cleaned up, which is 0 if no engine answers.
pub fn heal(folders: &[PathBuf]) -> Result<usize, CliError> {
    let Some(swept) = docker::sweep() else { return Ok(0) };
    let swept = swept.map_err(|why| CliError::of("cannot clean up in the Docker engine", why))?;
    for (run, count) in &swept.removed {
        terminal::data(&format!("{run}: removed {count} helper containers\n"))?;
    }
    let run_of = |folder: &PathBuf| folder.file_name()?.to_str().map(project_of);
    let known: Vec<String> = folders.iter().filter_map(run_of).collect();
    let unknown = swept.projects.iter().filter(|(name, _)| !known.contains(name));
    // A user's own project may also be called `firedrill-...`.
    for (project, count) in unknown.filter(|(name, _)| is_name_of_run(name)) {
        let label = format!("label=com.docker.compose.project={project}");
        terminal::say(&format!(
            "Compose project {project} has {count} containers, and its run is not in this folder: \
             if its drill still runs elsewhere, keep them; otherwise remove them with `docker rm \
             --force $(docker ps --all --quiet --filter {label})`"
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
