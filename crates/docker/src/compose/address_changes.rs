//! The ports and addresses of a Compose file that lead elsewhere than to the drill's copy of the project, and the
//! addresses of a scenario that name them.
//!
//! Invariant: a port that the scenario names is pinned. The copy publishes the pinned port, or does not start.
//!
//! If such a port has to move, firedrill chooses the new one while planning, because ports that the engine chooses
//! change at each restart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, TcpListener};
use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};

use crate::api::host::{self, Host};
use crate::api::mentions::{keyed_ports, mentions, tokens};
use crate::api::subnet::contains;
use crate::error::{AddressError, Conflict, ServiceConflict};

/// The ports to choose from: below those that the kernel and Kubernetes assign.
const SPARE_PORTS: Range<u16> = 10_000..30_000;

/// The port of the host that the drill's copy publishes in place of a port of the Compose file.
pub type PinnedPorts = BTreeMap<u16, u16>;

/// Ports of the host that a service publishes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Published {
    pub service: String,
    pub ports: RangeInclusive<u16>,
    /// The container that uses one of them, so that the copy gets another port.
    pub taken_by: Option<String>,
}

/// The differences between the addresses of a Compose file and those of the drill's copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressChanges {
    pub(crate) host: Host,
    pub(crate) published: Vec<Published>,
    /// The ports that containers of the engine use.
    pub(crate) used: BTreeSet<u16>,
    /// Subnets and single addresses that the copy does not get, each with the name of its network.
    pub(crate) subnets: Vec<(String, String)>,
    /// The names that the file gives to containers. Those of the copy have others.
    pub(crate) container_names: Vec<String>,
    /// A moved port that a service announces to its clients at the loopback address.
    pub announced: Option<ServiceConflict>,
    /// The ports that the scenario names.
    pub pinned: PinnedPorts,
}

impl AddressChanges {
    /// Replaces the moved ports in the addresses of a text. Fails if an address cannot follow.
    pub fn follow(&mut self, text: &str) -> Result<String, AddressError> {
        let mut rewritten = text.to_string();
        for mention in mentions(text).into_iter().rev() {
            let (Some(suffix), Some(published)) = (mention.suffix, self.find(mention.port)) else {
                continue;
            };
            let is_moved = published.taken_by.is_some() && published.ports.len() == 1;
            if is_moved && self.host.matches_name(mention.host, true) {
                rewritten.replace_range(suffix, &format!(":{}", self.replacement(mention.port)?));
            }
        }
        self.check(&rewritten)?;
        Ok(rewritten)
    }

    /// Fails if a text names a moved port or address.
    pub fn check(&mut self, text: &str) -> Result<(), AddressError> {
        let mentions = mentions(text);
        let published = mentions.iter().filter(|mention| self.find(mention.port).is_some());
        let named = published
            .filter(|mention| self.host.matches_mention(mention, true))
            .map(|mention| mention.port);
        // Without a host, a program connects to the loopback address.
        let keyed = keyed_ports(text).into_iter().map(|(_, port)| port);
        let has_host = |port: &u16| {
            let mut mentions = mentions.iter().filter(|mention| mention.port == *port);
            mentions.any(|m| !m.host.starts_with('-') && !m.host.to_lowercase().ends_with("port"))
        };
        let ports: Vec<u16> = named.chain(keyed.filter(|port| !has_host(port))).collect();
        for port in ports {
            if let Some(conflict) = self.conflict(port) {
                return Err(conflict.into());
            }
            if self.find(port).is_some() {
                self.pinned.insert(port, port);
            }
        }
        self.lost_address(text).map_or(Ok(()), |conflict| Err(conflict.into()))
    }

    /// Fails if a Prometheus server outside the copy would watch a running container in its place.
    pub fn check_monitoring(&self, url: &str) -> Result<(), AddressError> {
        let mentions = mentions(url);
        let mut local =
            mentions.iter().filter(|mention| self.host.matches_name(mention.host, true));
        let is_in_copy = local.any(|mention| self.find(mention.port).is_some());
        match self.first_conflict() {
            Some(conflict) if !is_in_copy => Err(AddressError::ExternalPrometheus(conflict)),
            _ => Ok(()),
        }
    }

    /// Fails if a command line of Docker addresses the user's own project.
    pub fn check_docker_command(&self, line: &str) -> Result<(), AddressError> {
        let tokens: Vec<&str> =
            line.split(|c: char| c.is_whitespace() || "'\";".contains(c)).collect();
        let is_program = |token: &str, name| token.rsplit('/').next() == Some(name);
        let Some(first) =
            tokens.iter().position(|w| is_program(w, "docker") || is_program(w, "docker-compose"))
        else {
            return Ok(());
        };

        let is_compose = is_program(tokens[first], "docker-compose")
            || tokens.get(first + 1) == Some(&"compose");
        let names_project = |token: &&str| {
            *token == "-p" || token.to_lowercase().replace('_', "-").contains("project-name")
        };
        if is_compose && !tokens.iter().any(names_project) {
            return Err(AddressError::ComposeWithoutProject);
        }
        let running = self.published.iter().filter_map(|published| published.taken_by.as_ref());
        let mut names = self.container_names.iter().chain(running);
        match names.find(|name| !is_compose && tokens[first..].contains(&name.as_str())) {
            Some(name) => Err(AddressError::ExternalContainer { name: name.clone() }),
            None => Ok(()),
        }
    }

