//! Errors in `regions`, `dns_cache` and `links`.

/// A setting about places that cannot work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum GeographyError {
    #[error("expected at most {0} regions")]
    TooManyRegions(usize),
    #[error("a region needs an entry, such as `[dc1, dc2]`")]
    NoEntry,
    #[error("the region already has the entry `{0}`")]
    DuplicateEntry(String),
    #[error("each region needs a worker; set `workers` to at least {0}")]
    TooFewWorkers(usize),
    #[error(
        "the client `{0}` chooses its servers itself; `regions` needs `http`, `websocket`, \
         `mqtt`, `nats` or `exec`"
    )]
    Client(&'static str),
    #[error("the model `access` already asks each node; remove `regions`")]
    Access,
    #[error("the users of `regions` are outside all zones; remove `{0}`")]
    InZone(&'static str),
    #[error(
        "with `regions`, the entries say where users connect; remove `url`, or use `{{address}}` \
         as its host"
    )]
    CommonUrl,
    #[error(
        "the target's `service` or `ingress` chooses the pods of all zones; remove it, or use \
         URLs as entries"
    )]
    CommonService,
    #[error("the client `{0}` connects to nodes; use zones as entries")]
    UrlOfBroker(&'static str),
    #[error(
        "expected a URL such as `https://west.chat.example`, without a login, a query or a \
         placeholder"
    )]
    InvalidUrl,
    #[error("unknown region `{0}`; `workload.regions` has {1}")]
    UnknownRegion(String, String),
    #[error(
        "`dns_cache` needs the client `http` or `websocket` with a host name, in `url` or in \
         `regions`"
    )]
    CacheWithoutName,
    #[error("a link needs two different zones, such as `between: [dc1, dc2]`")]
    OneZone,
    #[error("{0} and {1} already have a link")]
    DuplicateLink(String, String),
    #[error("a link has at most 1s of latency; for more, inject the fault `latency`")]
    TooFar,
    #[error("group `{group}` has no node in zone `{zone}`")]
    NoMemberInZone { group: String, zone: String },
}
