//! The packets of MQTT that firedrill uses, in both versions of the protocol.

use bytes::{Bytes, BytesMut};
use rumqttc::mqttbytes::{self as old, v4};
use rumqttc::v5::mqttbytes::{self as new, v5};

use crate::client::wire::MAX_PACKET;
use crate::error::{Error, MessagingError};

/// How long a broker of version 5 keeps a session. Without this property, it would end with the connection.
const SESSION_EXPIRY_SECONDS: u32 = 24 * 3600;

/// A packet to the broker. The numbers are packet identifiers.
#[derive(Debug, Clone, Copy)]
pub(super) enum Outgoing<'a> {
    Connect { id: &'a str, is_kept: bool, keep_alive: u16, login: Option<(&'a str, &'a str)> },
    Subscribe { topic: &'a str, qos: u8 },
    Publish { topic: &'a str, qos: u8, id: u16, text: &'a str },
    Acknowledge(u16),
    Received(u16),
    Release(u16),
    Complete(u16),
    Ping,
}

/// A packet from the broker. A refusal has its reason.
#[derive(Debug)]
pub(super) enum Incoming {
    Connected { has_session: bool, refusal: Option<String> },
    Subscribed { refusal: Option<String> },
    Publish { qos: u8, id: u16, payload: Bytes },
    Acknowledged { refusal: Option<String> },
    Received { refusal: Option<String> },
    Release(u16),
    Complete,
    Pong,
    Other,
}

pub(super) fn encode(packet: Outgoing, is_version_5: bool) -> Result<BytesMut, Error> {
    let mut bytes = BytesMut::new();
    if is_version_5 {
        version_5(packet).write(&mut bytes, None).map_err(Error::external)?
    } else {
        version_3(packet).write(&mut bytes, MAX_PACKET).map_err(Error::external)?
    };
    Ok(bytes)
}

fn version_3(packet: Outgoing) -> v4::Packet {
    let level = |qos| old::qos(qos).unwrap_or(old::QoS::AtLeastOnce);
    match packet {
        Outgoing::Connect { id, is_kept, keep_alive, login } => v4::Packet::Connect(v4::Connect {
            keep_alive,
            clean_session: !is_kept,
            login: login.map(|(user, password)| v4::Login::new(user, password)),
            ..v4::Connect::new(id)
        }),
        Outgoing::Subscribe { topic, qos } => v4::Packet::Subscribe(v4::Subscribe {
            pkid: 1,
            ..v4::Subscribe::new(topic, level(qos))
        }),
        Outgoing::Publish { topic, qos, id, text } => v4::Packet::Publish(v4::Publish {
            pkid: id,
            ..v4::Publish::new(topic, level(qos), text)
        }),
        Outgoing::Acknowledge(id) => v4::Packet::PubAck(v4::PubAck::new(id)),
        Outgoing::Received(id) => v4::Packet::PubRec(v4::PubRec::new(id)),
        Outgoing::Release(id) => v4::Packet::PubRel(v4::PubRel::new(id)),
        Outgoing::Complete(id) => v4::Packet::PubComp(v4::PubComp::new(id)),
        Outgoing::Ping => v4::Packet::PingReq,
    }
}

fn version_5(packet: Outgoing) -> v5::Packet {
    let level = |qos| new::qos(qos).unwrap_or(new::QoS::AtLeastOnce);
    match packet {
        Outgoing::Connect { id, is_kept, keep_alive, login } => {
            let properties = is_kept.then(|| v5::ConnectProperties {
                session_expiry_interval: Some(SESSION_EXPIRY_SECONDS),
                ..v5::ConnectProperties::new()
            });
            let connect =
                v5::Connect { keep_alive, client_id: id.into(), clean_start: !is_kept, properties };
            let login = login.map(|(user, password)| v5::Login::new(user, password));
            v5::Packet::Connect(connect, None, login)
        }
        Outgoing::Subscribe { topic, qos } => {
            let subscribe = v5::Subscribe::new(v5::Filter::new(topic, level(qos)), None);
            v5::Packet::Subscribe(v5::Subscribe { pkid: 1, ..subscribe })
        }
        Outgoing::Publish { topic, qos, id, text } => {
            let publish = v5::Publish::new(topic, level(qos), text.to_string(), None);
            v5::Packet::Publish(v5::Publish { pkid: id, ..publish })
        }
        Outgoing::Acknowledge(id) => v5::Packet::PubAck(v5::PubAck::new(id, None)),
        Outgoing::Received(id) => v5::Packet::PubRec(v5::PubRec::new(id, None)),
        Outgoing::Release(id) => v5::Packet::PubRel(v5::PubRel::new(id, None)),
        Outgoing::Complete(id) => v5::Packet::PubComp(v5::PubComp::new(id, None)),
        Outgoing::Ping => v5::Packet::PingReq(v5::PingReq),
    }
}

/// Takes the first packet from the input. `None`: it is not complete.
pub(super) fn decode(input: &mut BytesMut, is_version_5: bool) -> Result<Option<Incoming>, Error> {
    let invalid = |detail: String| Error::UnexpectedResponse { request: "MQTT", detail };
    if is_version_5 {
        return match v5::Packet::read(input, None) {
            Ok(packet) => from_version_5(packet).map(Some),
            Err(new::Error::InsufficientBytes(_)) => Ok(None),
            Err(error) => Err(invalid(error.to_string())),
        };
    }
    match v4::Packet::read(input, MAX_PACKET) {
        Ok(packet) => Ok(Some(from_version_3(packet))),
        Err(old::Error::InsufficientBytes(_)) => Ok(None),
        Err(error) => Err(invalid(error.to_string())),
    }
}

/// The name of a reason code, unless it means success.
fn refusal(code: impl std::fmt::Debug) -> Option<String> {
    let name = format!("{code:?}");
    (!name.contains("Success") && name != "NoMatchingSubscribers").then_some(name)
}

fn from_version_3(packet: v4::Packet) -> Incoming {
    match packet {
        v4::Packet::ConnAck(v4::ConnAck { session_present, code }) => {
            Incoming::Connected { has_session: session_present, refusal: refusal(code) }
        }
        v4::Packet::SubAck(ack) => {
            Incoming::Subscribed { refusal: ack.return_codes.iter().find_map(refusal) }
        }
        v4::Packet::Publish(v4::Publish { qos, pkid, payload, .. }) => {
            Incoming::Publish { qos: qos as u8, id: pkid, payload }
        }
        v4::Packet::PubAck(_) => Incoming::Acknowledged { refusal: None },
        v4::Packet::PubRec(_) => Incoming::Received { refusal: None },
        v4::Packet::PubRel(release) => Incoming::Release(release.pkid),
        v4::Packet::PubComp(_) => Incoming::Complete,
        v4::Packet::PingResp => Incoming::Pong,
        _ => Incoming::Other,
    }
}

fn from_version_5(packet: v5::Packet) -> Result<Incoming, Error> {
    Ok(match packet {
        v5::Packet::ConnAck(v5::ConnAck { session_present, code, .. }) => {
            Incoming::Connected { has_session: session_present, refusal: refusal(code) }
        }
        v5::Packet::SubAck(ack) => {
            Incoming::Subscribed { refusal: ack.return_codes.iter().find_map(refusal) }
        }
        v5::Packet::Publish(v5::Publish { qos, pkid, payload, .. }) => {
            Incoming::Publish { qos: qos as u8, id: pkid, payload }
        }
        v5::Packet::PubAck(ack) => Incoming::Acknowledged { refusal: refusal(ack.reason) },
        v5::Packet::PubRec(ack) => Incoming::Received { refusal: refusal(ack.reason) },
        v5::Packet::PubRel(release) => Incoming::Release(release.pkid),
        v5::Packet::PubComp(_) => Incoming::Complete,
        v5::Packet::PingResp(_) => Incoming::Pong,
        v5::Packet::Disconnect(end) => {
            return Err(MessagingError::ClosedWith(format!("{:?}", end.reason_code)).into());
        }
        _ => Incoming::Other,
    })
}
