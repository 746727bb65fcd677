//! Requests to the API server through a long-running `kubectl proxy`. Each start of kubectl takes 0.2 s of CPU time,
//! which adds up in tests that poll.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

/// How long the API server may be unavailable or silent.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct Api {
    /// Contains the proxy's socket.
    folder: PathBuf,
    /// Removes the folder and exits when its standard input is closed.
    _proxy: Child,
}

impl Api {
    pub fn new(kubectl: &Path, kubeconfig: &Path) -> Self {
        let folder = tempfile::tempdir().unwrap().keep();
        let mut proxy = Command::new("sh");
        proxy.args([
            "-c",
            "\"$0\" proxy --unix-socket \"$1/socket\" & read -r _; kill $!; rm -r \"$1\"",
        ]);
        proxy.arg(kubectl).arg(&folder).env("KUBECONFIG", kubeconfig);
        // The proxy must not keep the test's output open, because the caller may wait for the end of the output.
        proxy.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Self { _proxy: proxy.spawn().unwrap(), folder }
    }

    /// Gets this path from the API server, such as `/api/v1/nodes`.
    pub fn get(&self, path: &str) -> Result<Value, String> {
        self.send("GET", path, &Value::Null)
    }

    /// Sends a request, and repeats it while the API server is unavailable.
    pub fn send(&self, method: &str, path: &str, content: &Value) -> Result<Value, String> {
        let started_at = Instant::now();
        loop {
            match self.request(method, path, content) {
                Ok((200..300, response_text)) => {
                    return serde_json::from_str(&response_text).map_err(|e| e.to_string());
                }
                Ok((status, response_text)) if status < 500 => {
                    return Err(format!("{method} {path}: {status} {response_text}"));
                }
                result if started_at.elapsed() > WAIT_TIMEOUT => {
                    return Err(format!("{method} {path}: {result:?}"));
                }
                // The proxy is still starting, or the API server is unavailable.
                _ => std::thread::sleep(Duration::from_millis(50)),
            }
        }
    }

    /// Creates or changes the objects of a manifest, like `kubectl apply --server-side --force-conflicts`.
    pub fn apply(&self, namespace: &str, manifest: &str) -> Result<(), String> {
        let objects: Vec<Value> =
            serde_yaml::from_multiple(manifest).map_err(|e| format!("{e}: {manifest}"))?;
        for object in objects.iter().filter(|object| !object.is_null()) {
            let path = format!("{}?fieldManager=tests&force=true", path_of(namespace, object));
            self.send("PATCH", &path, object)?;
        }
        Ok(())
    }

    /// Returns the status and the body.
    fn request(&self, method: &str, path: &str, content: &Value) -> std::io::Result<(u16, String)> {
        let mut stream = UnixStream::connect(self.folder.join("socket"))?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        let (kind, body) = match (method, content) {
            (_, Value::Null) => ("application/json", String::new()),
            ("PATCH", _) => ("application/apply-patch+yaml", content.to_string()),
            _ => ("application/json", content.to_string()),
        };
        // With HTTP 1.0, the response ends with the connection.
        write!(
            stream,
            "{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )?;
        let mut response_text = String::new();
        stream.read_to_string(&mut response_text)?;
        let (head, body) =
            response_text.split_once("\r\n\r\n").ok_or(std::io::ErrorKind::UnexpectedEof)?;
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        Ok((status.ok_or(std::io::ErrorKind::InvalidData)?, body.to_string()))
    }
}

/// The API path of an object in a manifest.
fn path_of(namespace: &str, object: &Value) -> String {
    let [version, kind, name] =
        ["/apiVersion", "/kind", "/metadata/name"].map(|item| text_at(object, item));
    let group = if version.contains('/') { "apis" } else { "api" };
    let kinds = match kind.to_lowercase() {
        kind if kind.ends_with('y') => format!("{}ies", kind.trim_end_matches('y')),
        kind => format!("{kind}s"),
    };
    let namespace = object["metadata"]["namespace"].as_str().unwrap_or(namespace);
    if kind.starts_with("Cluster") || kind == "Namespace" {
        format!("/{group}/{version}/{kinds}/{name}")
    } else {
        format!("/{group}/{version}/namespaces/{namespace}/{kinds}/{name}")
    }
}

/// The API path of objects. `resource` starts with the plural of their kind, as in `pods/etcd-1` or
/// `pods?labelSelector=app=etcd`.
pub fn path(namespace: Option<&str>, resource: &str) -> String {
    let group = match resource.split(['/', '?']).next().unwrap() {
        "deployments" | "statefulsets" | "daemonsets" => "apis/apps/v1",
        "jobs" => "apis/batch/v1",
        "endpointslices" => "apis/discovery.k8s.io/v1",
        "poddisruptionbudgets" => "apis/policy/v1",
        "clusterroles" | "clusterrolebindings" => "apis/rbac.authorization.k8s.io/v1",
        _ => "api/v1",
    };
    match namespace {
        Some(namespace) => format!("/{group}/namespaces/{namespace}/{resource}"),
        None => format!("/{group}/{resource}"),
    }
}

/// The value at a JSON Pointer (RFC 6901) as text. Empty if there is none.
pub fn text_at(object: &Value, pointer: &str) -> String {
    match object.pointer(pointer) {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    }
}
