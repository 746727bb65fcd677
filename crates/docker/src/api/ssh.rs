//! Connects to an engine over SSH as Docker's own client does: each connection is a process `ssh HOST docker system
//! dial-stdio`, whose standard input and output carry HTTP.
//!
//! Starting that program takes longer than most requests, so idle connections are reused. A default sshd rejects more
//! than ten logins at a time (`MaxStartups`), and more than ten sessions of one login (`MaxSessions`). So logins happen
//! one after another, and a few connections share each (`ControlMaster` in ssh_config(5)).

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result, Write};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bollard::{API_DEFAULT_VERSION, BollardRequest, Docker as Api};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{HOST, HeaderValue};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};

use crate::error::SshError;
use firedrill_core::runtime;

/// The maximum number of idle connections.
const IDLE_MAX: usize = 4;
/// The connections that share a login. Its own session and those that are still closing count for sshd, too.
const CONNECTIONS_PER_LOGIN: usize = 6;
/// How long `ssh` may take to explain a broken connection.
const MESSAGE_TIMEOUT: Duration = Duration::from_millis(500);
/// A request that any engine answers, and that changes nothing.
const PING: &[u8] = b"GET /_ping HTTP/1.1\r\nHost: docker\r\n\r\n";

/// The open connections whose login others share, by address. Each ends with this process, which holds its input.
static LOGINS: Mutex<BTreeMap<String, HostLogins>> = Mutex::new(BTreeMap::new());

/// Each host has its own lock, so that one that is off delays no other.
type HostLogins = Arc<Mutex<Vec<Login>>>;

struct Login {
    ssh: Child,
    /// The socket over which other processes share the login. Each of their connections holds a reference.
    socket: Arc<PathBuf>,
}

/// Returns a client for the engine at an `ssh://` address. `timeout`: the timeout of an API call, in seconds. Does not
/// connect yet.
pub(crate) fn client(
    address: &str,
    timeout_secs: u64,
) -> std::result::Result<Api, bollard::errors::Error> {
    let remote = Remote::parse(address)?;
    let idle = Arc::new(Idle::new());
    let transport = move |request: BollardRequest| {
        let remote = remote.clone();
        let idle = idle.clone();
        async move { remote.send(&idle, request).await }
    };
    Api::connect_with_custom_transport(
        transport,
        Some("http://docker"),
        timeout_secs,
        API_DEFAULT_VERSION,
    )
}

/// Returns the host in an `ssh://` address, as `ssh` resolves it with its configuration.
pub(crate) fn host(address: &str) -> Option<String> {
    let remote = Remote::parse(address).ok()?;
    let output = remote.ssh(&["-G"]).stderr(Stdio::null()).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    text.lines().find_map(|line| line.strip_prefix("hostname ")).map(String::from)
}

/// The parts of an `ssh://` address.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Remote {
    address: String,
    user: Option<String>,
    host: String,
    port: Option<u16>,
    /// The engine's socket on the remote host. `None`: the one that Docker's client uses there.
    socket: Option<String>,
}

impl Remote {
    fn parse(address: &str) -> Result<Remote> {
        let uri: Uri = address
            .parse()
            .map_err(|source| SshError::InvalidAddress { address: address.into(), source })?;
        let authority =
            uri.authority().ok_or_else(|| SshError::NoHost { address: address.into() })?;
        let user = authority.as_str().rsplit_once('@').map(|(user, _)| user.to_string());
        if user.as_ref().is_some_and(|user| user.contains(':')) {
            return Err(SshError::Password.into());
        }
        let socket = Some(uri.path().to_string()).filter(|path| !matches!(path.as_str(), "" | "/"));
        let host = authority.host().trim_matches(['[', ']']).to_string();
        Ok(Remote { address: address.into(), user, host, port: authority.port_u16(), socket })
    }

