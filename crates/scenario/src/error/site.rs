//! Errors in the targets `external` and `sites`.

/// A setting of a site or of an external system that cannot work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum SiteError {
    #[error(
        "expected a host, an address or a range, with or without a port, such as \
         `db.example:5432` or `10.1.0.0/16`; found `{0}`"
    )]
    InvalidAddress(String),
    #[error("expected one host with its port, such as `db.example:5432`")]
    NodeAddress,
    #[error("unknown node `{0}`; `nodes` has {1}")]
    UnknownNode(String, String),
    #[error("expected 1 to {0} sites")]
    Count(usize),
    #[error("the nodes of site `{0}` could have the same names as those of `{1}`; rename one")]
    SimilarNames(String, String),
    #[error(
        "the drill's own copy of a Compose project has private networks and ports, which other \
         sites cannot reach; start it with `docker compose --project-name NAME up`, and set \
         `project`"
    )]
    Compose,
    #[error("all nodes of a site are in its zone; remove `{0}`, or set `zone` of the site")]
    OwnZones(&'static str),
    #[error(
        "`{0}` leads only to this site; put its URL into the client's `url`, or into `regions`"
    )]
    EntryPoint(&'static str),
    #[error("external nodes are reached at their own addresses; remove `gateways`")]
    ExternalGateways,
    #[error(
        "site `{0}` has this address too, so a cut could not tell them apart; name an address or \
         a port that leads only to one site"
    )]
    SharedGateway(String),
    #[error("the client `{0}` needs a server; add `nodes: {{NAME: \"HOST:PORT\"}}` to the target")]
    NoServer(&'static str),
    #[error(
        "the check `{0}` needs access to the nodes here, and firedrill has none to external ones"
    )]
    CheckNeedsAccess(&'static str),
    #[error(
        "firedrill has no access to the external node {0}; use a command on this machine, such as \
         `run: [ssh, HOST, COMMAND]`"
    )]
    NoAccess(String),
    #[error("this fault needs a controller, and no site on Kubernetes has its group")]
    NoCluster,
}
