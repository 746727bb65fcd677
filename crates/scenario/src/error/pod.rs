//! Violations of the rules of the Kubernetes target.

/// A violated rule. A field's name is `service` or `ingress`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum PodError {
    #[error("clients use `service` or `ingress`, not both")]
    ServiceAndIngress,
    #[error("`{field}`: expected NAME or NAME:PORT, found `{text}`")]
    InvalidEntryPoint { field: &'static str, text: String },
    #[error("`{0}` is not the name of a namespace")]
    InvalidNamespace(String),
    #[error("only the target `kubernetes` can find a leader by its `{0}`")]
    LeaderWithoutCluster(&'static str),
    #[error("`label`: expected a label selector, such as role=primary, found `{0}`")]
    InvalidLeaderLabel(String),
    #[error("`lease`: expected NAME or NAMESPACE/NAME, found `{0}`")]
    InvalidLease(String),
    #[error("`{0}` would have no effect, because the client has a `url` with a host")]
    EntryPointWithUrl(&'static str),
    #[error("only the client `http` can use `{0}`")]
    EntryPointWithoutHttp(&'static str),
    #[error(
        "`{fault}` changes one controller, but its nodes have several: {}",
        controllers.join(", ")
    )]
    SeveralControllers { fault: &'static str, controllers: Vec<String> },
    #[error(
        "`{fault}` changes a controller, but group `{group}` has pods that it selects without one"
    )]
    NoController { fault: &'static str, group: String },
}

impl PodError {
    /// How to fix the error.
    pub fn help(&self) -> Option<String> {
        Some(match self {
            Self::ServiceAndIngress
            | Self::InvalidNamespace(_)
            | Self::InvalidLeaderLabel(_)
            | Self::InvalidLease(_) => return None,
            Self::InvalidEntryPoint { .. } => "for another namespace, write NAMESPACE/NAME".into(),
            Self::LeaderWithoutCluster(_) => "use `http` or `command`, or a `client`".into(),
            Self::EntryPointWithUrl(field) => format!("remove `{field}` or `url`"),
            Self::EntryPointWithoutHttp(_) => {
                "select the pods that clients use as a group, and give only that group the port: \
                 `ports: {client: {GROUP: 5432}}`"
                    .into()
            }
            Self::SeveralControllers { .. } | Self::NoController { .. } => {
                "set `group` to a group that is one `deployment`, `statefulset` or `daemonset`"
                    .into()
            }
        })
    }
}
