//! The errors of the `redis` client.

use super::{Error, list_or_none};
use firedrill_record::inventory::NodeId;

/// An error that only the `redis` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RedisClientError {
    #[error(
        "node {node} has no endpoint `client` or `sentinel` (it has: {})",
        list_or_none(.endpoints)
    )]
    MissingEndpoint { node: NodeId, endpoints: Vec<String> },
    #[error("no node has an endpoint `client`")]
    NoServers,
    #[error("`sentinel` has a login, but no node has an endpoint `sentinel`")]
    UnusedSentinelLogin,
    #[error("no endpoint")]
    NoEndpoint,
    #[error("no answer")]
    NoResponse,
    #[error("login refused: {message}; check {options}")]
    LoginRefused { message: String, options: &'static str },
    #[error("{0}; the client needs INFO and the commands of its model")]
    PermissionDenied(String),
    #[error("{0}; in a cluster, the client needs CLUSTER, READONLY and ASKING")]
    ClusterPermissionDenied(String),
    #[error("an answer to ROLE or INFO that names no role")]
    NoRole,
    #[error("{node} did not answer PING or ROLE: {error}")]
    RoleUnavailable { node: NodeId, error: Box<Error> },
    #[error(
        "{} are separate primaries. If they belong to one database, repair its split brain first. \
         Otherwise give the port `client` only to the servers of one database: \
         `ports: {{client: {{NODE: 6379}}}}`, or give each database its own group",
        .0.join(" and ")
    )]
    SeparatePrimaries(Vec<String>),
    #[error("{0} has no address for clients")]
    NoClientAddress(NodeId),
    #[error(
        "the announced primary {0} is neither an address nor a published port of a node, so \
         firedrill sends nothing to it; announce a node's name or address, or add that server to \
         the target"
    )]
    PrimaryIsNoNode(String),
    #[error("its server is not a node")]
    ServerIsNoNode,
    #[error("found no primary in time")]
    SearchTimeout,
    #[error("no server is a primary; the last error: {0}")]
    NoPrimary(Box<Error>),
    /// The last error of a search without servers.
    #[error("none")]
    NoAttempt,
    #[error("{node} has the role {role}")]
    NotPrimary { node: NodeId, role: String },

    #[error("no Sentinel")]
    NoSentinels,
    #[error("no Sentinel answered")]
    SentinelTimeout,
    #[error("no Sentinel names a primary; the last error: {0}")]
    NoPrimaryFromSentinels(Box<Error>),
    #[error("Sentinel names it as the primary, but its role is {role}")]
    SentinelIsOutdated { role: String },
    #[error(
        "Sentinel does not monitor `{0}`: set `client: {{redis: {{master: NAME}}}}` to a name that \
         it monitors"
    )]
    NotMonitored(String),
    #[error("there is no single reachable primary")]
    NoSinglePrimary,

    #[error("no node serves {0} slots of the cluster")]
    UnservedSlots(usize),
    #[error("no node serves the key")]
    UnservedKey,
    #[error("it did not report its role in the cluster")]
    NoClusterRole,
    #[error("most members of the cluster consider it failed")]
    ConsideredFailed,
    #[error("it serves no slots and has no primary")]
    NoSlotsOrPrimary,
    #[error("its primary does not answer")]
    UnknownPrimary,
    #[error("its primary {0} does not answer")]
    UnreachablePrimary(NodeId),
    #[error("its primary {0} serves no slots")]
    PrimaryWithoutSlots(NodeId),

    #[error("not a value that firedrill wrote: {0}")]
    InvalidValue(String),
    #[error("not a value that firedrill wrote: `{0}`")]
    InvalidMessage(String),
    #[error("the length 0 of a log that has grown")]
    EmptyLogAfterAppend,
}
