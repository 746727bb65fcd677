//! Reads the credentials for a registry as Docker does: from the credential helper that `config.json` names for it, or
//! else from that file, where `docker login` writes them. The file is in the folder given by `DOCKER_CONFIG` or else in
//! `~/.docker`.
//!
//! Rejected: the crate docker_credential. Unlike Docker, it prefers an outdated password in the file to `credsStore`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;

use crate::error::{CredentialsError, MissingCredentials, RegistryError};
use crate::image::DOCKER_HUB;

/// The user name with which a helper returns an identity token instead of a password.
const IDENTITY: &str = "<token>";
/// The message of helpers that have no credentials for a registry. The protocol has no code for this case.
const NOT_FOUND: &str = "credentials not found";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Credentials {
    /// `name:password` in base64, as in the request header.
    Basic(String),
    /// A token for the registry's token server, as Azure issues them.
    Identity(String),
    None(MissingCredentials),
}

pub(super) fn load(registry: &str) -> Result<Credentials, RegistryError> {
    let folder = std::env::var_os("DOCKER_CONFIG").map(PathBuf::from);
    let folder = folder.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".docker")));
    let Some(file) = folder.map(|folder| folder.join("config.json")) else {
        return Ok(Credentials::None(MissingCredentials::NoFolder));
    };
    let credentials = match std::fs::read_to_string(&file) {
        Ok(text) => find(&text, registry, &file, run_helper),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
            return Ok(Credentials::None(MissingCredentials::NoFile { file }));
        }
        Err(e) => Err(CredentialsError::Read(e)),
    };
    credentials.map_err(|source| RegistryError::Credentials { file, source })
}

/// Finds the credentials in the text of `file`. `run_helper` returns those that a helper has for a registry.
fn find(
    text: &str,
    registry: &str,
    file: &Path,
    run_helper: impl Fn(&str, &str) -> Result<Option<Credentials>, CredentialsError>,
) -> Result<Credentials, CredentialsError> {
    let config: Value = serde_json::from_str(text)?;
    // The keys that Docker versions have used, the current one first.
    let keys = match registry {
        DOCKER_HUB => vec!["https://index.docker.io/v1/".to_string(), DOCKER_HUB.into()],
        _ => vec![
            registry.to_string(),
            format!("https://{registry}"),
            format!("https://{registry}/v1/"),
            format!("https://{registry}/v2/"),
        ],
    };
    let registry_helper = keys.iter().find_map(|key| config["credHelpers"][key].as_str());
    let helper =
        registry_helper.or(config["credsStore"].as_str()).filter(|helper| !helper.is_empty());
    let from_helper =
        helper.map_or(Ok(None), |helper| run_helper(helper, keys.first().map_or("", |key| key)));
    if let Ok(Some(credentials)) = from_helper {
        return Ok(credentials);
    }
    let auth_field = |field: &str| {
        let mut entries = keys.iter().filter_map(|key| config["auths"][key][field].as_str());
        entries.find(|value| !value.is_empty())
    };
    if let Some(token) = auth_field("identitytoken") {
        return Ok(Credentials::Identity(token.to_string()));
    }
    if let Some(auth) = auth_field("auth") {
        return if auth.bytes().all(|b| b.is_ascii_alphanumeric() || b"+/=".contains(&b)) {
            Ok(Credentials::Basic(auth.to_string()))
        } else {
            Err(CredentialsError::InvalidAuth { registry: registry.into() })
        };
    }
    from_helper?;
    let file = file.into();
    let registry = registry.into();
    Ok(Credentials::None(match helper {
        Some(helper) => MissingCredentials::NotInHelper { file, helper: helper.into(), registry },
        None => MissingCredentials::NotInFile { file, registry },
    }))
}

/// Asks the program `docker-credential-HELPER` for the credentials of a registry.
fn run_helper(helper: &str, registry: &str) -> Result<Option<Credentials>, CredentialsError> {
    let program = format!("docker-credential-{helper}");
    let failed = |source| CredentialsError::RunHelper { program: program.clone(), source };
    let mut command = Command::new(&program);
    command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(failed)?;
    if let Some(mut input) = child.stdin.take() {
        // A helper for a single registry may end without reading its input.
        let _ = input.write_all(registry.as_bytes());
    }
    let output = child.wait_with_output().map_err(failed)?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        // Helpers report errors on their standard output.
        let error = String::from_utf8_lossy(&output.stderr);
        let message = [stdout.trim(), error.trim()].into_iter().find(|text| !text.is_empty());
        return match message {
            Some(message) if message.contains(NOT_FOUND) => Ok(None),
            message => Err(CredentialsError::HelperFailed {
                program,
                registry: registry.into(),
                status: output.status,
                message: message.map(String::from),
            }),
        };
    }
    parse_response(&stdout)
        .map(Some)
        .ok_or_else(|| CredentialsError::IncompleteAnswer { program, registry: registry.into() })
}

