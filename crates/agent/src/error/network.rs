//! Errors inside the network agent. The runner receives their messages.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use domain::base::name::FromStrError;

use super::AgentError;
use firedrill_text::quantity::Span;

/// Why an order to the network agent failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NetworkError {
    #[error("{0}")]
    NoPacketFilter(Arc<AgentError>),
    #[error("this agent only sends probes")]
    ProbesOnly,
    #[error(
        "`dns` needs rules that rewrite packets, which this kernel refuses in a user namespace; \
         use an engine that runs as root without `userns-remap`, or pods without `hostUsers: false`"
    )]
    NoRewriting,
    #[error("`reset` and `reject` need the kernel's option NFT_REJECT_INET; use another host")]
    NoRejecting,
    #[error("`loss` needs the kernel's option NFT_NUMGEN; use another host")]
    NoRandom,
    #[error("the kernel rejected the change: {0}")]
    ChangeRejected(io::Error),
    #[error("cannot reset open connections: {0}")]
    ResetConnections(io::Error),
    #[error("cannot redirect connections, which needs `nft_redir` in the kernel: {0}")]
    Intercept(io::Error),
    #[error(
        "another proxy in its network redirects these connections, as the sidecar of a mesh does; \
         use the fault injection of the mesh, or exclude the port from it"
    )]
    RedirectedByMesh,
    #[error("cannot list the connections: {0}")]
    ListConnections(io::Error),
    #[error("cannot list the network interfaces: {0}")]
    ListInterfaces(io::Error),
    #[error("cannot apply the faults to a changed network interface: {0}")]
    Reapply(io::Error),
    #[error("cannot read the packet filter's rules: {0}")]
    ReadRules(io::Error),
    #[error("cannot count packets: {0}")]
    CountPackets(io::Error),
    #[error("incoming traffic supports only a bandwidth limit")]
    IncomingOnlyLimited,
    /// Contains the reason from the agent's hello.
    #[error("traffic shaping is not available: {0}")]
    NoShaping(String),
    #[error("traffic shaping is not available: {0}")]
    Netem(NetemError),
    #[error("{0} is in two shaped links")]
    ShapedTwice(IpAddr),
    #[error("cannot resolve `{host}`: {cause}")]
    ResolveHost { host: String, cause: io::Error },
    #[error("`{host}` has no address")]
    NoAddress { host: String },
    #[error(transparent)]
    Dns(#[from] DnsError),
}

/// Why the agent cannot replace or query the node's resolvers.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DnsError {
    #[error("{path}: {cause}")]
    ReadConfig { path: &'static str, cause: io::Error },
    #[error(
        "{path}: `nameserver {address}`: the agent can replace only resolvers with an address \
         without a zone"
    )]
    UnsupportedResolver { path: &'static str, address: String },
    #[error("invalid name `{name}`: {cause}")]
    InvalidName { name: String, cause: FromStrError },
    #[error("cannot take the place of resolver {resolver}: {cause}")]
    StartProxy { resolver: IpAddr, cause: io::Error },
    #[error("cannot take the place of any resolver: {resolver}: {cause}")]
    NoProxy { resolver: IpAddr, cause: io::Error },
    #[error("the kernel rejected the redirection of DNS queries: {0}")]
    RedirectRejected(io::Error),
}

/// Why the kernel's netem cannot shape traffic.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NetemError {
    #[error("this kernel does not have {module}")]
    MissingModule { module: &'static str },
    #[error("{module}: {cause}")]
    Module { module: &'static str, cause: io::Error },
    #[error("{0}")]
    FindDevice(io::Error),
    #[error("cannot remove a device: {0}")]
    RemoveDevice(io::Error),
    #[error("the kernel's netem supports a `jitter` of at most {max}, found {found}")]
    JitterTooHigh { max: Span, found: Span },
}
