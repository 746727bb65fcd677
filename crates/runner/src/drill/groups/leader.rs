//! Finds the leader of a group without a client: by a command, by an HTTP request to each member, or by what the
//! platform knows.
//!
//! Invariant: an ambiguous answer names no leader, because a fault would then hit a node that may not lead.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use super::Group;
use super::placeholders::Placeholders;
use crate::drill::context::Context;
use crate::error::GroupError;
use firedrill_core::address_book::AddressBook;
use firedrill_host::command::{self, CommandEnv};
use firedrill_http::tls::Tls;
use firedrill_http::{DirectClient, root_cause};
use firedrill_platform::{Orchestrator, Target};
use firedrill_record::inventory::NodeId;
use firedrill_text::shorten;
use firedrill_workload::client::answer_times::{ANSWER_LIMIT, AnswerTimes};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// How to find a leader.
#[derive(Debug, Clone)]
pub enum LeaderQuery {
    /// This command prints its name or its address.
    Command(Vec<String>),
    /// It is the only member that answers a GET request with status 200.
    Http {
        /// The path of the request.
        path: String,
        /// The name of the members' port.
        port: String,
        /// `None`: the request uses no TLS.
        tls: Option<Tls>,
    },
    /// It is the only member whose pod matches this label selector.
    Label(String),
    /// Its pod holds the Lease with this name.
    Lease(String),
}

/// A [`LeaderQuery`] for running nodes.
pub(super) enum Finder {
    Command {
        argv: Vec<String>,
        env: Box<CommandEnv>,
        placeholders: Placeholders,
        book: AddressBook,
    },
    Http {
        client: DirectClient,
        path: String,
        book: AddressBook,
        times: AnswerTimes,
    },
    Label {
        target: Arc<dyn Target>,
        selector: String,
        nodes: Vec<NodeId>,
    },
    Lease {
        target: Arc<dyn Target>,
        name: String,
        book: AddressBook,
    },
}

impl Finder {
    pub fn new(
        context: &Context,
        query: &LeaderQuery,
        group: &Group,
        placeholders: &Placeholders,
    ) -> Result<Finder, GroupError> {
        let book = &placeholders.book;
        let target = placeholders.target.clone();
        Ok(match query.clone() {
            LeaderQuery::Command(argv) => Finder::Command {
                argv,
                env: context.command_env(&context.run).into(),
                placeholders: placeholders.clone(),
                book: book.view(Some(&group.nodes), &group.port),
            },
            LeaderQuery::Http { path, port, tls } => {
                let client = DirectClient::new(tls.as_ref(), 2 * ANSWER_LIMIT)?;
                Finder::Http {
                    client,
                    path,
                    book: book.view(Some(&group.nodes), &port),
                    times: AnswerTimes::default(),
                }
            }
            LeaderQuery::Label(selector) => {
                Finder::Label { target, selector, nodes: group.nodes.clone() }
            }
            LeaderQuery::Lease(name) => {
                Finder::Lease { target, name, book: book.view(Some(&group.nodes), &group.port) }
            }
        })
    }

    /// The pause between two queries. Starting a program costs more than a request.
    pub fn period(&self) -> Duration {
        match self {
            Finder::Command { .. } => Duration::from_secs(2),
            Finder::Http { .. } | Finder::Label { .. } | Finder::Lease { .. } => {
                super::LEADER_PERIOD
            }
        }
    }

    /// All members that claim to lead. `None`: this query names only one.
    pub async fn primaries(&self) -> Option<Vec<NodeId>> {
        match self {
            Finder::Label { target, selector, nodes } => {
                target.orchestrator()?.labelled(nodes, selector).ok()
            }
            Finder::Http { .. } => match self.find().await {
                Err(GroupError::Answers { answers, .. }) => Some(
                    answers
                        .into_iter()
                        .filter(|(_, status)| *status == Ok(200))
                        .map(|(node, _)| node)
                        .collect(),
                ),
                found => Some(vec![found.ok()?]),
            },
            Finder::Command { .. } | Finder::Lease { .. } => None,
        }
    }

    /// The members whose latest request has timed out.
    pub fn silent_nodes(&self) -> BTreeSet<NodeId> {
        match self {
            Finder::Http { times, .. } => times.silent_nodes(),
            _ => BTreeSet::new(),
        }
    }