/// Parses a helper's answer.
fn parse_response(stdout: &str) -> Option<Credentials> {
    let stdout: Value = serde_json::from_str(stdout).ok()?;
    let user = stdout["Username"].as_str()?;
    let secret = stdout["Secret"].as_str()?;
    Some(match user {
        IDENTITY => Credentials::Identity(secret.to_string()),
        _ => Credentials::Basic(BASE64_STANDARD.encode(format!("{user}:{secret}"))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the credentials, or the message of the error.
    fn found(text: &str, registry: &str) -> Result<Credentials, String> {
        let file = Path::new("config.json");
        let credentials = find(text, registry, file, |helper, registry| match (helper, registry) {
            ("ecr-login", "r.example.com") => Ok(Some(Credentials::Basic("YTpi".into()))),
            ("desktop", _) => Ok(None),
            _ => Err(CredentialsError::Read(std::io::Error::other("no such helper"))),
        });
        credentials
            .map_err(|source| RegistryError::Credentials { file: file.into(), source }.to_string())
    }

    #[test]
    fn each_registry_has_its_own_credentials() {
        let text = r#"{"auths": {"r.example.com": {"auth": "YTpi"}, "https://old.example.com/v1/": {"auth": "Yzpk"},
            "https://index.docker.io/v1/": {"auth": "ZTpm"}, "helped.example.com": {}}}"#;
        for (registry, auth) in
            [("r.example.com", "YTpi"), ("old.example.com", "Yzpk"), (DOCKER_HUB, "ZTpm")]
        {
            assert_eq!(found(text, registry), Ok(Credentials::Basic(auth.into())));
        }
        let none = found(text, "other.example.com");
        let Ok(Credentials::None(missing)) = none else { panic!("{none:?}") };
        assert_eq!(missing.to_string(), "config.json has none for other.example.com");
    }

    #[test]
    fn unreadable_credentials_are_reported() {
        assert!(found("{", "r.example.com").unwrap_err().starts_with("config.json: "));
        let malformed = r#"{"auths": {"r.example.com": {"auth": "a:b\r\nX-Evil: 1"}}}"#;
        assert!(found(malformed, "r.example.com").unwrap_err().contains("not valid base64"));
    }

    #[test]
    fn helper_of_the_registry_comes_first() {
        let basic = |auth: &str| Ok(Credentials::Basic(auth.into()));
        let text = r#"{"credsStore": "desktop", "credHelpers": {"r.example.com": "ecr-login"},
            "auths": {"r.example.com": {"auth": "b2xk"}, "s.example.com": {"auth": "Yzpk"}}}"#;
        assert_eq!(found(text, "r.example.com"), basic("YTpi"));
        assert_eq!(found(text, "s.example.com"), basic("Yzpk"));
        let none = found(text, "t.example.com").unwrap();
        assert!(
            matches!(none, Credentials::None(message) if message.to_string().contains("docker-credential-desktop"))
        );
        let lost = r#"{"credsStore": "lost", "auths": {"s.example.com": {"auth": "Yzpk"}}}"#;
        assert_eq!(found(lost, "s.example.com"), basic("Yzpk"));
        assert_eq!(found(lost, "r.example.com"), Err("config.json: no such helper".into()));
    }

    #[test]
    fn identity_tokens_are_recognized() {
        let identity = || Credentials::Identity("abc".into());
        let text = r#"{"auths": {"r.example.com": {"auth": "MDAwMDo=", "identitytoken": "abc"}}}"#;
        assert_eq!(found(text, "r.example.com"), Ok(identity()));
        assert_eq!(parse_response(r#"{"Username": "<token>", "Secret": "abc"}"#), Some(identity()));
        let password = Credentials::Basic("YTpi".into());
        assert_eq!(parse_response(r#"{"Username": "a", "Secret": "b"}"#), Some(password));
        assert_eq!((parse_response("{}"), parse_response("")), (None, None));
    }
}