    /// Returns the command `ssh OPTIONS HOST`. It cannot ask for a password, because Ctrl-C in the terminal must not
    /// reach it: the faults heal over this connection.
    fn ssh(&self, options: &[&str]) -> Command {
        use std::os::unix::process::CommandExt;
        let mut ssh = Command::new("ssh");
        ssh.args(["-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=30"]).args(options);
        ssh.args(self.user.iter().flat_map(|user| ["-l", user]));
        ssh.args(self.port.iter().flat_map(|port| ["-p".to_string(), port.to_string()]));
        ssh.args(["--", &self.host]).stdin(Stdio::null()).process_group(0);
        ssh
    }

    /// Returns the command whose input and output are a connection to the engine.
    fn dial(&self, options: &[&str]) -> Command {
        let mut ssh = self.ssh(options);
        ssh.arg("docker");
        ssh.args(self.socket.iter().map(|socket| format!("--host=unix://{socket}")));
        ssh.args(["system", "dial-stdio"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        ssh
    }

    /// Returns the socket of a login to share. Logs in if none has room. Blocks.
    fn login(&self) -> Result<Arc<PathBuf>> {
        let of_host = LOGINS.lock().entry(self.address.clone()).or_default().clone();
        let mut logins = of_host.lock();
        logins.retain_mut(|login| matches!(login.ssh.try_wait(), Ok(None)));
        let has_room = |login: &&Login| Arc::strong_count(&login.socket) <= CONNECTIONS_PER_LOGIN;
        if let Some(login) = logins.iter().find(has_room) {
            return Ok(login.socket.clone());
        }
        let name = format!("firedrill-ssh-{:016x}", rand::random::<u64>());
        let socket = Arc::new(std::env::temp_dir().join(name));
        let path = format!("ControlPath={}", socket.display());
        let keep = ["-M", "-o", "ControlPersist=no", "-o", "ServerAliveInterval=15", "-o", &path];
        let mut ssh = self.dial(&keep).stderr(Stdio::piped()).spawn().map_err(SshError::Spawn)?;
        let status_line = ping(&mut ssh)?;
        if !status_line.starts_with("HTTP/") {
            drop(ssh.stdin.take());
            let mut output = String::new();
            if let Some(mut stderr) = ssh.stderr.take() {
                stderr.read_to_string(&mut output)?;
            }
            ssh.wait()?;
            let silence = SshError::NoAnswer { host: self.host.clone() };
            return Err(failure(&output).unwrap_or(silence).into());
        }
        logins.push(Login { ssh, socket: socket.clone() });
        Ok(socket)
    }

    /// Opens a connection to the engine. Also returns the messages of its `ssh`.
    async fn connect(&self) -> Result<(Connection, ChildStderr)> {
        let remote = self.clone();
        let login = tokio::task::spawn_blocking(move || remote.login()).await;
        let socket = login.map_err(Error::other)??;
        let mut ssh = tokio::process::Command::from(self.dial(&["-S", &text(&socket)]));
        let mut ssh =
            ssh.stderr(Stdio::piped()).kill_on_drop(true).spawn().map_err(SshError::Spawn)?;
        let pipes = (ssh.stdin.take(), ssh.stdout.take(), ssh.stderr.take());
        let (Some(input), Some(output), Some(stderr)) = pipes else {
            return Err(ErrorKind::BrokenPipe.into());
        };
        Ok((Connection { input, output, _ssh: ssh, _login: socket }, stderr))
    }

    /// Sends a request over an idle connection, or else over a new one.
    async fn send<B>(
        &self,
        idle: &Arc<Idle<B>>,
        mut request: Request<B>,
    ) -> std::result::Result<Response<Incoming>, bollard::errors::Error>
    where
        B: Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        // A request to a server has only a path, and names the host in a header.
        let path = request.uri().path_and_query().map(|path| path.as_str().parse::<Uri>());
        if let Some(path) = path {
            *request.uri_mut() = path?;
        }
        request.headers_mut().insert(HOST, HeaderValue::from_static("docker"));
        while let Some(mut sender) = idle.take() {
            match sender.try_send_request(request).await {
                Ok(response) => {
                    idle.release(sender);
                    return Ok(response);
                }
                // The connection was closed before the request was sent.
                Err(mut unsent) => match unsent.take_message() {
                    Some(unsent_request) => request = unsent_request,
                    None => return Err(unsent.into_error().into()),
                },
            }
        }
        let (stream, stderr) = self.connect().await?;
        let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
        // `attach` turns the connection into a plain stream.
        runtime::spawn(connection.with_upgrades());
        let response = match sender.send_request(request).await {
            Ok(response) => response,
            Err(error) => return Err(read_failure(stderr).await.map_or(error.into(), Into::into)),
        };
        idle.release(sender);
        Ok(response)
    }
}

/// Returns what `ssh` has said about a broken connection.
async fn read_failure(mut stderr: ChildStderr) -> Option<Error> {
    let mut output = vec![];
    // The shared login may keep the pipe open.
    let _ = tokio::time::timeout(MESSAGE_TIMEOUT, stderr.read_to_end(&mut output)).await;
    failure(&String::from_utf8_lossy(&output)).map(Error::from)
}

/// `None`: `ssh` has printed nothing.
fn failure(output: &str) -> Option<SshError> {
    let lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
    let stderr: Vec<String> = lines.map(String::from).collect();
    if stderr.is_empty() { None } else { Some(SshError::Failed { stderr }) }
}

/// The connections of one client that wait for a request.
struct Idle<B>(Mutex<Vec<SendRequest<B>>>);

impl<B: Send + 'static> Idle<B> {
    fn new() -> Idle<B> {
        Idle(Mutex::new(vec![]))
    }

