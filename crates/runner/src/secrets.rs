//! Reads the scenario's secrets from the environment and from files, and warns about secrets in clear text.

use std::fs;
use std::path::Path;

use crate::error::{InvalidScenario, SecretError};
use firedrill_core::secret::{REDACTED, Reference, Secret, url};
use firedrill_platform::Refused;
use firedrill_platform::provider::Prepared;
use firedrill_scenario::fault::Place;
use firedrill_scenario::{Diagnostic, EnvValue, NotifySpec, Scenario, Sources, Target};

/// Reads the secrets that the scenario's drill needs, except those that its target has. On failure, reports every
/// missing secret with its line.
pub fn resolve(scenario: &mut Scenario, file: &Path) -> Result<(), InvalidScenario> {
    let sources = scenario.sources.clone();
    let scenario_folder = file.parent().unwrap_or(Path::new(""));
    let mut errors: Vec<(Place, String, Option<String>)> = vec![];
    let at = |place, error: SecretError| (place, error.to_string(), Some(error.help()));
    let has_compose = matches!(&scenario.target.value, Target::Docker(it) if it.compose.is_some());
    let has_cluster = matches!(&scenario.target.value, Target::Kubernetes(_));
    for field in scenario.secrets() {
        let reference = match field.secret.reference() {
            None => continue,
            Some(Reference::Compose(_)) if has_compose => continue,
            Some(Reference::Kubernetes(_)) if has_cluster => continue,
            Some(reference) => reference,
        };
        match read(reference, sources.config_folder(field.place).unwrap_or(scenario_folder)) {
            Ok(value) => {
                field.secret.resolve(value);
                let message = field.validate().err().map(|why| format!("{} {why}", field.secret));
                errors.extend(message.map(|message| (field.place, message, None)));
            }
            Err(error) => errors.push(at(field.place, error)),
        }
    }
    let arguments = sources.in_arguments().iter();
    for argument in arguments.filter(|a| a.is_redacted && !a.path.starts_with("targets.")) {
        errors.push(at(argument.place, SecretError::PartlyRedacted(argument.path.clone())));
    }
    let inline = scenario.inline_secrets().into_iter();
    for (path, text) in inline.filter(|(_, text)| text.contains(REDACTED)) {
        errors.push(at(text.place, SecretError::PartlyRedacted(path)));
    }
    for (path, place) in redacted(scenario) {
        if errors.iter().all(|(other, ..)| *other != place) {
            errors.push(at(place, SecretError::Redacted(path)));
        }
    }
    errors.sort_by_key(|(place, ..)| *place);
    let errors = errors.into_iter().map(|(place, why, help)| sources.diagnose(place, why, help));
    let errors: Vec<_> = errors.collect();
    if errors.is_empty() { Ok(()) } else { Err(InvalidScenario::from_diagnostics(file, &errors)) }
}

/// Reads the secrets of one receiver, for a scenario that cannot run.
pub(crate) fn resolve_receiver(
    receiver: &mut NotifySpec,
    sources: &Sources,
    file: &Path,
) -> Result<(), SecretError> {
    for (path, secret) in receiver.secrets() {
        let folder = sources.config_folder(secret.place).or(file.parent());
        if let Some(reference) = secret.reference() {
            let value = read(reference, folder.unwrap_or(Path::new("")))?;
            secret.value.resolve(value);
        } else if secret.reveal().is_some_and(|text| text.contains(REDACTED)) {
            return Err(SecretError::Redacted(path.to_string()));
        }
    }
    Ok(())
}

/// Reads a secret. A relative path starts at `folder`.
pub(crate) fn read(reference: &Reference, folder: &Path) -> Result<String, SecretError> {
    match reference {
        Reference::Env(name) => std::env::var(name).map_err(|e| match e {
            std::env::VarError::NotPresent => SecretError::NotSet(name.to_string()),
            std::env::VarError::NotUnicode(_) => SecretError::NotUnicode(name.to_string()),
        }),
        Reference::File(path) => {
            let path = firedrill_platform::provider::locate(folder, path);
            let text = fs::read_to_string(&path)
                .map_err(|source| SecretError::Unreadable { path, source })?;
            let line = text.strip_suffix('\n').map(|line| line.strip_suffix('\r').unwrap_or(line));
            Ok(line.unwrap_or(&text).to_string())
        }
        Reference::Compose(_) => Err(SecretError::NoCompose(reference.to_string())),
        Reference::Kubernetes(_) => Err(SecretError::NoCluster(reference.to_string())),
    }
}