    pub async fn find(&self) -> Result<NodeId, GroupError> {
        match self {
            Finder::Command { argv, env, placeholders, book } => {
                let argv = placeholders.fill(argv, &Default::default())?;
                let output = command::output(argv, COMMAND_TIMEOUT, CommandEnv::clone(env)).await?;
                let pods = placeholders.target.orchestrator().map(Orchestrator::pod_names);
                named_node(output.trim(), book, &pods.unwrap_or_default())
            }
            Finder::Label { target, selector, nodes } => {
                let platform = target.orchestrator().ok_or(GroupError::NoLeader)?;
                match &platform.labelled(nodes, selector)?[..] {
                    [leader] => Ok(leader.clone()),
                    all => {
                        Err(GroupError::Labelled { selector: selector.clone(), count: all.len() })
                    }
                }
            }
            Finder::Lease { target, name, book } => {
                let platform = target.orchestrator();
                let nodes = book.nodes();
                let (platform, first) = platform.zip(nodes.first()).ok_or(GroupError::NoLeader)?;
                let holder = platform.lease_holder(first, name).await?;
                named_node(&holder, book, &platform.pod_names()).map_err(|_| GroupError::Holder {
                    lease: name.clone(),
                    holder: shorten::text(&holder, 100),
                })
            }
            Finder::Http { client, path, book, times } => {
                let requests = book.nodes().into_iter().map(|node| async {
                    let status = match book.endpoint(&node, "client") {
                        Some(address) => {
                            match times
                                .ask(&node, REQUEST_TIMEOUT, client.status(&address, path))
                                .await
                            {
                                Ok(status) => status.map_err(|error| root_cause(&error)),
                                Err(timeout) => Err(timeout.to_string()),
                            }
                        }
                        None => Err("no address".into()),
                    };
                    (node, status)
                });
                let answers = join_all(requests).await;
                let mut leaders = answers.iter().filter(|(_, status)| *status == Ok(200));
                match (leaders.next(), leaders.next()) {
                    (Some((leader, _)), None) => Ok(leader.clone()),
                    _ => Err(GroupError::Answers { path: path.clone(), answers }),
                }
            }
        }
    }
}

/// The member that a text names: by its name or that of its pod, as `NAME:PORT`, by a DNS name that starts with such a
/// name, or by an address. The holder of a Lease may be `NAME_ID`. `pods` has the name of each node's pod.
fn named_node(
    output: &str,
    book: &AddressBook,
    pods: &BTreeMap<NodeId, String>,
) -> Result<NodeId, GroupError> {
    if output.is_empty() {
        return Err(GroupError::NoLeader);
    }
    let nodes = book.nodes();
    let text = output.trim_matches('"');
    let found = if text.contains(char::is_whitespace) {
        None
    } else {
        node_by_name(text, &nodes, pods).or_else(|| node_by_address(text, book))
    };
    found.ok_or_else(|| GroupError::Printed { output: shorten::text(output, 100), nodes })
}

/// The node whose pod a text names, or else the node that it names itself.
fn node_by_name(text: &str, nodes: &[NodeId], pods: &BTreeMap<NodeId, String>) -> Option<NodeId> {
    let host = without_port(text);
    let first_label = host.split('.').next().unwrap_or(host);
    let lease_holder = text.split('_').next().unwrap_or(text);
    for name in [text, host, first_label, lease_holder] {
        let has_pod = |node: &&NodeId| pods.get(*node).is_some_and(|pod| pod == name);
        if let Some(node) = nodes.iter().find(has_pod) {
            return Some(node.clone());
        }
    }
    [text, host, first_label]
        .into_iter()
        .find_map(|name| nodes.iter().find(|node| node.as_str() == name))
        .cloned()
}

/// The node that serves clients at this address, or else the first node with its IP address.
fn node_by_address(text: &str, book: &AddressBook) -> Option<NodeId> {
    if let Some(node) = book.owner("client", text) {
        return Some(node);
    }
    let address: IpAddr = without_port(text).parse().ok()?;
    let (node, _) = book.locations().into_iter().find(|(_, at)| at.hosts.contains(&address))?;
    Some(node)
}

fn without_port(text: &str) -> &str {
    text.rsplit_once(':').map_or(text, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_names_one_member() {
        let nodes = [("pg-0", "10.0.0.1:5432"), ("pg-1", "10.0.0.2:5432")];
        let book: AddressBook = nodes.map(|(n, a)| (n.into(), a.to_string())).into_iter().collect();
        let pods = [("pg-1".into(), "db-x7".into()), ("other".into(), "db-z9".into())].into();
        for output in [
            "db-x7",
            "db-x7_4f1c-77",
            "db-x7.db.data",
            "pg-1",
            "\"pg-1\"",
            "pg-1:27017",
            "pg-1.pg.chat.svc:5432",
            "10.0.0.2:5432",
        ] {
            assert_eq!(named_node(output, &book, &pods).unwrap().as_str(), "pg-1", "{output}");
        }
        for output in
            ["", "db-z9", "pg-2", "pg-0\npg-1", "pg-0:1\npg-1:1", "pg-0.a\npg-1.a", "null"]
        {
            assert!(named_node(output, &book, &pods).is_err(), "{output}");
        }
    }
}
