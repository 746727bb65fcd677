//! `firedrill manifests`: prints the YAML with which a cluster runs its own drills, for `kubectl apply`.

use std::path::{Path, PathBuf};

use crate::cli::args::steering::ScheduleArgs;
use crate::cli::args::{CronJobArgs, Manifests, ManifestsArgs, Variation};
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::terminal;
use crate::cli::{CliError, UsageError, runner};
use firedrill_core::condition::decryption::bundle;
use firedrill_core::image_reference as image;
use firedrill_core::secret::{Reference, Secret, remember, variable};
use firedrill_kubernetes::{
    self as kubernetes, DrillManifest, PodResources, SecretKey, Survey, provider,
};
use firedrill_runner::consent::Programs;
use firedrill_runner::{Prepared, baseline, decryption, programs};
use firedrill_scenario::{self as scenario, Decrypt, Scenario, Target, plan};

/// Makes a drill in the cluster read the rates of a file from the copy next to its scenario.
pub const RATE_OVERRIDE: &str = "workload.rate={file: rate.csv}";
const NO_CLAIM: &str = "without --claim, the runs are deleted with their pods";

pub fn manifests(args: ManifestsArgs) -> Result<Exit, CliError> {
    let drill = match &args.what {
        Manifests::Rbac(roles) => &roles.drill,
        Manifests::Cronjob(job) => &job.drill,
    };
    let programs = Programs::allowed(drill.allow_commands);
    // Printing the manifests does not require the drill's permissions.
    let prepared = runner().plan(&drill.scenario, &drill.variation.overrides(), &programs);
    let Ok(prepared) = prepared.inspect_err(output::print_errors) else { return Ok(Exit::Invalid) };
    let text = match &args.what {
        Manifests::Rbac(args) => roles(&prepared, args.site.as_deref())?,
        Manifests::Cronjob(job) => cron_job(&prepared, cluster_of(&prepared)?.0, job)?,
    };
    terminal::data(&text)?;
    Ok(Exit::Pass)
}

/// The roles and the CronJob of each scenario. `None`: one is invalid, and the user knows.
pub fn scheduled(
    args: &ScheduleArgs,
    files: &[PathBuf],
    zone: &str,
) -> Result<Option<String>, CliError> {
    let variation = args.variation();
    let mut documents = vec![];
    for file in files {
        let prepared =
            runner().plan(file, &variation.overrides(), &Programs::allowed(args.allow_commands));
        let Ok(prepared) = prepared.inspect_err(output::print_errors) else { return Ok(None) };
        let (spec, survey) = cluster_of(&prepared)?;
        let mut drill = drill_in_cluster(&prepared, spec, args.image.as_ref(), &variation)?;
        drill.schedule = args.times.cron.to_string();
        drill.time_zone = Some(zone.into());
        drill.claim.clone_from(&args.claim);
        drill.arguments.extend(args.filter.label_arguments());
        // The jobs start together, and take turns with their nodes.
        drill.arguments.extend((files.len() > 1).then(|| "--wait=1h".into()));
        let cluster = kubernetes::describe_cluster(&provider::which(spec, file));
        let remark = format!("# Apply this to {}.\n", cluster.replace(char::is_control, " "));
        documents.extend([remark + &rbac(&prepared, spec, survey), kubernetes::cron_job(&drill)]);
    }
    if args.claim.is_none() {
        tracing::warn!("{NO_CLAIM}");
    }
    Ok(Some(documents.join("---\n")))
}

fn cluster_of(prepared: &Prepared) -> Result<(&scenario::Kubernetes, &Survey), UsageError> {
    match (&prepared.scenario.target.value, provider::survey_of(prepared)) {
        (Target::Kubernetes(spec), Some(survey)) => Ok((spec, survey)),
        _ => {
            let file = prepared.file.clone();
            let found = prepared.scenario.target.kind();
            Err(UsageError::NotKubernetes { file, requirement: "manifests require", found })
        }
    }
}

/// The roles for the scenario's cluster, or for that of one site. Those of two clusters must not share an output,
/// because `kubectl apply` would create both in one.
fn roles(prepared: &Prepared, site: Option<&str>) -> Result<String, UsageError> {
    let mut sites = prepared.platform.sites(prepared);
    sites.retain(|(_, own)| cluster_of(own).is_ok());
    let chosen = match (site, &sites[..]) {
        (None, []) => Some(prepared),
        (None, [(_, only)]) => Some(only),
        _ => sites.iter().find(|(name, _)| Some(name.as_str()) == site).map(|(_, own)| own),
    };
    let names = || sites.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ");
    let chosen = chosen.ok_or_else(|| UsageError::WhichSite(prepared.file.clone(), names()))?;
    let (spec, survey) = cluster_of(chosen)?;
    Ok(rbac(chosen, spec, survey))
}

