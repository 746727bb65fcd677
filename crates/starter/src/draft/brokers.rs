//! Recognizes the brokers for which firedrill has a client, and writes their workload.

use super::evidence::{has_word, words};
use super::login::Password;
use super::recognize::DraftGroup;
use super::{Component, Draft, Layout, doubts, program};
use crate::quote;

/// The protocol of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Broker {
    Mqtt,
    Nats,
    JetStream,
}

impl Component {
    /// Its protocol, if it is such a broker.
    pub(super) fn broker(&self) -> Option<Broker> {
        if self.product().is_some() || self.is_for_operators() {
            return None;
        }
        // Tools such as `nats-box` run another program.
        let program = self.program().unwrap_or(self.image_name());
        let is = |names, broker: Broker| {
            self.ports.contains(&broker.port()) || self.ports.is_empty() && names
        };
        if is(has_word(program, "mosquitto"), Broker::Mqtt) {
            return Some(Broker::Mqtt);
        }
        if !is(["nats", "nats-server"].contains(&program), Broker::Nats) {
            return None;
        }
        let has_option = words(&self.command).any(|word| has_word(word, "js jetstream"));
        let has_setting = self.configuration.iter().any(|text| text.contains("jetstream"));
        Some(if has_option || has_setting { Broker::JetStream } else { Broker::Nats })
    }
}

impl Broker {
    pub fn port(self) -> u16 {
        if self == Broker::Mqtt { 1883 } else { 4222 }
    }
}

impl Draft {
    pub(super) fn broker_port(&mut self, group: &DraftGroup, broker: Broker) {
        let ports = program::ports(group, |_| Some(broker.port()));
        self.text += &format!("    ports: {{client: {{{ports}}}}}\n");
    }

    pub(super) fn broker_workload(&mut self, layout: &Layout, broker: Broker) {
        let (client, first_field, advice) = match broker {
            Broker::Mqtt => ("mqtt", Some("qos: 0"), "use `qos: 1`"),
            Broker::Nats => ("nats", None, "add `jetstream: {}`"),
            Broker::JetStream => ("nats", Some("jetstream: {}"), ""),
        };
        let mut fields: Vec<String> = first_field.into_iter().map(String::from).collect();
        fields.extend(self.broker_login(layout.entry));
        self.text += &doubts::of_group(layout.entry, layout.groups);
        self.text += "  model: messages\n";
        if !advice.is_empty() {
            self.text += &format!(
                "  # If the broker must keep messages, {advice}. `check_data` follows that.\n"
            );
        }
        self.text += &format!("  client: {{{client}: {{{}}}}}\n", fields.join(", "));
    }

    /// The client's fields for the login in the command of a NATS server.
    fn broker_login(&mut self, group: &DraftGroup) -> Vec<String> {
        let mut fields = vec![];
        let Some(server) = group.components.first() else { return fields };
        if let Some(user) = server.option("--user") {
            fields.push(format!("username: {}", quote(user)));
        }
        let secrets = [("password", "--pass"), ("token", "--auth")];
        if let Some((field, setting)) =
            secrets.into_iter().find(|(_, it)| server.option(it).is_some())
        {
            let reference =
                self.reference(Password::Setting { component: server.name.clone(), setting });
            fields.push(format!("{field}: {reference}"));
        }
        fields
    }
}
