//! The environment variables with which a job reaches the same programs, engine, cluster and stop switch as the shell
//! that printed it.
//!
//! The current contexts of Docker and Kubernetes are resolved, because they change while the job stays. Rejected:
//! copying the whole environment, which has secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::path::{self, PathBuf};

use crate::cli::args::steering::{ScheduleArgs, Scheduler};
use crate::cli::{CliError, UsageError};
use firedrill_core::secret::{Reference, credentials, scrub};
use firedrill_platform::docker_client;
use firedrill_scenario::{Scenario, Target, TargetKind};

/// The variables that select the target and the switch, and firedrill's own settings.
const SELECTION: [&str; 11] = [
    "COMPOSE_PROFILES",
    "DOCKER_CERT_PATH",
    "DOCKER_CONFIG",
    "DOCKER_CONTEXT",
    "DOCKER_HOST",
    "DOCKER_TLS_VERIFY",
    "FIREDRILL_KUBE_CONTEXT",
    "FIREDRILL_LOG",
    "FIREDRILL_STATE_DIR",
    "FIREDRILL_TOLERATE_STALLS",
    "KUBECONFIG",
];
/// The variables that describe the network of this machine. A CI runner has its own.
const NETWORK: [&str; 10] = [
    "ALL_PROXY",
    "HTTPS_PROXY",
    "HTTP_PROXY",
    "NO_PROXY",
    "SSL_CERT_DIR",
    "SSL_CERT_FILE",
    "all_proxy",
    "http_proxy",
    "https_proxy",
    "no_proxy",
];
const PATHS: [&str; 4] =
    ["DOCKER_CERT_PATH", "DOCKER_CONFIG", "FIREDRILL_STATE_DIR", "SSL_CERT_FILE"];
const PATH_LISTS: [&str; 3] = ["KUBECONFIG", "PATH", "SSL_CERT_DIR"];

type Variables = BTreeMap<&'static str, OsString>;

/// The variables of a job.
#[derive(Default)]
pub struct Environment {
    /// Those that the job sets.
    pub values: BTreeMap<&'static str, String>,
    /// The names of those with secrets, which the user must set.
    pub secrets: BTreeSet<String>,
}

impl Environment {
    /// Reads the settings of this process. Contacts no target.
    pub fn capture(args: &ScheduleArgs, scenarios: &mut [Scenario]) -> Result<Self, CliError> {
        let mut environment = Environment::default();
        for field in scenarios.iter_mut().flat_map(|scenario| scenario.secrets()) {
            if let Some(Reference::Env(name)) = field.secret.reference() {
                environment.secrets.insert(text("the name of a variable", name)?);
            }
        }
        for (name, value) in variables(args, scenarios)? {
            if environment.secrets.contains(name) {
                continue;
            }
            let value = text(name, absolute(name, value).map_err(|e| CliError::of(name, e))?)?;
            if !has_secret(name, &value) {
                environment.values.insert(name, value);
            } else if NETWORK.contains(&name) {
                environment.secrets.insert(name.into());
            } else {
                // Without this variable, the job would drill another target.
                return Err(UsageError::NotInJob { name, defect: "a secret" }.into());
            }
        }
        Ok(environment)
    }
}

