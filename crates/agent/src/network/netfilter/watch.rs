//! Rules that count outgoing packets without affecting them.

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Version};
use crate::network::protocol::Watched;

/// The comment of a counting rule, before the index of its counter.
pub(super) const COMMENT_PREFIX: &str = "firedrill watch ";
const CHAIN: &str = "watching";

/// Replaces the rules. Returns the number of counters.
pub(super) fn write(batch: &mut Batch, watched: &[Watched]) -> usize {
    let table = Table::Internet;
    batch.empty_chain(table, CHAIN, Some(Hook::Output));
    let mut counters = 0;
    let mut next_comment = || {
        counters += 1;
        format!("{COMMENT_PREFIX}{}", counters - 1)
    };
    for (index, watched) in watched.iter().enumerate() {
        // Most packets go to other addresses, and skip the rules of the ports.
        let chain = format!("{CHAIN} {index}");
        batch.empty_chain(table, &chain, None);
        match watched {
            Watched::Ports { addresses, ports } => {
                for (transport, port) in ports {
                    batch.rule(table, &chain, &next_comment(), |e| {
                        e.port(*transport, End::Destination, *port);
                        e.count();
                    });
                }
                for address in addresses {
                    batch.rule(table, CHAIN, "", |e| {
                        e.address(End::Destination, address.to_canonical(), false);
                        e.jump(&chain);
                    });
                }
            }
            Watched::Multicast => {
                let comment = next_comment();
                for version in [Version::V4, Version::V6] {
                    batch.rule(table, CHAIN, &comment, |e| {
                        e.multicast(version);
                        e.count();
                    });
                }
            }
        }
    }
    counters
}
