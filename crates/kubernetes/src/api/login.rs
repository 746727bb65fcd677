//! Credentials from a kubeconfig file's login plugin (`exec`). kube would run the plugin twice for each client, and
//! never renew a certificate, or a token without an expiry.
//!
//! Invariant: all connections of a process share the credentials. The plugin runs again only when they are about to
//! expire, or the API server rejects them. No request waits for it while the old credentials are valid.

use std::io::IsTerminal;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::{Request, Response, StatusCode};
use k8s_openapi::jiff::Timestamp;
use kube::client::{AuthError, Body};
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use kube::{Client, Config};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, timeout};

use crate::error::{LoginError, PluginError};
use firedrill_core::runtime;

/// How long a plugin may take. A user may have to log in with a browser.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(300);
/// The least time between two runs of a plugin.
const MIN_RUN_INTERVAL: Duration = Duration::from_secs(1);
/// The part of their lifetime after which credentials are renewed.
const RENEWED_AFTER: f64 = 0.8;

/// The plugins of this process, each with its settings and its API server.
static PLUGINS: Mutex<Vec<(Value, Arc<Plugin>)>> = Mutex::new(vec![]);

/// The output of a plugin: an `ExecCredential` of `client.authentication.k8s.io`.
#[derive(Deserialize)]
struct Output {
    status: Credentials,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credentials {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<String>,
}

/// The latest credentials of a plugin.
#[derive(Clone)]
struct Session {
    credentials: Arc<Credentials>,
    /// When the plugin last ended.
    obtained_at: Instant,
    /// How long after that the credentials are valid. `None`: until the API server rejects them.
    lifetime: Option<Duration>,
}

struct Plugin {
    exec: ExecConfig,
    session: Mutex<Option<Session>>,
    /// Held while the plugin runs.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Credentials {
    /// The time until they expire.
    fn lifetime(&self) -> Option<Duration> {
        let expiry: Timestamp = self.expiration_timestamp.as_ref()?.parse().ok()?;
        let lifetime = Duration::try_from(expiry.duration_since(Timestamp::now()));
        Some(lifetime.unwrap_or_default())
    }

    fn add_to(&self, user: &mut AuthInfo) {
        user.token = self.token.clone().map(Into::into);
        if let (Some(certificate), Some(key)) =
            (&self.client_certificate_data, &self.client_key_data)
        {
            // kube joins the two without a line break.
            let encode = |pem: &str| BASE64_STANDARD.encode(format!("{pem}\n"));
            user.client_certificate_data = Some(encode(certificate));
            user.client_key_data = Some(encode(key).into());
        }
    }
}

impl Session {
    /// Whether this part of its lifetime is over, and the plugin may run again.
    fn has_used(&self, part: f64) -> bool {
        let age = self.obtained_at.elapsed();
        age >= MIN_RUN_INTERVAL && self.lifetime.is_some_and(|all| age >= all.mul_f64(part))
    }
}

impl Plugin {
    fn shared(exec: ExecConfig, config: &Config) -> Arc<Plugin> {
        let key = json!([exec, config.cluster_url.to_string()]);
        let mut plugins = PLUGINS.lock();
        if let Some((_, plugin)) = plugins.iter().find(|(cached, _)| *cached == key) {
            return plugin.clone();
        }
        let plugin = Arc::new(Plugin { exec, session: Mutex::default(), turn: Arc::default() });
        plugins.push((key, plugin.clone()));
        plugin
    }

    /// The current credentials. Runs the plugin if there are none, if they expire soon, or if they were `rejected`.
    async fn credentials(
        self: &Arc<Self>,
        rejected: Option<&Arc<Credentials>>,
    ) -> Result<Arc<Credentials>, LoginError> {
        if let Some(session) = self.valid_session(rejected) {
            if session.has_used(RENEWED_AFTER) {
                self.renew_in_background();
            }
            return Ok(session.credentials);
        }
        let _turn = self.turn.lock().await;
        // Another request may have renewed them meanwhile.
        match self.valid_session(rejected) {
            Some(session) => Ok(session.credentials),
            None => self.renew(rejected.is_some()).await,
        }
    }

    fn valid_session(&self, rejected: Option<&Arc<Credentials>>) -> Option<Session> {
        let session = self.session.lock().clone()?;
        let is_rejected = rejected.is_some_and(|old| Arc::ptr_eq(old, &session.credentials))
            && session.obtained_at.elapsed() >= MIN_RUN_INTERVAL;
        if is_rejected || session.has_used(1.0) { None } else { Some(session) }
    }

