//! Connects to the Docker engine that Docker's own client uses, and negotiates the API version.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use bollard::errors::Error as ApiError;
use bollard::models::{ContainerInspectResponse, ContainerSummary};
use bollard::query_parameters::{
    InspectContainerOptions, ListContainersOptions, RemoveContainerOptions,
    RemoveContainerOptionsBuilder,
};
use bollard::{API_DEFAULT_VERSION, Docker as Api};
use tokio::time::{Instant, sleep};

use crate::api::ssh;
use crate::error::Error;
use firedrill_platform::api;
pub(crate) use firedrill_platform::docker_client::{Address, find};
pub(crate) use firedrill_platform::restore_docker::Pin;

/// Timeout of an API call, in seconds.
const API_TIMEOUT_SECS: u64 = 120;
/// Timeout of the first request of a restore. The host may be switched off.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for an engine to return its ID.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long Podman may take to clean up a container that has ended, and the delay between two polls.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Identifies the engine at the address `engine`, or else at the address that Docker's client uses.
pub(crate) async fn pin(engine: Option<&str>) -> Pin {
    let Pin { host, certificates, .. } = pin_without_id(engine);
    let id = tokio::time::timeout(IDENTITY_TIMEOUT, async {
        let api = connect(engine).await.ok()?;
        let id = identity(&api).await?;
        // An engine that returns a new ID with each answer cannot be identified by it.
        (identity(&api).await.as_ref() == Some(&id)).then_some(id)
    });
    Pin { host, certificates, id: id.await.ok().flatten() }
}

fn pin_without_id(engine: Option<&str>) -> Pin {
    match find(engine) {
        Ok(Address { host, certificates, .. }) => Pin { host, certificates, id: None },
        Err(_) => Pin { host: "unknown".into(), certificates: None, id: None },
    }
}

/// Like `pin`, for callers outside async code. Blocks.
pub(crate) fn pin_blocking(engine: Option<&str>) -> Pin {
    api::block_on(|| pin(engine)).unwrap_or_else(|_| pin_without_id(engine))
}

/// Connects to this engine. Fails if a different engine answers at its address.
pub(crate) async fn connect_pinned(pin: &Pin) -> Result<Api, Error> {
    let Pin { host, certificates, id } = pin;
    let api = open(host, certificates.as_deref());
    let no_engine = |e: ApiError| Error::NoPinnedEngine { host: host.clone(), source: e.into() };
    let api =
        tokio::time::timeout(FIRST_ANSWER_TIMEOUT, api.map_err(no_engine)?.negotiate_version());
    let api = api.await.unwrap_or(Err(ApiError::RequestTimeoutError)).map_err(no_engine)?;
    let Some(id) = id else { return Ok(api) };
    match identity(&api).await {
        Some(found) if found == *id => Ok(api),
        found => Err(Error::DifferentEngine { host: host.clone(), expected: id.clone(), found }),
    }
}

/// Returns an engine's ID together with its data folder, because engines on one machine may have the same ID.
async fn identity(api: &Api) -> Option<String> {
    let info = api.info().await.ok()?;
    let id = info.id.filter(|id| !id.is_empty())?;
    Some(format!("{id} (data in {})", info.docker_root_dir.unwrap_or_default()))
}

/// Returns the engine's clock, if the engine reports it.
pub(crate) async fn time(api: &Api) -> Option<jiff::Timestamp> {
    api.info().await.ok()?.system_time?.parse().ok()
}

/// Returns the engine's clock in seconds since 1970, or 0 if the engine does not report it.
pub(crate) async fn now(api: &Api) -> i32 {
    time(api).await.and_then(|time| i32::try_from(time.as_second()).ok()).unwrap_or(0)
}

/// Returns a client for the engine at this address. `certificates`: the folder with those for TLS.
fn open(host: &str, certificates: Option<&Path>) -> Result<Api, ApiError> {
    let scheme = host.split_once("://").map_or("", |(scheme, _)| scheme);
    match (scheme, certificates) {
        ("unix", _) => Api::connect_with_unix(host, API_TIMEOUT_SECS, API_DEFAULT_VERSION),
        ("ssh", _) => ssh::client(host, API_TIMEOUT_SECS),
        ("tcp" | "http" | "https", Some(folder)) => {
            let [key, cert, ca] = ["key.pem", "cert.pem", "ca.pem"].map(|f| folder.join(f));
            let host = with_port(host, 2376);
            Api::connect_with_ssl(&host, &key, &cert, &ca, API_TIMEOUT_SECS, API_DEFAULT_VERSION)
        }
        ("tcp" | "http", None) => {
            Api::connect_with_http(&with_port(host, 2375), API_TIMEOUT_SECS, API_DEFAULT_VERSION)
        }
        _ => Err(ApiError::UnsupportedURISchemeError { uri: host.into() }),
    }
}