fn rbac(prepared: &Prepared, spec: &scenario::Kubernetes, survey: &Survey) -> String {
    let needs = survey.permissions(&provider::faults(&prepared.scenario, survey));
    let name = provider::object_name(&prepared.scenario.name);
    kubernetes::rbac(&needs, &name, &spec.own_namespace())
}

fn cron_job(
    prepared: &Prepared,
    spec: &scenario::Kubernetes,
    job: &CronJobArgs,
) -> Result<String, CliError> {
    let mut drill = drill_in_cluster(prepared, spec, job.image.as_ref(), &job.drill.variation)?;
    drill.schedule.clone_from(&job.schedule);
    drill.time_zone = job.timezone.as_ref().map(|zone| zone.iana_name().unwrap_or("UTC").into());
    if job.claim.is_none() {
        tracing::warn!("{NO_CLAIM}");
    }
    drill.claim.clone_from(&job.claim);
    drill.resources = PodResources::for_drill(&job.requests, &job.limits);
    Ok(kubernetes::cron_job(&drill))
}

/// The specification of a drill that runs in the cluster.
pub fn drill_in_cluster(
    prepared: &Prepared,
    spec: &scenario::Kubernetes,
    image: Option<&image::Reference>,
    variation: &Variation,
) -> Result<DrillManifest, CliError> {
    if spec.kubeconfig.is_some() || spec.context.is_some() {
        return Err(UsageError::KubeconfigInCluster(prepared.file.clone()).into());
    }
    let named =
        image.map(ToString::to_string).filter(|name| Some(name) != spec.agent_image.as_ref());
    if named.is_none()
        && let Some((place, what)) = programs::first(&prepared.scenario)
    {
        let why = format!("{what}, and the agent's image contains only firedrill");
        let help = "name an image that has the program, and firedrill at /firedrill: --image";
        let error = prepared.scenario.sources.diagnose(place, why, Some(help.into()));
        return Err(UsageError::Scenario(Box::new(error)).into());
    }
    let image = named.or_else(|| spec.agent_image.clone());
    let image = image.ok_or_else(|| UsageError::NoImage(prepared.file.clone()))?;
    let mut arguments = vec![];
    // The scenario is merged already, so this only names the environment in the reports.
    if let Some(name) = &variation.environment {
        arguments.push(format!("--environment={name}"));
    }
    if let Some(target) = variation.target {
        arguments.extend(["--target".to_string(), target.name().to_string()]);
    }
    if let Some(seed) = variation.seed {
        arguments.extend(["--seed".to_string(), seed.to_string()]);
    }
    let ClusterSecrets { keys, references } = secrets_for_cluster(prepared)?;
    let is_referred = |path: &String| references.iter().any(|(other, _)| other == path);
    let set = prepared.set.iter().filter(|(path, _)| !is_referred(path));
    for (path, value) in set.chain(&references) {
        arguments.extend(["--set".to_string(), format!("{path}={value}")]);
    }
    let mut files = vec![];
    for (at, _, check) in baseline::checks(&mut prepared.scenario.clone()) {
        let name = format!("baseline-{at}.json");
        arguments.extend(["--set".into(), format!("checks.{at}.regression.baseline={name}")]);
        files.push((name, serde_json::to_string(&check.contents).map_err(CliError::failed)?));
    }
    if let Some(workload) =
        prepared.scenario.workload.as_ref().filter(|load| load.rate.file.is_some())
    {
        let rows =
            workload.rate.corners().map(|(at, rate)| format!("{},{rate}\n", at.as_secs_f64()));
        files.push(("rate.csv".into(), format!("time,rate\n{}", rows.collect::<String>())));
        arguments.extend(["--set".into(), RATE_OVERRIDE.into()]);
    }
    for (number, (field, file)) in (1..).zip(certificate_files(&prepared.scenario)) {
        let name = format!("authority-{number}.pem");
        let text = std::fs::read(file).map_err(CliError::failed)?;
        arguments.extend(["--set".into(), format!("{field}={name}")]);
        files.push((name, bundle([&*String::from_utf8_lossy(&text)])));
    }
    let faults = plan::possible_faults(&prepared.scenario, &prepared.plan.inventory);
    Ok(DrillManifest {
        name: provider::object_name(&prepared.scenario.name),
        namespace: spec.own_namespace(),
        schedule: String::new(),
        time_zone: None,
        image,
        pull_policy: provider::pull_policy(spec).into(),
        scenario: prepared.source.clone(),
        config: prepared.scenario.sources.config().map(|config| config.text),
        files,
        monitor_arguments: vec![],
        arguments,
        claim: None,
        resources: PodResources::for_drill(&[], &[]),
        secrets: keys,
        taints: faults.into_iter().flat_map(|fault| fault.condition.machine.taints).collect(),
    })
}

