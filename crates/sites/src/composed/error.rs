//! Why a fault cannot be applied between sites.

use firedrill_record::inventory::NodeId;

/// A fault that the sites cannot have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unsupported {
    #[error(
        "the nodes of site {site} share its gateways, so {node} cannot treat them differently; \
         select whole sites, as with `zone:{zone}`, or two sides within one site"
    )]
    PartOfSite { node: NodeId, site: String, zone: String },
    #[error(
        "a fault with `ports` cannot act between sites; remove `ports`, or select the links of one \
         site"
    )]
    Ports,
    #[error(
        "neither site {0} nor site {1} has `gateways`; add the addresses at which they reach each \
         other"
    )]
    NoGateways(String, String),
    #[error(
        "dependency `{0}` has no node in the site of {1}; set its `host` to the gateway, or limit \
         the callers with `from`"
    )]
    DependencyElsewhere(String, NodeId),
    #[error(
        "the workload connects to the external node {0}, and firedrill cannot cut its own clients \
         off from it; use `command` or `switchover`"
    )]
    ClientsOfExternal(NodeId),
    #[error(
        "the clients reach site {0} through its API server, so they can only be cut off from all \
         its nodes at once; limit the fault to other nodes with `between`, or set `clients: \
         direct` if its pods' addresses answer here"
    )]
    ForwardedClients(String),
    #[error(
        "no node of site {0} or site {1} gets an answer from a gateway of the other, so a fault \
         between them cannot be proven; correct `gateways`, which has {2}"
    )]
    NoPath(String, String, String),
    #[error(
        "the gateway {0} includes the address of {1}, which is in another site; name the address \
         at which other sites reach that site, in front of its NAT"
    )]
    OwnAddress(String, NodeId),
}
