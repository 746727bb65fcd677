//! Writes a scenario whose client is a program: that of a [`Product`], or a skeleton.

use std::path::Path;

use super::products::Product;
use super::recognize::DraftGroup;
use super::{Component, Draft, Form, Layout, Origin, doubts, first_drill, stem_of};
use crate::{quote, shipped};

const PACKAGE: &[(&str, &str)] = &[
    shipped!("firedrill_exec/__init__.py"),
    shipped!("firedrill_exec/cluster.py"),
    shipped!("firedrill_exec/installed.py"),
    ("firedrill_exec/py.typed", ""),
];

/// The path of a file next to the scenario, as a command needs it.
fn beside(scenario: &Path, name: &str) -> String {
    quote(&scenario.with_file_name(name).to_string_lossy())
}

/// Formats `SERVICE: PORT` for the members that have such a port. They may differ.
pub(super) fn ports(group: &DraftGroup, port: impl Fn(&Component) -> Option<u16>) -> String {
    let mut entries = vec![];
    for member in &group.components {
        entries.extend(port(member).map(|port| format!("{}: {port}", quote(&member.name))));
    }
    entries.join(", ")
}

/// A group's client as a comment, because it needs a library.
pub(super) fn group_comment(group: &DraftGroup) -> Option<String> {
    let product = group.product()?.profile().name;
    let name = quote(&group.name);
    let port = group.components.first()?.program_port()?;
    Some(format!(
        "  # `firedrill new {product}.yaml --client {product}` writes this one. See \
         docs/kafka-mongodb-rabbitmq.md.\n  \
         # {name}: {{port: {port}, client: {{exec: {{command: \
         [python3, {product}-client.py]}}}}}}\n"
    ))
}

impl Draft {
    /// A scenario for one server of a product, with its Compose file and its client.
    pub fn of_product(file: &Path, product: Product) -> Result<Draft, super::NoEntryPoint> {
        let profile = product.profile();
        let name = profile.name;
        let image = profile.image;
        let mut server =
            Component { name: name.into(), image: image.into(), ..Component::default() };
        server.replicas = 1;
        server.accepts_agent = true;
        let ports = [profile.port].into_iter().chain(server.management_port());
        let ports =
            ports.map(|port| format!("\"127.0.0.1::{port}\"")).collect::<Vec<_>>().join(", ");
        let compose = format!("{}-compose.yaml", stem_of(file));
        let mut draft = Draft::new(
            file,
            Form::Drill,
            &Origin::Compose(vec![compose.clone()]),
            &[server],
            None,
        )?;
        let text = format!(
            "# One server to start with. For your own system, use `firedrill new --from FILE`.\n\
             services:\n  {name}:\n    image: {image}\n    ports: [{ports}]\n"
        );
        draft.files.push((compose, text));
        Ok(draft)
    }

    /// Writes the workload, and adds the client's files.
    pub(super) fn program_workload(&mut self, file: &Path, group: &DraftGroup, all: &[DraftGroup]) {
        let stem = stem_of(file);
        let product = group.product();
        let client = format!("{stem}-client.py");
        self.text += &format!(
            "workload:\n  client:\n    exec:\n      command: [python3, {}]\n",
            beside(file, &client)
        );
        if let Some(product) = product {
            self.program_settings(group, product);
        }
        self.text += match product {
            Some(Product::Kafka) => "  model: log\n  keys: 1                       # partitions\n",
            Some(Product::RabbitMq) => "  model: queue\n  keys: 1                       # queues\n",
            Some(Product::MongoDb) | None => "  model: set\n",
        };
        self.text += &doubts::of_group(group, all);
        self.text += &format!("  group: {}\n  rate: 20/s\n", quote(&group.name));
        self.text += "  timeout: 5s                   # also that of the client's library\n\n";

        let requirements = format!("{stem}-requirements.txt");
        self.text += &format!(
            "# Checks that the library is installed.\nsetup:\n  - run: [python3, {}, {}]\n\n",
            beside(file, "firedrill_exec/installed.py"),
            beside(file, &requirements)
        );
        let mut libraries = format!("# The libraries of {client}.\n");
        let mut program = shipped!("starter/skeleton.py").1;
        if let Some(profile) = product.map(Product::profile) {
            let pins = shipped!("requirements.txt").1.split_inclusive('\n');
            libraries.extend(pins.filter(|pin| pin.starts_with(profile.library)));
            program = profile.client;
        }
        self.skeleton = product.is_none().then(|| client.clone());
        self.files = vec![(client, program.into()), (requirements, libraries)];
        self.package = PACKAGE;
    }

