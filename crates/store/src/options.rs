//! The command-line options of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use super::{Bug, OptionsError};

/// The options of a node.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Set the name of this node, which must be one of the members.
    #[arg(long)]
    pub name: String,
    /// Listen for clients on this address.
    #[arg(long, value_name = "HOST:PORT")]
    pub listen_client: String,
    /// Listen for other nodes on this address.
    #[arg(long, value_name = "HOST:PORT")]
    pub listen_peer: String,
    /// Add a member with the address for its peers. List all members, including this node, and use the same list on
    /// every node. Repeat the option or separate members with commas.
    #[arg(long = "member", value_name = "NAME=HOST:PORT", required = true, value_delimiter = ',')]
    pub members: Vec<Address>,
    /// Set the address at which clients reach a member, to redirect them to the leader. Repeat the option for each
    /// member.
    #[arg(long = "client-member", value_name = "NAME=HOST:PORT")]
    pub client_members: Vec<Address>,
    /// Store the log and the vote in this folder, which is created if necessary.
    #[arg(long, value_name = "FOLDER")]
    pub data: PathBuf,
    /// Switch on a bug. Can be repeated.
    #[arg(long = "bug", value_enum, value_name = "NAME")]
    pub bugs: Vec<Bug>,
    /// Set how long a follower waits for its leader before it starts an election. The actual time is random, between
    /// one and two times this value. The minimum is 50 ms; the default is 300 ms, or 20 ms per member in clusters of
    /// more than 15.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub election_timeout: Option<Duration>,
    /// Delay each operation by this time, one after another, to give the node a known capacity for overload tests.
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = duration, hide = true)]
    pub delay: Duration,
}

fn duration(text: &str) -> Result<Duration, humantime::DurationError> {
    humantime::parse_duration(text)
}

/// A member with its address, written as `NAME=HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The name of the member.
    pub name: String,
    /// The address.
    pub address: String,
}

impl FromStr for Address {
    type Err = OptionsError;

    fn from_str(text: &str) -> Result<Address, OptionsError> {
        let parts = text.split_once('=').filter(|(name, address)| {
            let port = address.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
            !name.is_empty() && matches!(port, Some(Ok(_)))
        });
        match parts {
            Some((name, address)) => Ok(Address { name: name.into(), address: address.into() }),
            None => Err(OptionsError::InvalidAddress(text.into())),
        }
    }
}

/// The validated members of the cluster.
#[derive(Debug, Clone)]
pub(super) struct Cluster {
    /// The ID of this node: its index in `members`.
    pub(super) me: u64,
    /// The name and peer address of each member, sorted by name. The index is the member's ID.
    pub(super) members: Vec<(String, String)>,
    /// The addresses for clients, by name of the member.
    pub(super) clients: BTreeMap<String, String>,
}

impl Options {
    pub(super) fn cluster(&self) -> Result<Cluster, OptionsError> {
        let named: BTreeMap<_, _> =
            self.members.iter().map(|m| (m.name.clone(), m.address.clone())).collect();
        let names = || named.keys().cloned().collect();
        if named.len() != self.members.len() {
            return Err(OptionsError::DuplicateName { members: names() });
        }
        let addresses: BTreeSet<_> = named.values().collect();
        if addresses.len() != named.len() {
            return Err(OptionsError::DuplicateAddress { members: names() });
        }
        for other in &self.client_members {
            if !named.contains_key(&other.name) {
                let name = other.name.clone();
                let members = names();
                return Err(OptionsError::UnknownClientMember { name, members });
            }
        }
        if self.election() < Duration::from_millis(50) {
            return Err(OptionsError::ElectionTimeoutTooShort(self.election()));
        }
        let Some(me) = named.keys().position(|name| *name == self.name) else {
            return Err(OptionsError::NotAMember { name: self.name.clone(), members: names() });
        };
        Ok(Cluster {
            me: me as u64,
            members: named.into_iter().collect(),
            clients: self
                .client_members
                .iter()
                .map(|m| (m.name.clone(), m.address.clone()))
                .collect(),
        })
    }

    /// Returns the election timeout. The default grows with the cluster, because heartbeats to each member take CPU
    /// time.
    pub(super) fn election(&self) -> Duration {
        let each = Duration::from_millis(20).saturating_mul(self.members.len() as u32);
        self.election_timeout.unwrap_or(each.max(Duration::from_millis(300)))
    }

    pub(super) fn has(&self, bug: Bug) -> bool {
        self.bugs.contains(&bug)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, clap::Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }

    fn cluster(more: &[&str]) -> Result<Cluster, String> {
        let line = ["store", "--listen-client", "a:1", "--listen-peer", "b:2", "--data", "d"];
        let parsed = Line::try_parse_from(line.iter().chain(more)).map_err(|e| e.to_string())?;
        parsed.options.cluster().map_err(|e| e.to_string())
    }

    #[test]
    fn node_id_is_the_index_in_the_sorted_members() {
        let members = ["--name", "n2", "--member", "n3=h:3", "--member", "n2=h:2"];
        let cluster = cluster(&members).unwrap();
        assert_eq!(cluster.me, 0);
        assert_eq!(cluster.members[1], ("n3".into(), "h:3".into()));
    }

    #[test]
    fn inconsistent_options_are_rejected() {
        let one = ["--name", "n1", "--member", "n1=h:1"];
        let with = |more: &[&str]| cluster(&[&one, more].concat()).unwrap_err();
        assert!(
            cluster(&["--name", "n9", "--member", "n1=h:1"]).unwrap_err().contains("they are n1")
        );
        assert!(with(&["--member", "n1=h:2"]).contains("named twice"));
        assert!(with(&["--member", "n2=h:1"]).contains("share an address"));
        assert!(with(&["--client-member", "n7=h:1"]).contains("`n7`"));
        assert!(with(&["--election-timeout", "10ms"]).contains("10ms"));
        assert!(with(&["--member", "n2"]).contains("`n2` is not NAME=HOST:PORT"));
        assert!(with(&["--member", "n2=h:http"]).contains("not NAME=HOST:PORT"));
    }
}