/// The secrets that were redacted in this copy of the scenario, but that the drill needs.
fn redacted(scenario: &mut Scenario) -> Vec<(String, Place)> {
    let fields = scenario.secrets().into_iter();
    let is_redacted = |secret: &Secret| {
        secret.reference().is_none() && secret.reveal().is_some_and(|text| text.contains(REDACTED))
    };
    let fields = fields
        .filter(|fields| is_redacted(fields.secret))
        .map(|fields| (fields.path, fields.place));
    let mut found: Vec<(String, Place)> = fields.collect();
    if let Target::Local(local) = &scenario.target.value {
        let texts = local.env.iter().filter_map(|(name, value)| match value {
            EnvValue::Text(text) if text.to_string().contains(REDACTED) => {
                Some((format!("target.local.env.{name}"), text.place))
            }
            _ => None,
        });
        found.extend(texts);
    }
    found
}

/// Reads the secrets that the scenario's Compose file or its cluster has.
pub(crate) fn resolve_from_target(prepared: &mut Prepared) -> Result<(), Vec<Diagnostic>> {
    let sources = prepared.scenario.sources.clone();
    let mut errors = vec![];
    for field in prepared.scenario.secrets() {
        let Some(Reference::Compose(name) | Reference::Kubernetes(name)) = field.secret.reference()
        else {
            continue;
        };
        match prepared.platform.secret(name) {
            Ok(value) => {
                // An application may have its password only as a part of the database's URL.
                let login = url::login(&value).filter(|_| field.path.ends_with(".password"));
                field.secret.resolve(login.map_or(value, |(_, password)| password));
                if let Err(why) = field.validate() {
                    let message = format!("{} {why}", field.secret);
                    errors.push(sources.diagnose(field.place, message, None));
                }
            }
            Err(Refused { why, help }) => errors.push(sources.diagnose(field.place, why, help)),
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// Warns about secrets in clear text in the scenario or on the command line.
pub fn warn(scenario: &Scenario) {
    let clear = scenario.sources.in_clear_text().iter().filter(|clear| !clear.is_redacted);
    let clear: Vec<_> = clear.collect();
    let Some(first) = clear.first() else { return };
    let place = |place: Place| scenario.sources.label(place);
    // Overrides all have the same place.
    let others = clear[1..].iter().map(|clear| match place(clear.place) {
        label if label == "--set" => clear.path.clone(),
        label => label,
    });
    let others: Vec<String> = others.collect();
    let others =
        if others.is_empty() { String::new() } else { format!(" (also: {})", others.join(", ")) };
    let remedy = if first.path.contains("deploy.env.") {
        "set it in the target instead"
    } else {
        "write {env: NAME} or {file: PATH} instead"
    };
    tracing::warn!(
        "{}: {} is a secret in clear text{others}; {remedy}",
        place(first.place),
        first.path
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name: x\ntarget: {kubernetes: {selector: app=x}}\n\
                        workload: {model: register, rate: 1/s, client: {redis: {password: SECRET}}}\n";

    fn read(secret: &str, file: &Path) -> Result<String, String> {
        let text = TEXT.replace("SECRET", secret);
        let mut scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
        resolve(&mut scenario, file).map_err(|e| e.to_string())?;
        Ok(scenario.secrets()[0].secret.reveal().unwrap().to_string())
    }

    #[test]
    fn secret_file_is_relative_to_scenario_and_trimmed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("s.yaml");
        fs::write(folder.path().join("password"), "two\n\n").unwrap();
        assert_eq!(read("{file: password}", &file).unwrap(), "two\n");
        let why = read("{file: pasword}", &file).unwrap_err();
        assert!(
            why.starts_with("s.yaml:3:67: ")
                && why.contains("cannot read ")
                && why.contains("pasword"),
            "{why}"
        );
    }

    #[test]
    fn copy_without_the_token_of_a_path_does_not_run() {
        let client = "{http: {requests: [{get: '/a?token=<redacted>'}]}}";
        let text =
            TEXT.replace("{redis: {password: SECRET}}", client).replace("register", "requests");
        let mut scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
        let why = resolve(&mut scenario, Path::new("s.yaml")).unwrap_err().to_string();
        assert!(why.contains("workload.client.http.requests.0.get had a secret"), "{why}");
    }

    #[test]
    fn missing_secrets_are_reported_with_their_line() {
        let why = read("{env: NO_SUCH_VARIABLE}", Path::new("s.yaml")).unwrap_err();
        assert!(why.starts_with("s.yaml:3:67: the environment variable NO_SUCH_VARIABLE"), "{why}");
        let why = read("<redacted>", Path::new("s.yaml")).unwrap_err();
        assert!(why.contains("--set 'workload.client.redis.password={env: NAME}'"), "{why}");
    }
}
