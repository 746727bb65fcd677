//! Why an image cannot be pushed to a registry.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use reqwest::StatusCode;

/// Why a push failed.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum RegistryError {
    #[error("no registry answers at {url}: {}", causes(source))]
    Request { url: String, source: reqwest::Error },
    #[error("no registry answers at {url}: no answer within {} s", timeout.as_secs())]
    Timeout { url: String, timeout: Duration },
    #[error("no registry answers at {url}: length limit exceeded")]
    ResponseTooLong { url: String },
    #[error(
        "registry {host} rejected {step}: {status}{}",
        message.as_ref().map(|message| format!(": {message}")).unwrap_or_default()
    )]
    Rejected { host: String, step: PushStep, status: StatusCode, message: Option<String> },
    #[error(
        "registry {host} does not allow a push to {repository} {}: log in with `docker login \
         {host}`",
        describe_login(missing.as_ref())
    )]
    Denied { host: String, repository: String, missing: Option<MissingCredentials> },
    #[error("registry {host} redirects to `{url}`, expected an https address")]
    InsecureRedirect { host: String, url: String },
    #[error(
        "registry {host} requires an unsupported authentication scheme; supported: Basic, Bearer"
    )]
    UnsupportedAuthentication { host: String },
    #[error("{file}: {source}")]
    Credentials { file: PathBuf, source: CredentialsError },
    #[error("{url}: {source}")]
    InvalidUrl { url: String, source: hyper::http::uri::InvalidUri },
    #[error(
        "found no CA certificates to verify registries with (on Debian, install ca-certificates)"
    )]
    NoAuthorities,
    #[error(
        "HTTPS_PROXY: an image is pushed only through an `http://` proxy; set another one, or add \
         the registry to NO_PROXY"
    )]
    UnsupportedProxy,
    #[error(transparent)]
    Client(firedrill_http::Error),
    #[error(transparent)]
    Runtime(firedrill_core::runtime::StartError),
}

impl From<firedrill_http::Error> for RegistryError {
    fn from(error: firedrill_http::Error) -> RegistryError {
        match error {
            // Its message suggests `tls`, which a push does not have.
            firedrill_http::Error::NoSystemAuthorities => RegistryError::NoAuthorities,
            other => RegistryError::Client(other),
        }
    }
}

/// Joins the causes of an error. The message of the error itself only repeats the URL.
fn causes(error: &reqwest::Error) -> String {
    let first = error.source().unwrap_or(error);
    let chain = std::iter::successors(Some(first), |&cause| cause.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

fn describe_login(missing: Option<&MissingCredentials>) -> String {
    match missing {
        None => "with the credentials from Docker's configuration".into(),
        Some(missing) => format!("without credentials ({missing})"),
    }
}

/// The request that a registry rejected.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum PushStep {
    #[error("the check for blob {digest}")]
    CheckBlob { digest: String },
    #[error("an upload")]
    StartUpload,
    #[error("blob {digest}")]
    PutBlob { digest: String },
    #[error("manifest {name}")]
    PutManifest { name: String },
}

/// Where no credentials were found.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum MissingCredentials {
    #[error("neither DOCKER_CONFIG nor HOME is set")]
    NoFolder,
    #[error("{file} does not exist")]
    NoFile { file: PathBuf },
    #[error("{file} has none for {registry}")]
    NotInFile { file: PathBuf, registry: String },
    #[error("{file} and docker-credential-{helper} have none for {registry}")]
    NotInHelper { file: PathBuf, helper: String, registry: String },
}

/// Why the credentials of Docker's configuration cannot be read.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum CredentialsError {
    #[error(transparent)]
    Read(io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("`auth` for {registry} is not valid base64")]
    InvalidAuth { registry: String },
    #[error("cannot run the credential helper {program}: {source}")]
    RunHelper { program: String, source: io::Error },
    #[error(
        "the credential helper {program} failed for {registry} ({status}): {}",
        message.as_deref().unwrap_or("it printed no reason")
    )]
    HelperFailed { program: String, registry: String, status: ExitStatus, message: Option<String> },
    #[error("{program} answered for {registry} without `Username` and `Secret`")]
    IncompleteAnswer { program: String, registry: String },
}