/// The files of authorities that `decrypt` needs, each with the path of its field.
fn certificate_files(scenario: &Scenario) -> Vec<(String, &Path)> {
    let mut files = vec![];
    for (name, dependency) in scenario.dependencies.iter().filter(|(_, one)| one.is_decrypted()) {
        if let Some(Decrypt::With(authority)) = &dependency.decrypt {
            files.push((format!("dependencies.{name}.decrypt.cert"), authority.cert.as_path()));
        }
        if let Some(file) = &dependency.ca {
            files.push((format!("dependencies.{name}.ca"), file.as_path()));
        }
    }
    files
}

/// How a drill in the cluster gets its secrets.
#[derive(Debug, Default)]
pub struct ClusterSecrets {
    /// The keys of its Kubernetes Secret.
    pub keys: Vec<SecretKey>,
    /// Overrides that make the scenario refer to these keys.
    pub references: Vec<(String, String)>,
}

/// Collects the keys of the Kubernetes Secret for a drill in the cluster, and the overrides that make the scenario
/// refer to them. Fails if a command has a secret as an argument, because the cluster's copy of the scenario does not
/// contain it.
pub fn secrets_for_cluster(prepared: &Prepared) -> Result<ClusterSecrets, CliError> {
    let mut scenario = prepared.scenario.clone();
    let here = |path: &str| path.split('.').any(|key| key == "local" || key == "docker");
    let lost = scenario.sources.in_arguments().iter().find(|lost| !here(&lost.path));
    if let Some(lost) = lost {
        let why = format!("{} contains a secret, which is not copied to the cluster", lost.path);
        let help =
            "let the command read the secret from a file of its image, or from its environment";
        let error = scenario.sources.diagnose(lost.place, why, Some(help.into()));
        return Err(UsageError::Scenario(Box::new(error)).into());
    }
    let clear = scenario.sources.in_clear_text().to_vec();
    let ClusterSecrets { mut keys, mut references } = ClusterSecrets::default();
    // These fields take no reference, so Kubernetes expands the variable in the argument.
    for (path, text) in prepared.scenario.inline_secrets() {
        let name = unused("FIREDRILL_URL", &keys);
        references.push((path.clone(), format!("$({name})")));
        keys.push(SecretKey { name, field: path, value: Secret::literal(text.value) });
    }
    for field in scenario.secrets() {
        if keys.iter().any(|key| key.field == field.path) {
            continue;
        }
        let name = match field.secret.reference() {
            Some(Reference::Env(name)) => name.clone(),
            Some(Reference::Kubernetes(_)) => continue, // the drill's role lets it read that Secret
            Some(_) => unused(&variable(&field.path), &keys),
            None if clear.iter().any(|clear| clear.place == field.place) => {
                unused(&variable(&field.path), &keys)
            }
            None => continue,
        };
        if !matches!(field.secret.reference(), Some(Reference::Env(_))) {
            references.push((field.path.clone(), format!("{{env: {name}}}")));
        }
        if keys.iter().all(|key| key.name != name) {
            field.secret.reveal().into_iter().for_each(remember);
            keys.push(SecretKey { name, field: field.path, value: field.secret.clone() });
        }
    }
    for (name, dependency) in &scenario.dependencies {
        let Some(Decrypt::With(authority)) = &dependency.decrypt else { continue };
        let folder = Path::new(&prepared.file).parent().unwrap_or(Path::new(""));
        let key = decryption::read_key(authority, folder).map_err(CliError::failed)?;
        let field = format!("dependencies.{name}.decrypt.key");
        let name = unused(&variable(&field), &keys);
        references.push((field.clone(), format!("{{env: {name}}}")));
        keys.push(SecretKey { name, field, value: Secret::literal(key) });
    }
    Ok(ClusterSecrets { keys, references })
}

/// A name that no other key has: several requests of a client can have the same header.
fn unused(name: &str, keys: &[SecretKey]) -> String {
    let numbered = (2..).map(|n| format!("{name}_{n}"));
    let mut names = std::iter::once(name.to_string()).chain(numbered);
    let is_free = |name: &String| keys.iter().all(|key| key.name != *name);
    names.find(is_free).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_header_of_several_requests_gets_several_keys() {
        let key = |name: &str| SecretKey {
            name: name.into(),
            field: String::new(),
            value: Secret::literal("x"),
        };
        assert_eq!(unused("HEADERS_X", &[key("HEADERS_Y")]), "HEADERS_X");
        assert_eq!(unused("HEADERS_X", &[key("HEADERS_X"), key("HEADERS_X_2")]), "HEADERS_X_3");
    }
}