fn variables(args: &ScheduleArgs, scenarios: &[Scenario]) -> Result<Variables, CliError> {
    let is_on_this_machine = args.scheduler != Scheduler::Github;
    let read = |name| Some((name, std::env::var_os(name).filter(|value| !value.is_empty())?));
    let mut variables: Variables = SELECTION.into_iter().filter_map(read).collect();
    if is_on_this_machine {
        variables.extend(NETWORK.into_iter().filter_map(read));
        variables.extend(search_path().map(|path| ("PATH", path)));
    }
    // A folder may get scenarios of other targets later.
    let has_folder = args.scenarios.iter().any(|path| path.is_dir());
    let targets: Vec<_> =
        scenarios.iter().flat_map(|scenario| scenario.target.platforms()).collect();
    let may_use = |kind| has_folder || targets.iter().any(|target| target.kind() == kind);
    // A service of systemd runs as root, and without HOME.
    let home = if is_on_this_machine { std::env::home_dir() } else { None };
    let add_default = |variables: &mut Variables, name, path: &str| {
        if let Some(path) = home.as_ref().map(|home| home.join(path)).filter(|path| path.exists()) {
            variables.entry(name).or_insert(path.into());
        }
    };
    if may_use(TargetKind::Docker) {
        add_default(&mut variables, "DOCKER_CONFIG", ".docker");
        let needs_engine = targets.iter().any(|target| match target {
            Target::Docker(spec) => spec.engine.is_none(),
            _ => false,
        });
        match docker_client::find(None) {
            Ok(address) if needs_engine || has_folder => add_engine(&mut variables, address),
            Err(error) if needs_engine => return Err(CliError::invalid(error)),
            _ => {}
        }
    }
    #[cfg(feature = "kubernetes")]
    if may_use(TargetKind::Kubernetes) {
        use firedrill_kubernetes::{CONTEXT_VARIABLE, Which, pinned};
        add_default(&mut variables, "KUBECONFIG", ".kube/config");
        variables.extend(pinned(&Which::default()).context.map(|c| (CONTEXT_VARIABLE, c.into())));
    }
    Ok(variables)
}

/// The folders in which this shell finds programs, each once, because cron limits a line to 1,000 characters.
fn search_path() -> Option<OsString> {
    let mut seen = BTreeSet::new();
    let path = std::env::var_os("PATH")?;
    let folders = std::env::split_paths(&path)
        .filter(|folder| folder.is_dir() && seen.insert(folder.clone()));
    std::env::join_paths(folders).ok().filter(|path| !path.is_empty())
}

fn add_engine(variables: &mut Variables, address: docker_client::Address) {
    variables.remove("DOCKER_CONTEXT");
    variables.insert("DOCKER_HOST", address.host.into());
    if let Some(folder) = address.certificates {
        variables.extend([("DOCKER_TLS_VERIFY", "1".into()), ("DOCKER_CERT_PATH", folder.into())]);
    } else if address.is_context {
        // A context ignores this variable, but an address does not.
        variables.remove("DOCKER_TLS_VERIFY");
    }
}

/// Makes the paths in a value independent of the job's folder.
fn absolute(name: &str, value: OsString) -> std::io::Result<OsString> {
    let socket = value.to_str().and_then(|host| host.strip_prefix("unix://"));
    if let Some(socket) = socket.filter(|socket| name == "DOCKER_HOST" && !socket.is_empty()) {
        Ok(["unix://".into(), path::absolute(socket)?.into_os_string()]
            .into_iter()
            .collect::<OsString>())
    } else if PATHS.contains(&name) {
        path::absolute(value).map(PathBuf::into_os_string)
    } else if PATH_LISTS.contains(&name) {
        let paths = std::env::split_paths(&value).filter(|path| !path.as_os_str().is_empty());
        let paths: Vec<_> = paths.map(path::absolute).collect::<Result<_, _>>()?;
        std::env::join_paths(paths).map_err(std::io::Error::other)
    } else {
        Ok(value)
    }
}

/// Whether a value has a known secret, or a login other than the user name for SSH.
fn has_secret(name: &str, value: &str) -> bool {
    let has_login = match name {
        "DOCKER_HOST" if value.starts_with("ssh:") => {
            credentials(value).is_some_and(|span| value[span].contains(':'))
        }
        "DOCKER_HOST" => !value.starts_with("unix:") && value.contains('@'),
        _ => name.to_uppercase().ends_with("_PROXY") && value.contains('@'),
    };
    has_login || scrub(value) != value
}

/// A value as text that fits into one line of any job.
pub fn text(name: &'static str, value: impl AsRef<OsStr>) -> Result<String, UsageError> {
    let text = value.as_ref().to_str().filter(|text| !text.contains(char::is_control));
    let defect = "a control character or invalid UTF-8";
    text.map(String::from).ok_or(UsageError::NotInJob { name, defect })
}
