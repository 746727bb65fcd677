//! `firedrill manifests`: prints the YAML with which a cluster runs its own drills, for `kubectl apply`.

use super::args::{CronJobArgs, Manifests, ManifestsArgs, Variation};
use super::consent::Programs;
use super::exit::Exit;
use super::inputs::{self, Input};
use super::{CliError, cluster, programs, terminal};
use firedrill_core::secret::{Reference, Secret, remember, variable};
use firedrill_docker::image;
use firedrill_kubernetes::{self as kubernetes, Key, PodResources, Scheduled, Survey};
use firedrill_scenario::plan;
use firedrill_scenario::{self as scenario, Target};

pub(super) fn manifests(args: ManifestsArgs) -> Result<Exit, CliError> {
    let drill = match &args.what {
        Manifests::Rbac(drill) => drill,
        Manifests::Cronjob(job) => &job.drill,
    };
    let programs = Programs::allowed(drill.allow_commands);
    // `look` does not check the drill's permissions, as printing the manifests does not require them.
    let input = match inputs::look(&drill.scenario, &drill.variation, &programs) {
        Ok(input) => input,
        Err(refused) => {
            refused.say();
            return Ok(Exit::Invalid);
        }
    };
    let (Target::Kubernetes(spec), Some(survey)) = (&input.scenario.target.value, &input.survey)
    else {
        let (file, kind) = (&input.file, input.scenario.target.kind());
        return Err(CliError::Invalid(format!(
            "{file}: manifests require the target kubernetes, found {kind}"
        )));
    };
    let text = match &args.what {
        Manifests::Rbac(_) => rbac(&input, spec, survey),
        Manifests::Cronjob(job) => cron_job(&input, spec, job)?,
    };
    terminal::data(&text)?;
    Ok(Exit::Pass)
}

fn rbac(input: &Input, spec: &scenario::Kubernetes, survey: &Survey) -> String {
    let needs = survey.needs(&cluster::faults(&input.scenario, survey));
    let name = cluster::object_name(&input.scenario.name);
    kubernetes::rbac(&needs, &name, &spec.namespace)
}

fn cron_job(
    input: &Input,
    spec: &scenario::Kubernetes,
    job: &CronJobArgs,
) -> Result<String, CliError> {
    let mut drill = drill_there(input, spec, job.image.as_ref(), &job.drill.variation)?;
    drill.schedule.clone_from(&job.schedule);
    drill.claim.clone_from(&job.claim);
    drill.resources = PodResources::of_drill(&job.requests, &job.limits);
    Ok(kubernetes::cron_job(&drill))
}

/// The specification of a drill that runs in the cluster.
pub(super) fn drill_there(
    input: &Input,
    spec: &scenario::Kubernetes,
    image: Option<&image::Reference>,
    variation: &Variation,
) -> Result<Scheduled, CliError> {
    let wrong = |why: &str| CliError::Invalid(format!("{}: {why}", input.file));
    if spec.kubeconfig.is_some() || spec.context.is_some() {
        return Err(wrong(
            "`kubeconfig` and `context` do not exist in the cluster: remove them from the \
             scenario, and set KUBECONFIG here instead",
        ));
    }
    let named = image.map(ToString::to_string).filter(|own| Some(own) != spec.agent_image.as_ref());
    if named.is_none()
        && let Some((place, what)) = programs::first(&input.scenario)
    {
        let why = format!("{what}, and the agent's image contains only firedrill");
        let help = "name an image that has the program, and firedrill at /firedrill: --image";
        let said = input.scenario.sources.diagnose(place, why, Some(help.into()));
        return Err(CliError::Invalid(said.render().trim_end().to_string()));
    }
    let image = named.or_else(|| spec.agent_image.clone());
    let image =
        image.ok_or_else(|| wrong("no image for the drill: give --image, or set `agent_image`"))?;
    let mut arguments = vec![];
    if let Some(target) = variation.target {
        arguments.extend(["--target".to_string(), target.name().to_string()]);
    }
    if let Some(seed) = variation.seed {
        arguments.extend(["--seed".to_string(), seed.to_string()]);
    }
    let Handed { keys, references } = secrets_for_cluster(input)?;
    let is_referred = |path: &String| references.iter().any(|(other, _)| other == path);
    let set = input.set.iter().filter(|(path, _)| !is_referred(path));
    for (path, value) in set.chain(&references) {
        arguments.extend(["--set".to_string(), format!("{path}={value}")]);
    }
    let faults = plan::conceivable(&input.scenario, &input.plan.inventory);
    Ok(Scheduled {
        name: cluster::object_name(&input.scenario.name),
        namespace: spec.namespace.clone(),
        schedule: String::new(),
        image,
        pull_policy: cluster::pull_policy(spec).into(),
        scenario: input.source.clone(),
        config: input.scenario.sources.config().map(|config| config.text),
        watched: vec![],
        arguments,
        claim: None,
        resources: PodResources::of_drill(&[], &[]),
        secrets: keys,
        taints: faults.into_iter().flat_map(|fault| fault.condition.machine.taints).collect(),
    })
}

