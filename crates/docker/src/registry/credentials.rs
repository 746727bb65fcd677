//! Reads the credentials for a registry as Docker does: from the credential helper that `config.json` names for it, or
//! else from that file, where `docker login` writes them. The file is in the folder given by `DOCKER_CONFIG` or else in
//! `~/.docker`.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;

use super::RegistryError;
use crate::image::DOCKER_HUB;

/// The user name with which a helper returns an identity token instead of a password.
const IDENTITY: &str = "<token>";
/// What helpers say if they have no credentials for a registry.
const NOT_FOUND: &str = "credentials not found";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Credentials {
    /// `name:password` in base64, as in the request header.
    Basic(String),
    /// A token for the registry's token server, as Azure issues them.
    Identity(String),
    /// None. Contains the places that were searched.
    None(String),
}

pub(super) fn of(registry: &str) -> Result<Credentials, RegistryError> {
    let folder = std::env::var_os("DOCKER_CONFIG").map(PathBuf::from);
    let folder = folder.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".docker")));
    let Some(file) = folder.map(|folder| folder.join("config.json")) else {
        return Ok(Credentials::None("(neither DOCKER_CONFIG nor HOME is set)".into()));
    };
    let place = file.display().to_string();
    match std::fs::read_to_string(&file) {
        Ok(text) => find(&text, registry, &place, ask).map_err(RegistryError::Credentials),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
            Ok(Credentials::None(format!("({place} does not exist)")))
        }
        Err(e) => Err(RegistryError::Credentials(format!("{place}: {e}"))),
    }
}

/// Finds the credentials in the text of the file at `place`. `ask` returns the credentials that a helper has for a
/// registry.
fn find(
    text: &str,
    registry: &str,
    place: &str,
    ask: impl Fn(&str, &str) -> Result<Option<Credentials>, String>,
) -> Result<Credentials, String> {
    let config: Value = serde_json::from_str(text).map_err(|e| format!("{place}: {e}"))?;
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
    let own = keys.iter().find_map(|key| config["credHelpers"][key].as_str());
    let helper = own.or(config["credsStore"].as_str()).filter(|helper| !helper.is_empty());
    let helped = helper.map_or(Ok(None), |helper| ask(helper, keys.first().map_or("", |key| key)));
    if let Ok(Some(credentials)) = helped {
        return Ok(credentials);
    }
    let of = |field: &str| {
        let mut entries = keys.iter().filter_map(|key| config["auths"][key][field].as_str());
        entries.find(|value| !value.is_empty())
    };
    if let Some(token) = of("identitytoken") {
        return Ok(Credentials::Identity(token.to_string()));
    }
    if let Some(auth) = of("auth") {
        return match auth.bytes().all(|b| b.is_ascii_alphanumeric() || b"+/=".contains(&b)) {
            true => Ok(Credentials::Basic(auth.to_string())),
            false => Err(format!("{place}: `auth` for {registry} is not valid base64")),
        };
    }
    helped.map_err(|why| format!("{place}: {why}"))?;
    Ok(Credentials::None(match helper {
        Some(helper) => {
            format!("({place} and docker-credential-{helper} have none for {registry})")
        }
        None => format!("({place} has none for {registry})"),
    }))
}

/// Asks the program `docker-credential-HELPER` for the credentials of a registry.
fn ask(helper: &str, registry: &str) -> Result<Option<Credentials>, String> {
    let program = format!("docker-credential-{helper}");
    let failed = |e: std::io::Error| format!("cannot run the credential helper {program}: {e}");
    let mut command = Command::new(&program);
    command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(failed)?;
    if let Some(mut input) = child.stdin.take() {
        // A helper for a single registry may end without reading its input.
        let _ = input.write_all(registry.as_bytes());
    }
    let output = child.wait_with_output().map_err(failed)?;
    let said = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        // Helpers report errors on their standard output.
        let error = String::from_utf8_lossy(&output.stderr);
        let why = [said.trim(), error.trim()].into_iter().find(|text| !text.is_empty());
        return match why {
            Some(why) if why.contains(NOT_FOUND) => Ok(None),
            why => Err(format!(
                "the credential helper {program} failed for {registry} ({}): {}",
                output.status,
                why.unwrap_or("it printed no reason")
            )),
        };
    }
    answer(&said)
        .map(Some)
        .ok_or_else(|| format!("{program} answered for {registry} without `Username` and `Secret`"))
}

/// Parses a helper's answer.
fn answer(said: &str) -> Option<Credentials> {
    let said: Value = serde_json::from_str(said).ok()?;
    let (user, secret) = (said["Username"].as_str()?, said["Secret"].as_str()?);
    Some(match user {
        IDENTITY => Credentials::Identity(secret.to_string()),
        _ => Credentials::Basic(BASE64_STANDARD.encode(format!("{user}:{secret}"))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str, registry: &str) -> Result<Credentials, String> {
        find(text, registry, "config.json", |helper, registry| match (helper, registry) {
            ("ecr-login", "r.example.com") => Ok(Some(Credentials::Basic("YTpi".into()))),
            ("desktop", _) => Ok(None),
            _ => Err("no such helper".into()),
        })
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
        assert_eq!(
            none,
            Ok(Credentials::None("(config.json has none for other.example.com)".into()))
        );
    }

    #[test]
    fn unreadable_credentials_are_reported() {
        assert!(found("{", "r.example.com").unwrap_err().starts_with("config.json: "));
        let odd = r#"{"auths": {"r.example.com": {"auth": "a:b\r\nX-Evil: 1"}}}"#;
        assert!(found(odd, "r.example.com").unwrap_err().contains("not valid base64"));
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
            matches!(none, Credentials::None(why) if why.contains("docker-credential-desktop"))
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
        assert_eq!(answer(r#"{"Username": "<token>", "Secret": "abc"}"#), Some(identity()));
        let password = Credentials::Basic("YTpi".into());
        assert_eq!(answer(r#"{"Username": "a", "Secret": "b"}"#), Some(password));
        assert_eq!((answer("{}"), answer("")), (None, None));
    }
}