    fn program_settings(&mut self, group: &DraftGroup, product: Product) {
        let profile = product.profile();
        let prefix = profile.name.to_uppercase();
        // Often only the first member has the variables for the login.
        let with_login =
            group.components.iter().find(|one| one.password(profile.passwords).is_some());
        let Some(server) = with_login.or(group.components.first()) else { return };
        self.text += "      # Set these as your application does. \
                      docs/kafka-mongodb-rabbitmq.md has all settings.\n      env:\n";
        for (name, value, comment) in product.settings(server, group.size()) {
            let setting = format!("{prefix}_{name}: {}", quote(&value));
            self.text += &format!("        {setting:<33} # {comment}\n");
        }
        let (mark, password) = match server.password(profile.passwords) {
            Some(password) => ("", self.reference(password)),
            None => ("# ", format!("{{env: {prefix}_PASSWORD}}")),
        };
        let user = server.variable(profile.users).and_then(|(_, value)| value);
        let default = match product {
            Product::MongoDb => "root",
            // Bitnami's image has another default than the official one.
            Product::RabbitMq if !server.env.contains_key("RABBITMQ_PASSWORD") => "guest",
            _ => "user",
        };
        let user = quote(user.as_deref().unwrap_or(default));
        self.text += &format!("        {mark}{prefix}_USER: {user}\n");
        self.text += &format!("        {mark}{prefix}_PASSWORD: {password}\n");
        self.text += &format!("        # {prefix}_TLS_CA: {{file: ca.pem}}\n");
    }

    /// Completes the target.
    pub(super) fn program_ports(&mut self, group: &DraftGroup) {
        // Often only one member publishes this port.
        let management = group.components.iter().find_map(|one| one.management_port());
        let management = ports(group, |_| management);
        let clients = ports(group, Component::program_port);
        self.text += &format!("    ports:\n      client: {{{clients}}}\n");
        let is_rabbitmq = group.product() == Some(Product::RabbitMq);
        let lacks_plugin = is_rabbitmq && management.is_empty();
        if lacks_plugin {
            self.text += "      # With the management plugin, the client also finds the leader.\n";
            self.text += &format!("      # management: {{{}: 15672}}\n", quote(&group.name));
        } else if is_rabbitmq {
            self.text += &format!("      management: {{{management}}}\n");
        }
        self.text += "    ready: {timeout: 3m}\n";
    }

    /// Writes the faults and the checks.
    pub(super) fn program_drill(&mut self, layout: &Layout) {
        let Layout { entry: group, groups: all, .. } = *layout;
        let has_leader = group.program_finds_leader();
        let nodes = layout.victim(group);
        let has_agents = group.accepts_agents();
        let silent = if has_agents { ", silent: true" } else { "" };
        self.text += first_drill::FAULTS_HEAD;
        self.text += &format!("  - {{at: 5s, for: 2s, inject: {{kill: {{nodes: {nodes}}}}}}}\n");
        if has_agents {
            self.text += &format!(
                "  - {{after: previous, for: 3s, inject: {{kill: {{nodes: {nodes}{silent}}}}}}}\n"
            );
        }
        if has_leader && has_agents {
            self.text +=
                "  # A leader that is cut off may acknowledge writes, and lose them later.\n";
            self.text += &format!(
                "  - {{after: previous, for: 30s, inject: {{partition: {{isolate: {nodes}}}}}}}\n"
            );
        }
        let is_shard = |one: &&Component| one.has_sharding_role("shardsvr");
        if let Some(shard) = all.iter().find(|other| other.components.iter().any(is_shard)) {
            let nodes = quote(&format!("{}/one", shard.name));
            self.text += &format!(
                "  - {{after: previous, for: 20s, inject: {{kill: {{nodes: {nodes}{silent}}}}}}}\n"
            );
        }
        self.text += "\n\
            blast_radius: {nodes: 1}\n\n# See `firedrill list checks`.\nchecks:\n  \
            - recovery: {within: 90s, from: heal}   # without `from`: during the fault\n  \
            - lost-writes\n";
        if has_leader {
            self.text += "  - redundancy: {within: 2m}\n";
        }
        if has_leader && group.product() != Some(Product::RabbitMq) {
            self.text += "  - convergence\n";
        }
    }
}