    fn renew_in_background(self: &Arc<Self>) {
        let Ok(turn) = self.turn.clone().try_lock_owned() else { return };
        let plugin = self.clone();
        runtime::spawn(async move {
            let _ = plugin.renew(false).await; // it logs its error, and keeps the old credentials
            drop(turn);
        });
    }

    /// Runs the plugin, and stores its credentials. The caller holds `turn`.
    async fn renew(&self, is_rejected: bool) -> Result<Arc<Credentials>, LoginError> {
        let old = self.session.lock().clone();
        let credentials = match (self.run().await, old) {
            (Ok(credentials), _) => Arc::new(credentials),
            // The old ones may still be valid.
            (Err(error), Some(old)) if !is_rejected => {
                tracing::warn!("{error}");
                old.credentials
            }
            (Err(error), _) => return Err(error),
        };
        *self.session.lock() = Some(Session {
            credentials: credentials.clone(),
            obtained_at: Instant::now(),
            lifetime: credentials.lifetime(),
        });
        Ok(credentials)
    }

    async fn run(&self) -> Result<Credentials, LoginError> {
        let exec = &self.exec;
        let program = exec.command.as_deref().unwrap_or_default();
        let failed = |cause| LoginError { program: program.into(), cause };
        let interactive = exec.interactive_mode != Some(ExecInteractiveMode::Never)
            && std::io::stdin().is_terminal();
        let mut spec = json!({"interactive": interactive});
        if exec.provide_cluster_info {
            spec["cluster"] = json!(exec.cluster);
        }
        let info = json!({"apiVersion": exec.api_version, "kind": "ExecCredential", "spec": spec});
        let variables = exec.env.iter().flatten();
        let mut command = Command::new(program);
        command
            .args(exec.args.iter().flatten())
            .envs(variables.filter_map(|pair| Some((pair.get("name")?, pair.get("value")?))))
            .env("KUBERNETES_EXEC_INFO", info.to_string())
            .stdin(if interactive { Stdio::inherit() } else { Stdio::null() })
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        let child = command.spawn().map_err(|cause| {
            failed(PluginError::Spawn { cause, hint: exec.install_hint.clone() })
        })?;
        let output = timeout(PLUGIN_TIMEOUT, child.wait_with_output()).await;
        let output = output.map_err(|_| failed(PluginError::Timeout(PLUGIN_TIMEOUT)))?;
        let output = output.map_err(|e| failed(PluginError::Wait(e)))?;
        if !output.status.success() {
            return Err(failed(PluginError::Exit(output.status)));
        }
        let parsed = serde_yaml::from_str::<Output>(&String::from_utf8_lossy(&output.stdout));
        parsed.map(|output| output.status).map_err(|_| failed(PluginError::InvalidOutput))
    }
}

/// A client that logs in with a plugin.
struct Login<Connect> {
    plugin: Arc<Plugin>,
    config: Config,
    connect: Connect,
    /// The client for the latest credentials. A certificate needs new connections; open streams continue.
    current: Mutex<Option<(Arc<Credentials>, Client)>>,
}

impl<Connect: Fn(Config) -> Result<Client, kube::Error>> Login<Connect> {
    fn client(&self, credentials: &Arc<Credentials>) -> Result<Client, kube::Error> {
        let mut current = self.current.lock();
        if let Some((_, client)) =
            current.as_ref().filter(|(cached, _)| Arc::ptr_eq(cached, credentials))
        {
            return Ok(client.clone());
        }
        let mut config = self.config.clone();
        credentials.add_to(&mut config.auth_info);
        let client = (self.connect)(config)?;
        *current = Some((credentials.clone(), client.clone()));
        Ok(client)
    }