    /// Returns the first port that was moved.
    pub fn first_conflict(&self) -> Option<Conflict> {
        self.published.iter().find_map(|published| self.conflict(*published.ports.start()))
    }

    /// Returns the conflict at a port of the host, if it was moved.
    pub(crate) fn conflict(&self, port: u16) -> Option<Conflict> {
        let Published { service, taken_by, .. } = self.find(port)?;
        let container = taken_by.as_ref()?;
        Some(Conflict::MovedPort { port, container: container.clone(), service: service.clone() })
    }

    /// Returns the first address in a text that the copy does not get.
    pub(crate) fn lost_address(&self, text: &str) -> Option<Conflict> {
        let addresses = tokens(text).into_iter().filter_map(|(_, token)| host::address(token));
        addresses.filter(|address| !self.host.addresses.contains(address)).find_map(|address| {
            let (_, network) = self.subnets.iter().find(|(subnet, _)| contains(subnet, address))?;
            Some(Conflict::LostAddress { address, network: network.clone() })
        })
    }

    /// Finds the entry of a port. A moved one has priority.
    fn find(&self, port: u16) -> Option<&Published> {
        let all = self.published.iter().filter(|published| published.ports.contains(&port));
        all.max_by_key(|published| published.taken_by.is_some())
    }

    /// Chooses the port that replaces a moved one. The engine cannot choose it: clients and probes need it before the
    /// project starts, and it must survive a restart of the container.
    fn replacement(&mut self, port: u16) -> Result<u16, AddressError> {
        let is_free = |spare: &u16| {
            !self.used.contains(spare)
                && self.find(*spare).is_none()
                && !self.pinned.values().any(|pinned| pinned == spare)
                && TcpListener::bind((Ipv4Addr::UNSPECIFIED, *spare)).is_ok()
        };
        let mut spare = SPARE_PORTS.map(|_| rand::random_range(SPARE_PORTS));
        let chosen = self.pinned.get(&port).copied().or_else(|| spare.find(is_free));
        let chosen = chosen.ok_or(AddressError::NoFreePort { range: SPARE_PORTS })?;
        self.pinned.insert(port, chosen);
        Ok(chosen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes() -> AddressChanges {
        let published = |ports, is_taken: bool| {
            let taken_by = is_taken.then(|| "im-web-1".to_string());
            Published { service: "web".into(), ports, taken_by }
        };
        let ports = [(80..=80, true), (81..=81, false), (90..=91, true)];
        AddressChanges {
            host: Host { addresses: [[10, 9, 0, 1].into()].into(), ..Host::default() },
            published: ports.map(|(ports, is_taken)| published(ports, is_taken)).into(),
            subnets: vec![("10.9.0.0/24".into(), "back".into())],
            ..AddressChanges::default()
        }
    }

    #[test]
    fn addresses_of_the_host_follow_a_moved_port() {
        let mut changes = changes();
        let text = "http://localhost/a 10.9.0.1:80 [::1]:80 192.0.2.7:80 127.0.0.1:81 127.0.0.1:82";
        let rewritten = changes.follow(text).unwrap();
        let new = changes.pinned[&80];
        let expected = format!(
            "http://localhost:{new}/a 10.9.0.1:{new} [::1]:{new} 192.0.2.7:80 127.0.0.1:81 127.0.0.1:82"
        );
        assert_eq!((rewritten, SPARE_PORTS.contains(&new)), (expected, true));
        assert_eq!(changes.pinned, [(80, new), (81, 81)].into());
    }

    #[test]
    fn monitoring_and_commands_of_the_running_project_are_refused() {
        let changes = AddressChanges { container_names: vec!["im-db".into()], ..changes() };
        assert!(
            changes
                .check_monitoring("http://localhost:9090")
                .unwrap_err()
                .to_string()
                .contains("im-web-1")
        );
        assert_eq!(changes.check_monitoring("http://localhost:81"), Ok(()));
        assert_eq!(AddressChanges::default().check_monitoring("http://localhost:9090"), Ok(()));
        for line in [
            "docker exec im-db redis-cli ping",
            "sh -c 'docker pause im-web-1'",
            "docker compose exec db true",
            "docker-compose kill db",
        ] {
            assert!(changes.check_docker_command(line).is_err(), "{line}");
        }
        for line in
            ["ping im-db", "docker exec other true", "docker compose -p other exec im-db true"]
        {
            assert_eq!(changes.check_docker_command(line), Ok(()), "{line}");
        }
    }

    #[test]
    fn address_that_cannot_follow_is_refused() {
        for text in ["redis-cli -p 80", "nc 127.0.0.1 80", "localhost:91", "PORT=80"] {
            let message = changes().follow(text).unwrap_err().to_string();
            assert!(message.contains("im-web-1"), "{text}: {message}");
        }
        assert!(
            changes()
                .follow("http://10.9.0.100:8000/")
                .unwrap_err()
                .to_string()
                .contains("network back")
        );
        for text in ["sleep 80", "redis-cli -h 192.0.2.7 -p 80"] {
            assert_eq!(changes().follow(text).as_deref(), Ok(text));
        }
    }
}