/// The AppArmor profile of a container, unless it is the default of Docker or of Podman.
pub(crate) fn special_profile(profile: Option<String>) -> Option<String> {
    profile.filter(|name| {
        !name.is_empty() && name != "docker-default" && !name.starts_with("containers-default")
    })
}

/// Adds Docker's standard port to an address without one.
fn with_port(host: &str, port: u16) -> String {
    let has_port = host.parse::<hyper::Uri>().is_ok_and(|uri| uri.port().is_some());
    if has_port { host.into() } else { format!("{}:{port}", host.trim_end_matches('/')) }
}

/// Connects, and negotiates the API version. `engine` overrides the address that Docker's client uses.
pub(crate) async fn connect(engine: Option<&str>) -> Result<Api, Error> {
    let Address { host, certificates, source, .. } =
        find(engine).map_err(|e| Error::ClientSettings(e.into()))?;
    let no_engine = |e: ApiError| Error::NoEngine {
        host: host.clone(),
        setting: source.clone(),
        source: e.into(),
    };
    let api = open(&host, certificates.as_deref()).map_err(no_engine)?;
    api.negotiate_version().await.map_err(no_engine)
}

/// Whether the engine runs on this machine, so that the host folders that its containers mount are on this machine
/// too.
pub(crate) fn is_local(engine: Option<&str>) -> bool {
    find(engine).is_ok_and(|address| address.host.starts_with("unix://"))
}

/// Returns the engine's host as the runner reaches it, and whether the engine has a socket on this machine.
pub(crate) fn machine(engine: Option<&str>) -> (String, bool) {
    let address = find(engine).map(|found| found.host).unwrap_or_default();
    let is_local = !address.contains("://") || address.starts_with("unix:");
    let host = if address.starts_with("ssh:") {
        ssh::host(&address)
    } else {
        address.parse::<hyper::Uri>().ok().and_then(|uri| uri.host().map(String::from))
    };
    match host {
        Some(host) if !is_local => (host, is_local),
        _ => (Ipv4Addr::LOCALHOST.to_string(), is_local),
    }
}

/// Returns the variables with which Compose uses the same engine. Older versions of Compose do not know contexts.
pub(crate) fn environment(engine: Option<&str>) -> Vec<(&'static str, String)> {
    let Ok(Address { host, certificates, is_default, is_context, .. }) = find(engine) else {
        return vec![];
    };
    if is_default && !is_context {
        return vec![];
    }
    let folder = certificates.map(|folder| folder.display().to_string());
    let tls =
        folder.map(|folder| [("DOCKER_TLS_VERIFY", "1".into()), ("DOCKER_CERT_PATH", folder)]);
    [("DOCKER_HOST", host)].into_iter().chain(tls.into_iter().flatten()).collect()
}

/// Lists containers. Podman has a state that Docker does not know, for containers that are ending. This state lasts
/// only for a moment, so the function then asks again.
pub(crate) async fn containers(
    api: &Api,
    options: Option<ListContainersOptions>,
) -> Result<Vec<ContainerSummary>, ApiError> {
    let deadline = Instant::now() + CLEANUP_TIMEOUT;
    loop {
        match api.list_containers(options.clone()).await {
            Err(ApiError::JsonDataError { .. }) if Instant::now() < deadline => {
                sleep(POLL_INTERVAL).await
            }
            listed => return listed,
        }
    }
}

/// Whether the engine reports that the object does not exist.
pub(crate) fn is_not_found(error: &ApiError) -> bool {
    matches!(error, ApiError::DockerResponseServerError { status_code: 404, .. })
}

/// Whether the engine reports that the object already is in the requested state.
pub(crate) fn is_already_done(error: &ApiError) -> bool {
    matches!(error, ApiError::DockerResponseServerError { status_code: 304 | 409, .. })
}

/// Removes a container with its anonymous volumes, even if it runs.
pub(crate) fn force_remove_options() -> RemoveContainerOptions {
    RemoveContainerOptionsBuilder::default().force(true).v(true).build()
}

/// Inspects a container. `None`: it does not exist.
pub(crate) async fn inspect(
    api: &Api,
    container: &str,
) -> Result<Option<ContainerInspectResponse>, Error> {
    match api.inspect_container(container, None::<InspectContainerOptions>).await {
        Ok(found) => Ok(Some(found)),
        Err(e) if is_not_found(&e) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

/// Whether the engine has chosen the name of a volume.
pub(crate) fn is_anonymous(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}
