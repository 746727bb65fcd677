//! Rules for the model `messages`, its checks, and the clients of brokers.

use super::Rules;
use crate::error::{MessageError, OperationError, RuleError};
use crate::fault::{At, Place};
use crate::workload::ClientFamily;
use crate::{ClientSpec, Offline, Workload};
use firedrill_core::model::Model;
use firedrill_judge::Spec;
use firedrill_judge::delivery::Order;
use firedrill_record::history::deliveries::MAX_SUBSCRIBERS;

impl Rules<'_> {
    fn refuse_message(&mut self, place: Place, error: MessageError) {
        self.refuse(place, error.into());
    }

    pub(super) fn messages(&mut self) {
        let scenario = self.scenario;
        let workload = scenario.workload.as_ref().filter(|w| w.model == Model::Messages);
        for At { value, place } in &scenario.checks {
            let error = match (value, workload) {
                (Spec::Delivery(_) | Spec::Reconnect(_), None) => {
                    MessageError::CheckWithoutModel(value.name())
                }
                _ if value.message_limit().is_some_and(|limit| limit.0.is_zero()) => {
                    MessageError::ZeroLimit
                }
                (Spec::Delivery(check), Some(workload))
                    if check.order == Order::Total && workload.subscribers() == 1 =>
                {
                    MessageError::TotalOrderOfOne
                }
                (Spec::Delivery(check), Some(workload))
                    if check.to.is_some() && !workload.is_direct() =>
                {
                    MessageError::DevicesInRooms
                }
                (
                    spec @ Spec::Redundancy(firedrill_judge::spec::Redundancy {
                        group: None, ..
                    }),
                    Some(workload),
                ) if workload.client.is_only_for_messages() => {
                    MessageError::NoMembers { client: workload.client.name(), check: spec.name() }
                }
                _ => continue,
            };
            self.refuse_message(*place, error);
        }
        let clients = scenario.groups.values().filter_map(|group| group.client.as_ref());
        for client in clients.filter(|client| client.is_only_for_messages()) {
            self.refuse_message(client.place, MessageError::GroupClient(client.name()));
        }
        if let Some(workload) = &scenario.workload {
            self.subscribers(workload);
            if let Some(backlog) = workload.backlog
                && workload.model != Model::Queue
            {
                let error = MessageError::OtherModel { field: "backlog", model: workload.model };
                self.refuse_message(backlog.place, error);
            }
            self.broker(workload);
            self.resend(workload);
        }
    }

    fn resend(&mut self, workload: &Workload) {
        let Some(At { place, .. }) = workload.retries.filter(|retries| retries.resend) else {
            return;
        };
        if !matches!(workload.model, Model::Messages | Model::Set | Model::Log) {
            self.refuse_message(place, MessageError::ResendWithModel(workload.model));
        } else if matches!(workload.client.family(), ClientFamily::KeyValue | ClientFamily::Sql) {
            self.refuse_message(place, MessageError::ResendWithoutIds(workload.client.name()));
        }
    }

    fn subscribers(&mut self, workload: &Workload) {
        let places = [
            ("subscribers", workload.subscribers.map(|at| at.place)),
            ("reconnect", workload.reconnect.as_ref().map(|at| at.place)),
            ("offline", workload.offline.map(|at| at.place)),
            ("conversations", workload.conversations.map(|at| at.place)),
        ];
        if workload.model != Model::Messages {
            if matches!(&workload.client.value, ClientSpec::Exec(exec) if exec.users.is_some()) {
                let error = MessageError::OtherModel { field: "users", model: workload.model };
                self.refuse_message(workload.client.place, error);
            }
            for (field, place) in places.into_iter().filter_map(|(f, place)| Some((f, place?))) {
                self.refuse_message(
                    place,
                    MessageError::OtherModel { field, model: workload.model },
                );
            }
            return;
        }
        let found = u64::from(workload.keys.value) * u64::from(workload.subscribers());
        if found > u64::from(MAX_SUBSCRIBERS) {
            let error = MessageError::TooManySubscribers { found, max: MAX_SUBSCRIBERS };
            self.refuse_message(places[0].1.unwrap_or(workload.keys.place), error);
        }
        let keys = workload.keys.value;
        if let Some(users) = workload.users().filter(|users| workload.is_direct() && *users <= keys)
        {
            self.refuse_message(workload.client.place, MessageError::NoSenders { users, keys });
        }
        let declared = workload.offline.filter(|offline| offline.value != Offline::None);
        if let Some(offline) = declared
            && workload.is_direct()
            && keys == 1
        {
            self.refuse_message(offline.place, MessageError::OnlyUserOffline);
        }
        if let Some(reconnect) = workload.reconnect.as_ref().filter(|r| r.backoff > r.max_backoff())
        {
            self.refuse_message(reconnect.place, MessageError::BackoffAboveMaximum);
        }
    }

    fn broker(&mut self, workload: &Workload) {
        let keys = workload.keys.value;
        let (username, password) = match &workload.client.value {
            ClientSpec::Mqtt(mqtt) => {
                let is_invalid = |path: &&At<String>| {
                    !path.starts_with('/') || !path.chars().all(|c| c.is_ascii_graphic())
                };
                if let Some(path) = mqtt.websocket.as_ref().filter(is_invalid) {
                    self.refuse_message(path.place, MessageError::InvalidWebsocketPath);
                }
                self.channel("topic", &mqtt.topic, &['+', '#'], keys);
                (&mqtt.username, &mqtt.password)
            }
            ClientSpec::Nats(nats) => {
                self.channel("subject", &nats.subject, &['*', '>', ' '], keys);
                let existing =
                    nats.jetstream.iter().filter_map(|js| Some((js, js.stream.as_ref()?)));
                for (jetstream, stream) in existing {
                    self.name("stream", stream, &['*', '>', ' ', '.']);
                    if jetstream.replicas.is_some() || jetstream.storage.is_some() {
                        self.refuse_message(stream.place, MessageError::ExistingStream);
                    }
                }
                (&nats.username, &nats.password)
            }
            _ => return,
        };
        if let Some(password) = password
            && username.is_none()
        {
            self.refuse_message(password.place, MessageError::PasswordWithoutUser);
        }
    }

    fn name(&mut self, field: &'static str, name: &At<String>, forbidden: &[char]) {
        if name.is_empty() || name.contains(|c: char| c.is_control() || forbidden.contains(&c)) {
            self.refuse_message(name.place, MessageError::InvalidName(field));
        }
    }

    fn channel(
        &mut self,
        field: &'static str,
        pattern: &At<String>,
        forbidden: &[char],
        keys: u32,
    ) {
        self.name(field, pattern, forbidden);
        let mut names = firedrill_text::braces::names(pattern);
        if let Some(name) = names.find(|name| !["key", "run"].contains(name)) {
            let name = name.into();
            let known = vec!["key".into(), "run".into()];
            self.refuse(
                pattern.place,
                RuleError::from(OperationError::UnknownPlaceholder { name, known }),
            );
        } else if keys > 1 && !pattern.contains("{key}") {
            self.refuse_message(pattern.place, MessageError::SameChannel { field, keys });
        }
    }
}
