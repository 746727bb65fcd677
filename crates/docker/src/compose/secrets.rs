//! The secrets in the model of a Compose project, which has them from `.env` and from the environment.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::compose::isolate::folders::binds;
use crate::compose::steps::{items, text};
use crate::error::ProjectError;
use firedrill_core::secret::{self, forms, is_secret};

/// Where a container has the secrets of its service.
const SECRETS_FOLDER: &str = "/run/secrets";

/// Adds the passwords in the services' variables and commands to the known secrets, because servers log them.
pub(super) fn remember_all(model: &Value) {
    let services = || model["services"].as_object().into_iter().flatten();
    // A password such as `postgres` must not make these unreadable.
    let names = services().flat_map(|(name, service)| {
        let image = service["image"].as_str().unwrap_or_default();
        image.split(['/', ':']).chain([name.as_str()]).map(String::from)
    });
    secret::exempt(names);

    for (name, definition) in model["secrets"].as_object().into_iter().flatten() {
        secret::remember_variable(
            &format!("{name}_secret"),
            &secret_content(definition).unwrap_or_default(),
        );
    }
    for (_, service) in services() {
        for (name, value) in service["environment"].as_object().into_iter().flatten() {
            secret::remember_variable(name, &text(value).unwrap_or_default());
        }
        let words = command_words(service);
        for option in words.iter().filter(|word| word.starts_with("--") && is_secret(word)) {
            let name = option.split('=').next().unwrap_or_default();
            let value =
                option_value(&words, name).filter(|value| !value.starts_with(['-', '$', '/']));
            value.into_iter().for_each(secret::remember_guess);
        }
        let check: Vec<String> = items(&service["healthcheck"]["test"]).filter_map(text).collect();
        for line in [words.join(" "), check.join(" ")] {
            forms::spans(&line).into_iter().for_each(|span| secret::remember_guess(&line[span]));
        }
    }
}

/// The value of `SERVICE/VARIABLE` or `SERVICE/--OPTION`. A variable may also be in the file that `VARIABLE_FILE`
/// names.
pub(super) fn setting(model: &Value, reference: &str) -> Result<String, ProjectError> {
    let (name, setting) = reference.split_once('/').unwrap_or((reference, ""));
    let service = &model["services"][name];
    if service.is_null() {
        return Err(ProjectError::UnknownService { service: name.into() });
    }
    let value = if setting.starts_with('-') {
        option_value(&command_words(service), setting).map(String::from)
    } else if let Some(path) = text(&service["environment"][format!("{setting}_FILE")]) {
        text(&service["environment"][setting]).or_else(|| file_content(model, service, &path))
    } else {
        text(&service["environment"][setting])
    };
    value.ok_or_else(|| ProjectError::NoSetting { service: name.into(), setting: setting.into() })
}

/// The words of a service's entry point and command. Those of a shell's script count, too.
fn command_words(service: &Value) -> Vec<String> {
    let mut words = vec![];
    for part in [&service["entrypoint"], &service["command"]] {
        let arguments = match part {
            Value::Array(arguments) => arguments.iter().filter_map(text).collect(),
            line => Vec::from_iter(text(line)),
        };
        for argument in arguments {
            // Only a script has options inside. Another argument with a space may be a password.
            if argument.contains(" -") {
                let parts = argument.split_whitespace();
                words.extend(parts.map(|word| word.trim_matches(['"', '\'']).to_string()));
            } else {
                words.push(argument);
            }
        }
    }
    words
}

/// The value in `--name value` or `--name=value`.
fn option_value<'a>(words: &'a [String], name: &str) -> Option<&'a str> {
    words.iter().enumerate().find_map(|(position, word)| match word.strip_prefix(name)? {
        "" => words.get(position + 1).map(String::as_str),
        rest => rest.strip_prefix('='),
    })
}

/// The text of a file in a service's container, if that is a secret of Compose or a file of the host.
fn file_content(model: &Value, service: &Value, path: &str) -> Option<String> {
    let path = Path::new(path);
    let secret = items(&service["secrets"]).find_map(|usage| {
        let name = text(usage.get("source").unwrap_or(usage))?;
        let target = text(&usage["target"]).unwrap_or_else(|| name.clone());
        (Path::new(SECRETS_FOLDER).join(target) == path).then(|| &model["secrets"][name])
    });
    if let Some(definition) = secret {
        return secret_content(definition);
    }
    binds(service).find_map(|mount| {
        let rest = path.strip_prefix(&mount.target).ok()?;
        read(&Path::new(&mount.source).components().chain(rest.components()).collect::<PathBuf>())
    })
}

/// The text of an entry of the model's `secrets`.
fn secret_content(definition: &Value) -> Option<String> {
    match text(&definition["environment"]) {
        Some(variable) => std::env::var(variable).ok(),
        None => read(Path::new(&text(&definition["file"])?)),
    }
}

/// Reads a file as the start scripts of images do, with `$(< FILE)`. Reading a pipe would take its text from them.
fn read(file: &Path) -> Option<String> {
    let text = file.is_file().then(|| std::fs::read_to_string(file))?.ok()?;
    Some(text.trim_end_matches('\n').into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_are_found_in_variables_options_and_files() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("password");
        std::fs::write(&file, "in-a-file\n").unwrap();
        let model = json!({
            "services": {
                "db": {
                    "environment": {"A": "pa$$s-1", "B_FILE": "/run/secrets/b", "C_FILE": "/c"},
                    "secrets": [{"source": "b"}],
                    "volumes": [format!("{}:/c:ro", file.display())],
                },
                "cache": {"command": ["redis-server", "--requirepass", "two words-2"]},
                "broker": {"command": "sh -c 'nats-server --pass=third-3'"},
            },
            "secrets": {"b": {"file": file}},
        });
        for (reference, value) in [
            ("db/A", "pa$s-1"),
            ("db/B", "in-a-file"),
            ("db/C", "in-a-file"),
            ("cache/--requirepass", "two words-2"),
            ("broker/--pass", "third-3"),
        ] {
            assert_eq!(setting(&model, reference).unwrap(), value);
        }
        assert!(setting(&model, "db/D").unwrap_err().to_string().contains("no value for D"));
        assert!(setting(&model, "web/A").unwrap_err().to_string().contains("`web`"));
    }

    #[test]
    fn passwords_are_hidden_unless_they_name_the_system() {
        remember_all(&json!({"services": {
            "db": {"image": "postgres:17", "environment": {"POSTGRES_PASSWORD": "postgres"}},
            "api": {"environment": {"DATABASE_URL": "postgres://app:from-env-1@db/shop"}},
            "cache": {"command": ["redis-server", "--requirepass", "from-env-2"]},
        }}));
        assert_eq!(
            secret::scrub("postgres from-env-1 from-env-2"),
            "postgres <redacted> <redacted>"
        );
    }
}
