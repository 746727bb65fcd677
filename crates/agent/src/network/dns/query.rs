//! Decides by the queried name how to handle a message to a resolver, and builds the agent's answers.
//!
//! Invariant: any input has a result. Messages that are not a standard query are forwarded to the resolver.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use domain::base::iana::{Opcode, Rcode, Rtype};
use domain::base::message_builder::{AnswerBuilder, MessageBuilder, PushError};
use domain::base::{Message, Name, Question, Serial, ToName, Ttl};
use domain::rdata::{A, Aaaa, Soa};

use firedrill_core::condition::{Dns, Resolution};

/// TTL of a forged address: it must expire soon after the heal.
const FORGED_TTL: Ttl = Ttl::from_secs(1);
/// How long a resolver may cache that a name does not exist. That is the time of CoreDNS in Kubernetes.
const NOT_FOUND_TTL: Ttl = Ttl::from_secs(30);
/// Largest UDP payload that avoids fragmentation on common networks, as recommended by DNS flag day 2020.
const UDP_PAYLOAD_SIZE: u16 = 1232;
/// The ID of the queries with which the agent proves a fault. Each has a socket of its own.
pub(super) const PROBE_ID: u16 = 0x6664;

static FAILED_QUERIES: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    /// Forward the message unchanged.
    Forward,
    /// Never answer it.
    Silence,
    /// Send this answer on behalf of the resolver.
    Answer(Vec<u8>),
}

/// Returns how to handle a message to a resolver.
pub(super) fn decide(message: &[u8], dns: &Dns) -> Action {
    let action = faulty_action(message, dns);
    let is_counted = action.is_some() && !message.starts_with(&PROBE_ID.to_be_bytes());
    FAILED_QUERIES.fetch_add(is_counted.into(), Ordering::Relaxed);
    action.unwrap_or(Action::Forward)
}

/// Returns how many queries of the node's processes a fault has affected since the previous call.
pub(in crate::network) fn take_failed_queries() -> u64 {
    FAILED_QUERIES.swap(0, Ordering::Relaxed)
}

fn faulty_action(bytes: &[u8], dns: &Dns) -> Option<Action> {
    if dns.is_healthy() {
        return None;
    }
    let message = Message::from_slice(bytes).ok()?;
    let header = message.header();
    if header.qr() || header.opcode() != Opcode::QUERY {
        return None;
    }
    let question = message.sole_question().ok()?;
    let name = question.qname().to_string();
    let resolution = dns.resolution(name.trim_end_matches('.'))?;
    super::faulted_queries::record(&name);
    let answered = match resolution {
        Resolution::Silence => return Some(Action::Silence),
        Resolution::Error => answer(message, Rcode::SERVFAIL, |_| Ok(())),
        Resolution::NotFound => answer(message, Rcode::NXDOMAIN, |_| Ok(())),
        Resolution::Wrong(address) => answer(message, Rcode::NOERROR, |m| match address {
            IpAddr::V4(v4) if question.qtype() == Rtype::A => {
                m.push((question.qname(), question.qclass(), FORGED_TTL, A::new(v4)))
            }
            IpAddr::V6(v6) if question.qtype() == Rtype::AAAA => {
                m.push((question.qname(), question.qclass(), FORGED_TTL, Aaaa::new(v6)))
            }
            IpAddr::V4(_) | IpAddr::V6(_) => Ok(()),
        }),
    };
    answered.ok().map(Action::Answer)
}

/// Builds an answer, with an OPT record if the query has one (RFC 6891, section 6.1.1).
fn answer(
    to: &Message<[u8]>,
    code: Rcode,
    fill: impl FnOnce(&mut AnswerBuilder<Vec<u8>>) -> Result<(), PushError>,
) -> Result<Vec<u8>, PushError> {
    let mut answer = MessageBuilder::new_vec().start_answer(to, code)?;
    answer.header_mut().set_ra(true);
    fill(&mut answer)?;
    let mut authority = answer.authority();
    if code == Rcode::NXDOMAIN {
        // Resolvers cache only a negative answer that has this record (RFC 2308, section 5).
        let root = Name::root_ref;
        let ttl = NOT_FOUND_TTL;
        authority.push((root(), ttl, Soa::new(root(), root(), Serial(1), ttl, ttl, ttl, ttl)))?;
    }
    let mut rest = authority.additional();
    if to.opt().is_some() {
        rest.opt(|opt| {
            opt.set_udp_payload_size(UDP_PAYLOAD_SIZE);
            Ok(())
        })?;
    }
    Ok(rest.finish())
}