/// How a drill in the cluster gets its secrets.
#[derive(Debug, Default)]
pub(super) struct Handed {
    /// The keys of its Kubernetes Secret.
    pub keys: Vec<Key>,
    /// Overrides that make the scenario refer to these keys.
    pub references: Vec<(String, String)>,
}

/// Collects the keys of the Kubernetes Secret for a drill in the cluster, and the overrides that make the scenario
/// refer to them. Fails if a command has a secret as an argument, because the cluster's copy of the scenario does not
/// contain it.
pub(super) fn secrets_for_cluster(input: &Input) -> Result<Handed, CliError> {
    let mut scenario = input.scenario.clone();
    let here = |path: &str| path.split('.').any(|key| key == "local" || key == "docker");
    let lost = scenario.sources.in_arguments().iter().find(|lost| !here(&lost.path));
    if let Some(lost) = lost {
        let why = format!("{} contains a secret, which is not copied to the cluster", lost.path);
        let help =
            "let the command read the secret from a file of its image, or from its environment";
        let said = scenario.sources.diagnose(lost.place, why, Some(help.into()));
        return Err(CliError::Invalid(said.render().trim_end().to_string()));
    }
    let clear = scenario.sources.in_clear_text().to_vec();
    let Handed { mut keys, mut references } = Handed::default();
    // These fields take no reference, so Kubernetes expands the variable in the argument.
    for (path, text) in input.scenario.inline_secrets() {
        let name = unused("FIREDRILL_URL", &keys);
        references.push((path.clone(), format!("$({name})")));
        keys.push(Key { name, of: path, value: Secret::literal(text.value) });
    }
    for held in scenario.secrets() {
        if keys.iter().any(|key| key.of == held.path) {
            continue;
        }
        let name = match held.secret.reference() {
            Some(Reference::Env(name)) => name.clone(),
            Some(Reference::File(_)) => unused(&variable(&held.path), &keys),
            None if clear.iter().any(|clear| clear.place == held.place) => {
                unused(&variable(&held.path), &keys)
            }
            None => continue,
        };
        if !matches!(held.secret.reference(), Some(Reference::Env(_))) {
            references.push((held.path.clone(), format!("{{env: {name}}}")));
        }
        if keys.iter().all(|key| key.name != name) {
            held.secret.reveal().into_iter().for_each(remember);
            keys.push(Key { name, of: held.path, value: held.secret.clone() });
        }
    }
    Ok(Handed { keys, references })
}

/// A name that no other key has: several requests of a client can have the same header.
fn unused(name: &str, keys: &[Key]) -> String {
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
        let key =
            |name: &str| Key { name: name.into(), of: String::new(), value: Secret::literal("x") };
        assert_eq!(unused("HEADERS_X", &[key("HEADERS_Y")]), "HEADERS_X");
        assert_eq!(unused("HEADERS_X", &[key("HEADERS_X"), key("HEADERS_X_2")]), "HEADERS_X_3");
    }
}
