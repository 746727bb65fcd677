//! Looks up a name the way any process of the node does: with the node's resolv.conf, and without the agent's packet
//! mark.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use domain::base::iana::{Rcode, Rtype};
use domain::base::{Message, Name};
use domain::rdata::{A, Aaaa};
use futures::{SinkExt, StreamExt, future};
use tokio::net::TcpStream;
use tokio::time::{Instant as Deadline, timeout_at};
use tokio_util::bytes::Bytes;

use super::query::{PROBE_ID, build_query};
use super::resolv_conf::ResolvConf;
use super::udp::receive_answer;
use super::{PORT, faulted_queries, tcp, upstream};
use crate::error::DnsError;
use crate::network::protocol::{Done, LookUp};

/// Delay before the query is sent again, in case a datagram was lost.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the result of a lookup. A name that ends with a dot is fully qualified; other names are also looked up in
/// the search domains.
pub(in crate::network) async fn look_up(name: &str, wait: Duration) -> Result<Done, DnsError> {
    let started_at = Instant::now();
    let deadline = Deadline::now() + wait;
    let conf = ResolvConf::read()?;
    let mut outcome = LookUp::Silent;
    let mut is_faulted = false;
    for candidate in conf.candidates(name) {
        let full_name: Name<Vec<u8>> =
            candidate.parse().map_err(|cause| DnsError::InvalidName { name: candidate, cause })?;
        let faulted = || faulted_queries::count(&full_name.to_string());
        let before = faulted();
        outcome = query_resolvers(&full_name, &conf.nameservers, deadline).await;
        is_faulted |= faulted() > before;
        let try_next = match &outcome {
            LookUp::Found(addresses) => addresses.is_empty(),
            LookUp::Refused(code) => *code == Rcode::NXDOMAIN.to_int(),
            LookUp::Silent | LookUp::Unreachable(_) => false,
        };
        if !try_next {
            break;
        }
    }
    let took = u64::try_from(started_at.elapsed().as_nanos()).unwrap_or(u64::MAX);
    Ok(Done::LookedUp { how: outcome, took, is_faulted })
}

/// Queries the resolvers in order until one gives a definitive answer. Each resolver gets an equal share of the
/// remaining time.
async fn query_resolvers(name: &Name<Vec<u8>>, resolvers: &[IpAddr], deadline: Deadline) -> LookUp {
    let mut outcome = LookUp::Silent;
    for (index, resolver) in resolvers.iter().enumerate() {
        let left = deadline.saturating_duration_since(Deadline::now());
        let share = left / u32::try_from(resolvers.len() - index).unwrap_or(u32::MAX);
        let deadline = Deadline::now() + share;
        let at = SocketAddr::new(*resolver, PORT);
        let (v4, v6) = future::join(
            query_resolver(name, Rtype::A, at, deadline),
            query_resolver(name, Rtype::AAAA, at, deadline),
        )
        .await;
        outcome = combine(v4, v6);
        match &outcome {
            LookUp::Found(_) => break,
            LookUp::Refused(code) if *code != Rcode::SERVFAIL.to_int() => break,
            _ => {}
        }
    }
    outcome
}

/// Combines the A and AAAA results: all addresses found, or the more specific of two failures.
fn combine(v4: LookUp, v6: LookUp) -> LookUp {
    match (v4, v6) {
        (LookUp::Found(a), LookUp::Found(b)) => LookUp::Found(a.into_iter().chain(b).collect()),
        (found @ LookUp::Found(_), other) | (other, found @ LookUp::Found(_)) => match &found {
            LookUp::Found(addresses) if addresses.is_empty() => other,
            _ => found,
        },
        (refused @ LookUp::Refused(_), _) | (_, refused @ LookUp::Refused(_)) => refused,
        (LookUp::Silent, other) => other,
        (unreachable, _) => unreachable,
    }
}

async fn query_resolver(
    name: &Name<Vec<u8>>,
    kind: Rtype,
    resolver: SocketAddr,
    deadline: Deadline,
) -> LookUp {
    match timeout_at(deadline, exchange(name, kind, resolver)).await {
        Ok(Ok(answer)) => parse_answer(&answer).unwrap_or(LookUp::Refused(Rcode::FORMERR.to_int())),
        Ok(Err(cause)) => LookUp::Unreachable(format!("{resolver}: {cause}")),
        Err(_) => LookUp::Silent,
    }
}

/// Returns the answer to one query, over UDP, or over TCP if the UDP answer was truncated.
async fn exchange(
    name: &Name<Vec<u8>>,
    kind: Rtype,
    resolver: SocketAddr,
) -> io::Result<Message<Vec<u8>>> {
    let invalid = || io::Error::from(io::ErrorKind::InvalidData);
    let query = build_query(PROBE_ID, name, kind).ok_or_else(invalid)?;
    let socket = upstream::plain_datagrams(resolver)?;
    let answer = loop {
        socket.send(&query).await?;
        if let Ok(answer) =
            timeout_at(Deadline::now() + RESEND_INTERVAL, receive_answer(&query, &socket)).await
        {
            break answer?;
        }
    };
    let answer = Message::from_octets(answer).map_err(|_| invalid())?;
    if !answer.header().tc() {
        return Ok(answer);
    }
    let mut stream = tcp::messages(TcpStream::connect(resolver).await?);
    stream.send(Bytes::from(query)).await?;
    let answer = stream.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
    Message::from_octets(answer.to_vec()).map_err(|_| invalid())
}

/// Parses an answer; `None` if it is malformed.
fn parse_answer(answer: &Message<Vec<u8>>) -> Option<LookUp> {
    if !answer.no_error() {
        return Some(LookUp::Refused(answer.header().rcode().to_int()));
    }
    let mut found = BTreeSet::<IpAddr>::new();
    for record in answer.answer().ok()?.limit_to_in::<A>() {
        found.insert(record.ok()?.data().addr().into());
    }
    for record in answer.answer().ok()?.limit_to_in::<Aaaa>() {
        found.insert(record.ok()?.data().addr().into());
    }
    Some(LookUp::Found(found))
}
