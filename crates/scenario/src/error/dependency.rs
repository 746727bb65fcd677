//! Errors in `dependencies`, in the fault `dependency`, and in the check `calls`.

/// A dependency, or a use of one, that cannot work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum DependencyError {
    #[error("expected either `host` or `group`")]
    HostOrGroup,
    #[error("expected a host name or an address, without a scheme or a port, found `{0}`")]
    InvalidHost(String),
    #[error("a `host` needs the number of its port, such as `port: 443`")]
    HostWithoutPort,
    #[error("unknown dependency `{0}`; list it in `dependencies`")]
    Unknown(String),
    #[error("dependency `{0}` is a group; pass its addresses with `{{peers.GROUP}}`")]
    GroupInPlaceholder(String),
    #[error("expected `latency`, `hang`, `reset`, `lose`, `status` or `grpc_status`")]
    NoAction,
    #[error("`{0}` and `{1}` exclude each other; use two faults")]
    TwoActions(&'static str, &'static str),
    #[error("`{0}` needs `{1}`")]
    Needs(&'static str, &'static str),
    #[error("expected a `latency` above 0s, and a `share` above 0%")]
    NoEffect,
    #[error("expected a `status` from 200 to 599, found {0}")]
    InvalidStatus(u16),
    #[error("expected a `grpc_status` from 1 to 16, or a name such as UNAVAILABLE, found `{0}`")]
    InvalidGrpcStatus(String),
    #[error("expected a `path` that begins with `/` and has no query, found `{0}`")]
    InvalidPath(String),
    #[error("expected one `method`, such as POST, found `{0}`")]
    InvalidMethod(String),
    #[error("an answer cannot have the header `{0}` with this value")]
    InvalidHeader(String),
    #[error(
        "the calls to `{name}` are encrypted, so {what} cannot work; give the dependency \
         `decrypt`, or if it has no TLS, `tls: false`"
    )]
    Encrypted { name: String, what: &'static str },
    #[error("a certificate needs a name, so `decrypt` needs `host` in place of `group`")]
    DecryptedGroup,
    #[error("`decrypt` does not go with `tls: false`; remove one of them")]
    DecryptedWithoutTls,
    #[error(
        "nodes that the drill does not start cannot get its authority; use a test authority that \
         they already trust: `decrypt: {{cert: FILE, key: FILE}}`"
    )]
    DecryptedWhileRunning,
    #[error("no node is left to call `{0}`: its own nodes are never affected")]
    NoCaller(String),
    #[error("expected `at_most`, `retry_after` or `guarantee`")]
    NothingToCheck,
    #[error("`calls` compares calls with the operations of clients, so it needs a `workload`")]
    NoWorkload,
    #[error("`guarantee` needs unique values: use the model set, queue, log or messages, not {0}")]
    NoUniqueValues(&'static str),
    #[error("the checks of dependency `{0}` must have the same `idempotency_key`")]
    SeveralKeys(String),
}

impl DependencyError {
    /// The error of a `path` that selects calls.
    pub(crate) fn of_path(path: Option<&String>) -> Option<Self> {
        path.filter(|path| !path.starts_with('/') || path.contains(['?', ' ']))
            .cloned()
            .map(Self::InvalidPath)
    }
}