/// Builds a query for the addresses of one family.
pub(super) fn build_query(id: u16, name: &impl ToName, kind: Rtype) -> Option<Vec<u8>> {
    let mut message = MessageBuilder::new_vec();
    message.header_mut().set_id(id);
    message.header_mut().set_rd(true);
    let mut question = message.question();
    question.push(Question::new_in(name, kind)).ok()?;
    Some(question.finish())
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use domain::rdata::AllRecordData;
    use proptest::prelude::*;

    use super::*;

    fn dns(resolution: Resolution) -> Dns {
        Dns { names: [("*.example.com".parse().unwrap(), resolution)].into() }
    }

    fn query_for(name: &str, kind: Rtype) -> Vec<u8> {
        build_query(7, &Name::vec_from_str(name).unwrap(), kind).unwrap()
    }

    fn answered(question: &[u8], resolution: Resolution) -> Message<Vec<u8>> {
        match decide(question, &dns(resolution)) {
            Action::Answer(bytes) => Message::from_octets(bytes).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn addresses(message: &Message<Vec<u8>>) -> Vec<String> {
        let records = message.answer().unwrap().limit_to::<AllRecordData<_, _>>();
        records.map(|record| record.unwrap().data().to_string()).collect()
    }

    #[test]
    fn missing_name_can_be_cached() {
        let answer = answered(&query_for("db.example.com", Rtype::A), Resolution::NotFound);
        assert_eq!(answer.header().rcode(), Rcode::NXDOMAIN);
        let record = answer.authority().unwrap().next().unwrap().unwrap();
        assert_eq!((record.rtype(), record.ttl()), (Rtype::SOA, NOT_FOUND_TTL));
    }

    #[test]
    fn error_answer_repeats_the_question() {
        let question = query_for("Db.EXAMPLE.com", Rtype::A);
        let answer = answered(&question, Resolution::Error);
        let header = answer.header();
        assert!(header.qr() && header.rd() && header.ra() && !header.tc());
        assert_eq!((header.id(), header.rcode()), (7, Rcode::SERVFAIL));
        // Everything after the header: the name with its case, type and class.
        assert_eq!(answer.as_slice()[12..], question[12..]);
        assert!(answer.is_answer(&Message::from_octets(question).unwrap()));
    }

    #[test]
    fn forged_address_is_the_only_record() {
        let v4 = Resolution::Wrong(Ipv4Addr::new(10, 6, 6, 6).into());
        let v6 = Resolution::Wrong(Ipv6Addr::LOCALHOST.into());
        for (resolution, kind, expected) in [
            (v4, Rtype::A, vec!["10.6.6.6"]),
            (v4, Rtype::AAAA, vec![]),
            (v4, Rtype::HTTPS, vec![]),
            (v6, Rtype::A, vec![]),
            (v6, Rtype::AAAA, vec!["::1"]),
            (v6, Rtype::from_int(65_000), vec![]),
        ] {
            let answer = answered(&query_for("db.example.com", kind), resolution);
            assert_eq!(answer.header().rcode(), Rcode::NOERROR);
            assert_eq!(addresses(&answer), expected, "{resolution:?} {kind}");
        }
    }

    #[test]
    fn edns_query_gets_edns_answer() {
        let mut with = MessageBuilder::new_vec().question();
        let name = Name::vec_from_str("db.example.com").unwrap();
        with.push(Question::new_in(name, Rtype::A)).unwrap();
        let mut with = with.additional();
        with.opt(|opt| {
            opt.set_udp_payload_size(4096);
            Ok(())
        })
        .unwrap();
        let with = with.finish();
        assert!(answered(&with, Resolution::Error).opt().is_some());
        let without = query_for("db.example.com", Rtype::A);
        assert!(answered(&without, Resolution::Error).opt().is_none());
    }

    #[test]
    fn silence_sends_no_answer() {
        let question = query_for("a.b.example.com", Rtype::A);
        assert_eq!(decide(&question, &dns(Resolution::Silence)), Action::Silence);
    }

    #[test]
    fn unaffected_names_are_forwarded() {
        let fault = dns(Resolution::Silence);
        assert_eq!(decide(&query_for("example.com", Rtype::A), &fault), Action::Forward);
        assert_eq!(
            decide(&query_for("db.example.com", Rtype::A), &Dns::default()),
            Action::Forward
        );
        let mut answer = query_for("db.example.com", Rtype::A);
        answer[2] |= 0x80;
        assert_eq!(decide(&answer, &fault), Action::Forward);
        let mut notify = query_for("db.example.com", Rtype::A);
        notify[2] |= 4 << 3;
        assert_eq!(decide(&notify, &fault), Action::Forward);
        let mut two = query_for("db.example.com", Rtype::A);
        two[5] = 2;
        assert_eq!(decide(&two, &fault), Action::Forward);
    }

    #[test]
    fn question_counts_despite_missing_records() {
        let mut question = query_for("db.example.com", Rtype::A);
        question[11] = 1; // announces an additional record that is missing
        assert_eq!(decide(&question, &dns(Resolution::Silence)), Action::Silence);
        assert!(matches!(decide(&question, &dns(Resolution::Error)), Action::Answer(_)));
    }

    proptest! {
        #[test]
        fn any_packet_has_an_action(
            mut bytes in prop::collection::vec(any::<u8>(), 0..80), plain: bool,
        ) {
            // Random headers are rarely those of a query.
            if let (true, Some(header)) = (plain, bytes.get_mut(2..12)) {
                header.copy_from_slice(&[1, 0, 0, 1, 0, 0, 0, 0, 0, 1]);
            }
            let all = Dns { names: [("*".parse().unwrap(), Resolution::Error)].into() };
            let action = decide(&bytes, &all);
            prop_assert!(action != Action::Silence);
            if let Action::Answer(answer) = action {
                prop_assert_eq!(&answer[..2], &bytes[..2]);
                prop_assert!(answer.len() <= bytes.len() + 256 + 11);
            }
        }
    }
}