    fn take(&self) -> Option<SendRequest<B>> {
        let mut idle = self.0.lock();
        idle.retain(SendRequest::is_ready);
        idle.pop()
    }

    /// Keeps a connection for the next request once the caller has read the whole response.
    fn release(self: &Arc<Self>, mut sender: SendRequest<B>) {
        let idle = Arc::downgrade(self);
        runtime::spawn(async move {
            if sender.ready().await.is_ok()
                && let Some(idle) = idle.upgrade()
            {
                let mut idle = idle.0.lock();
                if idle.len() < IDLE_MAX {
                    idle.push(sender);
                }
            }
        });
    }
}

/// Sends a ping, and returns the first line of the answer. It is empty if `ssh` has failed.
fn ping(ssh: &mut Child) -> Result<String> {
    let mut line = String::new();
    if let (Some(input), Some(output)) = (&mut ssh.stdin, &mut ssh.stdout) {
        // If `ssh` has already ended, its error message explains why.
        let _ = input.write_all(PING);
        BufReader::new(output).read_line(&mut line)?;
    }
    Ok(line)
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// A connection to the engine. Its process ends when this value is dropped.
struct Connection {
    input: ChildStdin,
    output: ChildStdout,
    _ssh: tokio::process::Child,
    _login: Arc<PathBuf>,
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.output).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.input).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.input).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.input).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(address: &str) -> String {
        let ssh = Remote::parse(address).unwrap().dial(&[]);
        let arguments: Vec<_> = ssh.get_args().map(|word| word.to_string_lossy()).collect();
        arguments.join(" ").replace("-T -o BatchMode=yes -o ConnectTimeout=30 ", "")
    }

    #[test]
    fn address_becomes_the_command_of_dockers_client() {
        let dial = "docker system dial-stdio";
        assert_eq!(command("ssh://remote"), format!("-- remote {dial}"));
        assert_eq!(command("ssh://me@remote:2222"), format!("-l me -p 2222 -- remote {dial}"));
        let socket = "docker --host=unix:///run/user/7/docker.sock system dial-stdio";
        assert_eq!(command("ssh://remote/run/user/7/docker.sock"), format!("-- remote {socket}"));
        assert_eq!(command("ssh://me@[fd00::1]"), format!("-l me -- fd00::1 {dial}"));
        for invalid in ["ssh://me:secret@remote", "ssh://"] {
            assert!(Remote::parse(invalid).is_err(), "{invalid}");
        }
    }
}