    /// Sends a request, and repeats it with new credentials if the API server rejects the old ones.
    async fn send(&self, request: Request<Body>) -> Result<Response<Body>, kube::Error> {
        let failed = |e: LoginError| kube::Error::Auth(AuthError::AuthExec(e.to_string()));
        let (head, body) = request.into_parts();
        let copy = body.try_clone().map(|body| Request::from_parts(head.clone(), body));
        let used = self.plugin.credentials(None).await.map_err(failed)?;
        let response = self.client(&used)?.send(Request::from_parts(head, body)).await?;
        if response.status() != StatusCode::UNAUTHORIZED {
            return Ok(response);
        }
        let renewed = self.plugin.credentials(Some(&used)).await.map_err(failed)?;
        let has_new_credentials = !Arc::ptr_eq(&used, &renewed);
        if has_new_credentials && let Some(copy) = copy {
            return self.client(&renewed)?.send(copy).await;
        }
        Ok(response)
    }
}

/// Creates a client with `connect`. If the user logs in with a plugin, `connect` gets its credentials instead, and is
/// called again after each renewal.
pub(crate) fn client(
    mut config: Config,
    connect: impl Fn(Config) -> Result<Client, kube::Error> + Send + Sync + 'static,
) -> Result<Client, kube::Error> {
    let user = &mut config.auth_info;
    // The plugin is removed in any case, so that kube never runs it itself.
    let exec = user.exec.take();
    // Other credentials have priority over the plugin, as in kubectl.
    let has_other_credentials = user.token.is_some()
        || user.token_file.is_some()
        || user.password.is_some()
        || user.auth_provider.is_some();
    if has_other_credentials {
        return connect(config);
    }
    let Some(exec) = exec else { return connect(config) };
    let plugin = Plugin::shared(exec, &config);
    let namespace = config.default_namespace.clone();
    let login = Arc::new(Login { plugin, config, connect, current: Mutex::default() });
    let service = tower::service_fn(move |request: Request<Body>| {
        let login = login.clone();
        async move { login.send(request).await }
    });
    Ok(Client::new(service, namespace))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// A plugin that prints this status, in which `$n` is the number of the run. Its API server accepts the credentials
    /// of run `oldest` and later ones, and answers with their number.
    struct Lab {
        folder: tempfile::TempDir,
        status: String,
        oldest: Arc<AtomicUsize>,
    }

    impl Lab {
        fn new(status: &str) -> Lab {
            let folder = tempfile::tempdir().unwrap();
            let oldest = Arc::default();
            Lab { folder, status: status.into(), oldest }
        }

        fn client(&self) -> Client {
            let runs = self.folder.path().join("runs");
            let status = &self.status;
            let script = format!("echo >>$0; n=$(wc -l <$0); echo \"status: {{{status}}}\"");
            let mut config = Config::new("http://api.invalid".parse().unwrap());
            let exec = json!({"command": "sh", "args": ["-c", script, runs]});
            config.auth_info.exec = Some(serde_json::from_value(exec).unwrap());
            let oldest = self.oldest.clone();
            let connect = move |config: Config| {
                let user = json!(config.auth_info);
                let oldest = oldest.clone();
                let certificate = user["client-certificate-data"].as_str();
                let certificate = certificate.map(|pem| BASE64_STANDARD.decode(pem).unwrap());
                let token = || user["token"].as_str().unwrap().into();
                let text = String::from_utf8(certificate.unwrap_or_else(token)).unwrap();
                let run: usize = text.trim().parse().unwrap();
                let answer = move |_: Request<Body>| {
                    let code = if run < oldest.load(Ordering::Relaxed) { 401 } else { 200 };
                    let response = Response::builder().status(code).header("run", run);
                    async move { response.body(Body::empty()) }
                };
                Ok(Client::new(tower::service_fn(answer), "db"))
            };
            client(config, connect).unwrap()
        }

        /// Lets time pass without waiting.
        async fn wait(&self, seconds: u64) {
            tokio::time::pause();
            tokio::time::advance(Duration::from_secs(seconds)).await;
            tokio::time::resume();
        }
    }

    /// The status of a request, and the run whose credentials it had.
    async fn call(client: &Client) -> String {
        let response = client.send(Request::new(Body::from(b"{}".to_vec()))).await.unwrap();
        format!("{} {}", response.status().as_u16(), response.headers()["run"].to_str().unwrap())
    }

    #[tokio::test]
    async fn certificate_is_shared_and_renewed_before_it_expires() {
        let expiry = Timestamp::now() + Duration::from_secs(3000);
        let lab = Lab::new(&format!(
            "clientCertificateData: '$n', clientKeyData: k, expirationTimestamp: '{expiry}'"
        ));
        let clients = [lab.client(), lab.client()];
        for (seconds, expected) in [(0, "200 1"), (2000, "200 1")] {
            lab.wait(seconds).await;
            for client in &clients {
                assert_eq!(call(client).await, expected);
            }
        }
        lab.wait(500).await;
        assert_eq!(call(&clients[0]).await, "200 1", "the request does not wait for the plugin");
        while call(&clients[0]).await == "200 1" {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(call(&clients[1]).await, "200 2");
    }

    #[tokio::test]
    async fn rejected_token_is_renewed_and_the_request_repeated() {
        let lab = Lab::new("token: '$n'");
        let client = lab.client();
        assert_eq!(call(&client).await, "200 1");
        for (oldest, expected) in [(1, "200 1"), (2, "200 2"), (9, "401 3")] {
            lab.oldest.store(oldest, Ordering::Relaxed);
            lab.wait(600).await;
            assert_eq!(call(&client).await, expected);
        }
    }
}
