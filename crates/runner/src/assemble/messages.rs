//! Converts the parts of a scenario that belong to the model `messages`.

use std::time::Duration;

use crate::drill::subscribers::Messaging;
use firedrill_judge::Spec;
use firedrill_judge::delivery::{DeliveryCheck, DeliveryGuarantee};
use firedrill_scenario::{self as scenario, Scenario};
use firedrill_workload::client::{Recipients, Users};
use firedrill_workload::{Model, messages};

/// How long subscribers that have all their messages still listen, if duplicates are allowed.
const LATE_COPIES: Duration = Duration::from_secs(1);

/// The options of the subscribers. `None`: the model has none.
pub(super) fn options(scenario: &Scenario, seed: u64) -> Option<Messaging> {
    let workload = scenario.workload.as_ref().filter(|w| w.model == Model::Messages)?;
    let reconnect = workload.reconnect.as_deref().cloned().unwrap_or_default();
    let longest = |select: fn(&Spec) -> bool| -> Option<Duration> {
        let checks = scenario.checks.iter().filter(|check| select(check));
        checks.filter_map(|check| Some(check.message_limit()?.0)).max()
    };
    let within = longest(|check| matches!(check, Spec::Delivery(_)));
    let subscribers = messages::Options {
        keys: workload.keys.value,
        each: workload.subscribers(),
        backoff: reconnect.backoff.0,
        max_backoff: reconnect.max_backoff().0,
        jitter: reconnect.jitter,
        timeout: reconnect.timeout.0,
        heartbeat: reconnect.heartbeat.0,
        seed,
        offline: offline(workload),
        is_direct: workload.is_direct(),
    };
    let within = within.unwrap_or(DeliveryCheck::default().within.0);
    let deliveries = scenario.all_checks().filter_map(|check| match check {
        Spec::Delivery(check) => Some(check.clone()),
        _ => None,
    });
    let mut checks: Vec<DeliveryCheck> = deliveries.collect();
    let extension = longest(|_| true).max(checks.iter().map(|check| check.within.0).max());
    // Brokers redeliver late. Without a check of delivery, nothing tells whether messages are missing.
    let allows_copies = !checks.is_empty()
        && checks.iter().all(|check| check.guarantee == DeliveryGuarantee::AtLeastOnce);
    checks.retain(|check| check.guarantee != DeliveryGuarantee::AtMostOnce);
    let is_direct = matches!(workload.client.value, scenario::ClientSpec::Exec(_))
        || workload.http().is_some_and(|client| client.node_access().is_none());
    Some(Messaging {
        drain_min: if allows_copies { within.min(LATE_COPIES) } else { within },
        within,
        // An explicit `duration` is not extended.
        extension: if scenario.duration.is_none() { extension } else { None },
        checks,
        is_proxied: !scenario.target.abilities().has_containers && !is_direct,
        subscribers,
    })
}

/// The users of the client, if it logs in as several.
pub(super) fn users(workload: &scenario::Workload) -> Option<Users> {
    let recipients = Recipients { count: workload.keys.value, devices: workload.subscribers() };
    Some(Users { count: workload.users()?, recipients: workload.is_direct().then_some(recipients) })
}

/// How long before a fault subscribers go offline: long enough for this many messages to their channel, within limits.
const LEAD_MESSAGES: f64 = 3.0;
const LEAD_SECONDS: (f64, f64) = (1.0, 30.0);

fn offline(workload: &scenario::Workload) -> messages::Offline {
    let declared = match workload.offline.as_deref() {
        Some(scenario::Offline::Some(users)) => Some(users),
        _ => None,
    };
    let lead = LEAD_MESSAGES * f64::from(workload.keys.value) / workload.rate.peak();
    messages::Offline {
        each: workload.offline_subscribers(),
        users: workload.offline_users(),
        lead: Duration::from_secs_f64(lead.clamp(LEAD_SECONDS.0, LEAD_SECONDS.1)),
        length: declared.and_then(|users| Some(users.length?.0)),
        is_declared: declared.is_some(),
    }
}

#[cfg(feature = "mqtt")]
pub(super) fn mqtt(client: scenario::MqttClient) -> firedrill_workload::client::mqtt::Options {
    firedrill_workload::client::mqtt::Options {
        is_version_5: client.version == "5",
        qos: client.qos as u8,
        topic: client.topic.value,
        keeps_session: client.persistent,
        announces_gaps: client.gap.is_some(),
        websocket: client.websocket.map(|path| path.value),
        login: client.username.map(|user| (user, client.password.map(|password| password.value))),
        tls: client.tls.map(super::tls_config),
    }
}

#[cfg(feature = "nats")]
pub(super) fn nats(
    client: scenario::NatsClient,
    resends: bool,
) -> firedrill_workload::client::nats::Options {
    use firedrill_workload::client::nats::{JetStream, Login, Options};
    let [password, token, credentials] =
        [client.password, client.token, client.credentials].map(|secret| Some(secret?.value));
    Options {
        subject: client.subject.value,
        sends_ids: resends,
        jetstream: client.jetstream.map(|at| at.value).map(|jetstream| JetStream {
            stream: jetstream.stream.map(|name| name.value),
            replicas: jetstream.replicas,
            is_in_memory: jetstream.storage == Some(scenario::Storage::Memory),
            ack_wait: jetstream.durable.map(|durable| durable.ack_wait.0),
        }),
        login: Login { username: client.username, password, token, credentials },
        tls: client.tls.map(super::tls_config),
    }
}
