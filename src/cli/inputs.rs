//! Reads and plans all scenarios before any of them runs.

use std::fs;
use std::path::{Path, PathBuf};

use super::abilities::{self, Found};
use super::args::Variation;
use super::assemble;
use super::consent::Programs;
use super::prepared::at_target;
pub use super::prepared::{Input, Refused};
use super::{CliError, cluster, config, containers, secrets};
use firedrill_check::history::encoding;
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::Condition;
use firedrill_scenario::plan;
use firedrill_scenario::{Diagnostic, Scenario, Target};

/// Expands folders into the scenario files in them: all `*.yaml` and `*.yml` except Compose files and the configuration
/// file, sorted by name, without subfolders. Files are returned unchanged.
pub fn files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, CliError> {
    let mut files = vec![];
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let wrong = |why: String| CliError::Invalid(format!("{}: {why}", path.display()));
        let entries = fs::read_dir(path).map_err(|e| wrong(e.to_string()))?;
        let mut found: Vec<PathBuf> = entries.filter_map(|e| Some(e.ok()?.path())).collect();
        found.retain(|p| p.is_file() && p.extension().is_some_and(|e| e == "yaml" || e == "yml"));
        found.retain(|p| !is_compose_file(p) && !config::is_config(p));
        if found.is_empty() {
            return Err(wrong("this folder has no scenario (*.yaml, *.yml)".into()));
        }
        found.sort();
        files.append(&mut found);
    }
    Ok(files)
}

/// Recognises a Compose file by its name, as Compose does: `compose.yaml`, `docker-compose.yml`,
/// `compose-synchronous.yaml`. Such files are often in the same folder as the scenarios that use them.
fn is_compose_file(path: &Path) -> bool {
    let stem = path.file_stem().map(|stem| stem.to_string_lossy()).unwrap_or_default();
    let stem = stem.strip_prefix("docker-").unwrap_or(&stem);
    stem.strip_prefix("compose").is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.']))
}

/// Draws a random seed. It is below 2^32, so that it is short enough to read aloud.
pub fn new_seed() -> u64 {
    u64::from(rand::random::<u32>())
}

/// Reads a scenario, applies the overrides, plans it with this seed, and checks the permissions.
pub fn prepare(
    file: &Path,
    variation: &Variation,
    seed: Option<u64>,
    programs: &Programs,
) -> Result<Input, Refused> {
    let mut input = planned(file, variation, seed, programs)?;
    if seed.is_none() {
        secrets::warn(&input.scenario);
    }
    secrets::resolve(&mut input.scenario, file)?;
    #[cfg(feature = "docker")]
    containers::follow_moved_ports(&mut input)?;
    let allowed = cluster::allow(&mut input, seed.is_none());
    allowed.map_err(|refused| at_target(&input.file, &input.scenario, refused))?;
    Ok(input)
}

/// Like [`prepare`], but without checking permissions or resolving secrets.
pub fn look(file: &Path, variation: &Variation, programs: &Programs) -> Result<Input, Refused> {
    planned(file, variation, None, programs)
}

/// Reads a scenario without contacting its target. `config`: the configuration file of the command line. Also returns
/// the scenario's text, with secrets redacted.
pub fn read(
    file: &Path,
    config: Option<&Path>,
    set: &[(String, String)],
) -> Result<(String, Scenario), Refused> {
    let name = file.display().to_string();
    let source = encoding::read(file).map_err(|e| Refused::of(file, &format!("{name}: {e}")))?;
    let config = config::find(config, file).map_err(|why| Refused::of(file, &why))?;
    let mut scenario = Scenario::configured(&name, &source, config.as_ref(), set)
        .map_err(|found| Refused::by(file, &found))?;
    find_certificates(&mut scenario, file);
    Ok((scenario.sources.text().to_string(), scenario))
}

/// Finds certificates that are in the folder of the scenario, and not in the current one.
fn find_certificates(scenario: &mut Scenario, file: &Path) {
    for path in scenario.tls_options().flat_map(|tls| tls.paths()) {
        let other = file.with_file_name(&*path);
        if !path.exists() && other.exists() {
            *path = other;
        }
    }
}

fn planned(
    file: &Path,
    variation: &Variation,
    seed: Option<u64>,
    programs: &Programs,
) -> Result<Input, Refused> {
    let name = file.display().to_string();
    let render = |found: Vec<Diagnostic>| Refused::by(file, &found);
    let (source, mut scenario) = read(file, variation.config.as_deref(), &variation.set)?;
    let set = scenario.sources.overrides();
    if let Some(kind) = variation.target {
        scenario.retarget(kind.into()).map_err(render)?;
    }
    let client = scenario.client();
    if let Some(client) = client.filter(|client| !assemble::is_built(client)) {
        let why = format!("this firedrill was built without client `{}`", client.name());
        let help = "build it with `cargo build --release`, which includes all clients";
        return Err(render(vec![scenario.sources.diagnose(client.place, why, Some(help.into()))]));
    }
    if let Some(client) = client
        && let Some(why) = assemble::wrong_tls(client)
    {
        return Err(render(vec![scenario.sources.diagnose(client.place, why, None)]));
    }
    let found = match &scenario.target.value {
        Target::Local(local) => Ok(abilities::of_processes(local)),
        Target::Docker(docker) => containers::look(docker, file),
        Target::Kubernetes(pods) => cluster::look(pods, file, programs),
    };
    let Found { inventory, abilities, mut notes, survey, keeps_data } =
        found.map_err(|refused| at_target(&name, &scenario, refused))?;
    let seed = seed.or(variation.seed).or(scenario.seed).unwrap_or_else(new_seed);
    let matched = scenario.match_names(&inventory);
    let cannot = |node: &NodeId, condition: &Condition| abilities.cannot(node, condition);
    let plan = plan::build(&matched, &inventory, seed, &cannot).map_err(render)?;
    let shaping = abilities.shaping();
    notes.extend(abilities.notes(&plan));
    Ok(Input {
        file: name,
        source,
        set,
        scenario: matched,
        plan,
        shaping,
        notes,
        survey,
        keeps_data,
    })
}

#[cfg(test)]
#[cfg(not(any(feature = "docker", feature = "kubernetes", feature = "etcd")))]
mod tests {
    use super::*;

    #[test]
    fn missing_features_are_reported_with_their_line() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("s.yaml");
        let refused = |target: &str, client: &str| {
            let text = format!(
                "name: x\ntarget: {target}\nworkload: {{model: register, rate: 1/s, client: {client}}}\n"
            );
            fs::write(&file, text).unwrap();
            let programs = Programs::allowed(false);
            let refused = look(&file, &Variation::default(), &programs).unwrap_err();
            refused.why.join("\n")
        };
        let exec = "{exec: {command: [cat]}}";
        let said = refused("{docker: {containers: [a, b]}}", exec);
        assert!(said.contains("s.yaml:2:9: this firedrill was built without Docker: "), "{said}");
        let said = refused("{kubernetes: {selector: app=x}}", exec);
        assert!(said.contains("s.yaml:2:9: this firedrill was built without Kubernetes"), "{said}");
        let said = refused("{kubernetes: {selector: app=x}}", "etcd");
        assert!(
            said.contains(":3:48: this firedrill was built without the client `etcd`"),
            "{said}"
        );
    }
}
