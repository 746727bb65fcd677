//! The target `external`, for a system that firedrill does not run, and the target `sites`, which is composed of other
//! targets.
//!
//! Invariant: the target of a site sees only its own nodes, by their own names, and a scenario of its own.
//!
//! Each module uses only those in later rows.
//!
//! | module | content |
//! |---|---|
//! | `composed::planning` | inspects all sites, and gives each its share of the plan |
//! | `composed::target`, `abilities` | pass each call to the site of its node |
//! | `composed::between` | the faults and the traffic between the sites of a running drill |
//! | `composed::leaks` | finds out where traffic goes that passes a fault |
//! | `composed::traffic` | joins the traffic of the sites |
//! | `composed::paths` | resolves the gateways, and proves the faults between sites |
//! | `composed::site` | one running site, which may stop answering |
//! | `composed::layout` | splits a condition into its part in the node's site, and that between sites |
//! | `external` | nodes that have only an address |

#[cfg(feature = "agents")]
mod composed;
mod external;

#[cfg(feature = "agents")]
pub use composed::SitesProvider;
pub use external::ExternalProvider;
