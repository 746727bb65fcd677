//! Writes a first scenario or a suite for an existing system, for `firedrill new --from`. Pure: a target describes the
//! system.
//!
//! Invariant: the scenario contains no password, only references to them.

mod brokers;
mod database;
mod dependencies;
mod doubts;
mod evidence;
mod first_drill;
mod first_request;
mod jobs;
mod login;
mod products;
mod program;
mod recognize;
mod suite;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::api::ApiWorkload;
use super::{name_of, quote};
use brokers::Broker;
use firedrill_core::secret::variable;
use login::Password;
use recognize::DraftGroup;

pub use doubts::CHECK;
pub use login::SecretKey;
pub use products::Product;
pub use suite::{ExistingSuite, Update, UpdateError};

/// A Compose service, a container, or the pods of a controller or of a Kubernetes Service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Component {
    /// Its name.
    pub name: String,
    /// The field that selects its pods, such as `deployment`, with its value.
    pub selection: Option<(&'static str, String)>,
    /// The namespace of its pods, unless it is that of the target.
    pub namespace: Option<String>,
    /// The label by which a Service selects its leader, such as `role=primary`.
    pub leader_label: Option<String>,
    /// Its image. Empty if it is built.
    pub image: String,
    /// Its entry point and command, as one text.
    pub command: String,
    /// The number of its containers or pods.
    pub replicas: u32,
    /// The TCP ports that it declares.
    pub ports: Vec<u16>,
    /// The TCP ports of the other containers in its pods.
    pub sidecar_ports: Vec<u16>,
    /// Whether it publishes a port on the host.
    pub is_published: bool,
    /// Whether it publishes one to other hosts, and not only on the loopback interface.
    pub is_public: bool,
    /// The zones of the Kubernetes nodes on which its pods run.
    pub machine_zones: BTreeSet<String>,
    /// Whether an agent can run in its network without further settings.
    pub accepts_agent: bool,
    /// Its restart policy as Compose names it, such as `on-failure`. Empty if it has none.
    pub restart: String,
    /// The command of its health check as one text, or the URL of its readiness probe.
    pub health_check: String,
    /// The ports of the Kubernetes Services that select it, as `NAME:PORT`, each with its `targetPort`.
    pub services: Vec<(String, Option<u16>)>,
    /// The further names by which others can call it.
    pub aliases: Vec<String>,
    /// The components that start before it.
    pub depends_on: Vec<String>,
    /// The paths at which it mounts files and volumes.
    pub mounts: Vec<String>,
    /// The texts of its settings and of the configuration files that it mounts.
    pub configuration: Vec<String>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its environment. `None`: the value comes from elsewhere, such as a Kubernetes Secret.
    pub env: BTreeMap<String, Option<String>>,
    /// The variables whose values are in `secrets`.
    pub secret_variables: BTreeMap<String, SecretKey>,
    /// All values of the Kubernetes Secrets that it uses, as far as they can be read.
    pub secrets: BTreeMap<SecretKey, String>,
    /// The operators that manage its pods.
    pub operators: BTreeSet<Operator>,
}

/// The workload of an operator.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Operator {
    /// Its name.
    pub name: String,
    /// The field that selects its pods, such as `deployment`.
    pub kind: &'static str,
    /// Its namespace.
    pub namespace: String,
}

/// Where the components are defined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// In these Compose files, relative to the scenario.
    Compose(Vec<String>),
    /// In a Kubernetes cluster.
    Cluster {
        /// The namespace of the components that name none.
        namespace: String,
        /// The image of the agent, if the cluster has one.
        agent_image: Option<String>,
    },
}

/// A scenario, and the files that it needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Draft {
    /// The text of the scenario.
    pub text: String,
    /// The drills that extend it, each with its path from the scenario's folder. Empty unless it is a suite's base.
    pub drills: Vec<(String, String)>,
    /// Whether its target has Compose files, from which it reads passwords.
    has_compose: bool,
    /// The environment variables from which it reads passwords.
    pub variables: Vec<String>,
    /// What the user should know, one line each.
    pub advice: Vec<String>,
    /// The other files next to the scenario, each with its content.
    pub files: Vec<(String, String)>,
    /// The one of these that the user has to complete.
    pub skeleton: Option<String>,
    /// The files of the package that its client imports, with their paths from the scenario's folder.
    pub package: &'static [(&'static str, &'static str)],
}

/// No component has a port for the clients.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoEntryPoint {
    /// These components declare no port.
    #[error(
        "found neither an HTTP port nor a known database in {}; declare the port of your service \
         (`ports` or `expose` in a Compose file, `containerPort` in a pod), or start from \
         `firedrill new --target docker`",
        if .0.is_empty() { "this system".into() } else { .0.join(", ") }
    )]
    NoPorts(Vec<String>),
    /// Only databases have ports.
    #[error("found no HTTP port for --api; declare it with `ports`, `expose` or `containerPort`")]
    NoApi,
}

/// The name of a file without its extension.
fn stem_of(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into()
}

fn list<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    format!("[{}]", texts.into_iter().map(|text| quote(text)).collect::<Vec<_>>().join(", "))
}

/// What to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// One gentle drill of all groups.
    Drill,
    /// A base, and short drills of each group and of the whole system.
    Suite,
}

/// What the workload talks to.
#[derive(Clone, Copy)]
enum Load {
    /// HTTP, at this port.
    Http(u16),
    /// A database, with a built-in client.
    Database,
    /// A broker, with a built-in client.
    Broker(Broker),
    /// Another server, with a client program.
    Program,
}

/// The components of a system.
struct System {
    /// Those that keep running.
    services: Vec<Component>,
    /// Those that may end by themselves.
    jobs: Vec<Component>,
    is_compose: bool,
}

impl System {
    fn new(origin: &Origin, components: &[Component]) -> System {
        let is_compose = matches!(origin, Origin::Compose(_));
        let mut all = evidence::with_ports(components);
        // A silent pod needs an agent in each of the others, too.
        if let Origin::Cluster { agent_image, .. } = origin {
            let has_agents = agent_image.is_some() && all.iter().all(|one| one.accepts_agent);
            all.iter_mut().for_each(|one| one.accepts_agent = has_agents);
        }
        let (jobs, services) = all.iter().cloned().partition(|one| is_compose && one.may_end(&all));
        System { services, jobs, is_compose }
    }

    fn groups(&self) -> Vec<DraftGroup<'_>> {
        recognize::groups(&self.services, self.is_compose)
    }
}

/// The groups of a system, and the one that gets the load.
struct Layout<'a> {
    groups: &'a [DraftGroup<'a>],
    entry: &'a DraftGroup<'a>,
    load: Load,
    is_compose: bool,
    /// The label that names the zones of components.
    zone_label: Option<&'a String>,
}

impl<'a> Layout<'a> {
    /// Fails if no group has a port for clients. `system` has the components of the groups.
    fn find(system: &'a System, groups: &'a [DraftGroup<'a>]) -> Result<Layout<'a>, NoEntryPoint> {
        let Some((entry, load)) = Layout::find_entry(groups) else {
            let names = system.services.iter().chain(&system.jobs).map(|one| one.name.clone());
            return Err(NoEntryPoint::NoPorts(names.collect()));
        };
        let zone_label = recognize::zone_label(&system.services);
        Ok(Layout { groups, entry, load, is_compose: system.is_compose, zone_label })
    }

    fn find_entry(groups: &'a [DraftGroup<'a>]) -> Option<(&'a DraftGroup<'a>, Load)> {
        if let Some(&(entry, port)) = recognize::entry_points(groups).first() {
            return Some((entry, Load::Http(port)));
        }
        // The database of a chat server is not what its users connect to.
        let has_chat = groups.iter().any(|group| group.has(|one| one.chat_port().is_some()));
        if !has_chat && let Some(entry) = groups.iter().find(|group| group.database.is_some()) {
            return Some((entry, Load::Database));
        }
        let entry = recognize::program_group(groups)?;
        let load = entry.components.first()?.broker().map_or(Load::Program, Load::Broker);
        Some((entry, load))
    }

    /// The groups, those whose loss matters most first.
    fn by_importance(&self) -> Vec<&'a DraftGroup<'a>> {
        let mut groups: Vec<&DraftGroup> = self.groups.iter().collect();
        groups.sort_by_key(|group| group.importance(self.entry));
        groups
    }

    /// Whether the drill can find the leader of a group.
    fn knows_leader(&self, group: &DraftGroup) -> bool {
        let has_program = matches!(self.load, Load::Program) && group.name == self.entry.name;
        group.is_cluster()
            || group.leader_label().is_some()
            || has_program && group.program_finds_leader()
    }

    /// The member of a group that a fault hits, as a scenario names it.
    fn victim(&self, group: &DraftGroup) -> String {
        let member = if self.knows_leader(group) { "leader" } else { "one" };
        quote(&format!("{}/{member}", group.name))
    }

    /// Guesses whether users must be served without a group. `None`: it cannot be a cache.
    fn is_only_cache(&self, group: &DraftGroup) -> Option<bool> {
        if !group.may_be_cache() || group.name == self.entry.name {
            return None;
        }
        Some(group.has(|one| one.is("cache memcached") && !one.is("session sessions")))
    }

    /// Whether a fault can kill or freeze each node. Only an agent can do that to a pod.
    fn can_kill(&self) -> bool {
        self.is_compose || self.groups.iter().all(|group| group.accepts_agents())
    }

    fn has_restart_policy(&self) -> bool {
        let restarts = |one: &Component| !["", "no"].contains(&one.restart.as_str());
        self.groups.iter().any(|group| group.has(restarts))
    }
}

const HTTP_WORKLOAD: &str = r#"  model: requests
  client:
    http:
      # CHECK: this path is a guess, SOURCE.
      # Replace it with a request that uses the whole system. Its status must be 2xx.
      requests: [{get: PATH}]
  # To ask whether acknowledged writes are lost, use `new --api`, or these linesFURTHER:
  # model: set
  # client:
  #   http:
  #     operations:
  #       insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}}
  #       elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
"#;

const AGENT_DRILLS: &str = "drills of crashes, hangs, the order of the start and lost zones";
const GENTLE_KILL_COMMENT: &str =
    "# Without an agent, `kill` deletes a pod by force, which gives it SIGTERM first.\n";

impl Draft {
    /// Writes the scenario. `file` is its path, or that of the suite's base. `api` replaces the first request.
    pub fn new(
        file: &Path,
        form: Form,
        origin: &Origin,
        components: &[Component],
        api: Option<&ApiWorkload>,
    ) -> Result<Draft, NoEntryPoint> {
        let system = System::new(origin, components);
        let groups = system.groups();
        Draft::of_layout(file, form, origin, &system, &Layout::find(&system, &groups)?, api)
    }

    fn of_layout(
        file: &Path,
        form: Form,
        origin: &Origin,
        system: &System,
        layout: &Layout,
        api: Option<&ApiWorkload>,
    ) -> Result<Draft, NoEntryPoint> {
        if api.is_some() && !matches!(layout.load, Load::Http(_)) {
            return Err(NoEntryPoint::NoApi);
        }

        let stem = &stem_of(file);
        let text = match form {
            Form::Drill => format!("{}name: {}\n\n", first_drill::HEAD, name_of(stem)),
            Form::Suite => suite::HEAD.into(),
        };
        let mut draft = Draft { text, has_compose: system.is_compose, ..Draft::default() };
        if matches!(layout.load, Load::Program) {
            draft.program_workload(file, layout.entry, layout.groups);
        }
        draft.text += "target:\n";
        match origin {
            Origin::Compose(files) => draft.compose_target(files, form, system, layout),
            Origin::Cluster { namespace, agent_image } => {
                draft.kubernetes_target(namespace, &system.services);
                draft.agent_image(agent_image.as_deref(), form, layout);
            }
        }
        match layout.load {
            Load::Http(port) => {
                draft.http_port(layout, port);
                draft.groups_and_rate(layout, form);
                draft.http_workload(layout, port, form, api);
            }
            Load::Database => {
                let clients = draft.groups_and_rate(layout, form);
                draft.database_workload(layout, &clients);
            }
            Load::Broker(broker) => {
                draft.broker_port(layout.entry, broker);
                draft.groups_and_rate(layout, form);
                draft.broker_workload(layout, broker);
            }
            Load::Program => draft.program_ports(layout.entry),
        }
        match (form, layout.load) {
            (Form::Suite, _) => draft.suite(layout, file),
            (Form::Drill, Load::Program) => draft.program_drill(layout),
            (Form::Drill, _) => draft.first_drill(layout, api.is_some()),
        }
        if form == Form::Drill && !layout.can_kill() {
            draft.text += &format!("\n{GENTLE_KILL_COMMENT}accept: [gentle-kill]\n");
        }
        Ok(draft)
    }

    fn http_port(&mut self, layout: &Layout, port: u16) {
        self.text += "    # The port to which the users connect.\n";
        self.text += &doubts::of_http(&recognize::entry_points(layout.groups), layout.groups);
        self.text += &format!("    ports: {{client: {{{}: {port}}}}}\n", quote(&layout.entry.name));
        self.service(layout.entry, port);
    }

    /// Writes the section `groups`, and begins the workload. Returns the clients of the databases.
    fn groups_and_rate<'a>(&mut self, layout: &Layout<'a>, form: Form) -> Vec<GroupClient<'a>> {
        let groups = layout.groups;
        let clients: Vec<_> = groups.iter().filter_map(|group| self.client(group)).collect();
        self.group_settings(layout, form, &clients);
        self.text += &dependencies::suggest(groups);
        self.text += "\n# The load. See `firedrill list clients`.\nworkload:\n  rate: 20/s\n";
        clients
    }

    fn database_workload(&mut self, layout: &Layout, clients: &[GroupClient]) {
        self.text += &doubts::of_group(layout.entry, layout.groups);
        if let Some(GroupClient { group, client, .. }) = clients.first() {
            self.text += &format!("  group: {}\n  model: set\n  client: {client}\n", quote(group));
        }
    }

    fn http_workload(&mut self, layout: &Layout, port: u16, form: Form, api: Option<&ApiWorkload>) {
        let Layout { groups, entry, .. } = *layout;
        self.text += "  timeout: 10s                  # how long the clients of your users wait\n";
        self.reaches(groups, entry);
        let host = recognize::routed_host(groups, entry);
        if let Some(api) = api {
            self.text += &api.text(&[], host);
            return;
        }
        let guess = first_request::guess(entry, port, groups);
        let mut request = quote(&guess.path);
        if let Some(host) = host {
            request += &format!(", headers: {{Host: {}}}", quote(host));
        }
        let further = if form == Form::Drill { " and `lost-writes`" } else { "" };
        self.text += &HTTP_WORKLOAD
            .replace("FURTHER", further)
            .replace("SOURCE", guess.source)
            .replace("PATH", &request);
    }

    /// Writes the target `docker` for these Compose files.
    fn compose_target(&mut self, files: &[String], form: Form, system: &System, layout: &Layout) {
        let System { services: all, jobs, .. } = system;
        let files = if let [file] = files { quote(file) } else { list(files) };
        self.text += "  docker:\n    # The drill uses a copy of this project, and removes it.\n";
        self.text += &format!("    compose: {files}\n");
        if matches!(form, Form::Suite) {
            self.text += "    reuse: true                 # after a pass, the next drill gets it\n";
        }
        if !jobs.is_empty() {
            let nodes = list(all.iter().map(|node| &node.name));
            let jobs = list(jobs.iter().map(|job| &job.name));
            self.text += &format!(
                "    {CHECK}: add those that keep running. These services seem to end by \
                 themselves, so they get no fault: {jobs}\n    services: {nodes}\n"
            );
        }
        let declared: Vec<_> =
            layout.groups.iter().filter(|one| one.components.len() > 1).collect();
        if !declared.is_empty() {
            self.text += "    groups:                     # each service is also a group\n";
        }
        for group in declared {
            let services = list(group.components.iter().map(|component| &component.name));
            self.text += &format!("      {}: {services}\n", quote(&group.name));
        }
        if let Some(label) = layout.zone_label {
            self.compose_zones(all, label);
        }
    }

    /// Writes the label that names the zones, and the nodes that lack it.
    fn compose_zones(&mut self, all: &[Component], label: &str) {
        self.text += &format!("    zone_label: {}\n", quote(label));
        let entry = |(node, zone): (String, _)| format!("{}: {zone}", quote(&node));
        let others: Vec<_> = suite::zones_field(all, label).into_iter().map(entry).collect();
        if !others.is_empty() {
            self.text += &format!(
                "    {CHECK}: these nodes lack the label, so they survive the loss of any \
                 zone.\n    zones: {{{}}}\n",
                others.join(", ")
            );
        }
    }

    /// Writes a comment with a group for each operator that is not a component.
    fn suggest_operators(&mut self, all: &[Component]) {
        let mut operators: BTreeSet<&Operator> =
            all.iter().flat_map(|one| &one.operators).collect();
        operators.retain(|operator| all.iter().all(|one| one.name != operator.name));
        if !operators.is_empty() {
            self.text += "      # A lost zone may take the operator too. It serves other teams, \
                          so ask them first:\n";
        }
        for Operator { name, kind, namespace } in operators {
            let [name, namespace] = [name, namespace].map(|text| quote(text));
            self.text += &format!("      # {name}: {{namespace: {namespace}, {kind}: {name}}}\n");
        }
    }

    fn kubernetes_target(&mut self, namespace: &str, all: &[Component]) {
        self.text +=
            "  kubernetes:                   # running pods, in the cluster of KUBECONFIG\n";
        self.text += &format!("    namespace: {}\n    groups:\n", quote(namespace));
        for Component { name, selection, namespace, .. } in all {
            let fields = namespace.iter().map(|name| ("namespace", name));
            let fields = fields.chain(selection.iter().map(|(field, value)| (*field, value)));
            let fields: Vec<_> =
                fields.map(|(field, value)| format!("{field}: {}", quote(value))).collect();
            self.text += &format!("      {}: {{{}}}\n", quote(name), fields.join(", "));
        }
        self.suggest_operators(all);
        if let Some(label) = recognize::zone_label(all) {
            self.text += &format!("    zone_label: {}\n", quote(label));
        }
    }

    /// Writes the field `agent_image`, and says which drills are missing without an agent.
    fn agent_image(&mut self, image: Option<&str>, form: Form, layout: &Layout) {
        let Some(image) = image else {
            self.text += "    # Crashes, hangs and faults of the network need an agent. `firedrill \
                          image` builds its image.\n    \
                          # agent_image: registry.example.com/firedrill/agent:0.2.0\n";
            if form == Form::Suite {
                self.advice.push(format!(
                    "{AGENT_DRILLS} need an agent: push its image with `firedrill image --tag \
                     IMAGE --push`, and repeat this command with `--update --agent-image IMAGE`"
                ));
            }
            return;
        };
        self.text += &format!("    agent_image: {}\n", quote(image));
        if !layout.can_kill() {
            self.advice.push(format!(
                "{AGENT_DRILLS} are left out, because no agent can join a pod with `hostNetwork` \
                 or `shareProcessNamespace`; leave such pods out of `--from`"
            ));
        }
    }

    /// Names the Service that forwards to a group's port, else one that forwards to none of its ports, because the
    /// drill must show that mistake.
    fn service(&mut self, group: &DraftGroup, port: u16) {
        let all = || group.components.iter().flat_map(|component| &component.services);
        let is_declared = |port| group.components.iter().any(|c| c.ports.contains(&port));
        let found = all().find(|(_, target)| *target == Some(port));
        let found = found.or_else(|| all().find(|(_, target)| !target.is_some_and(is_declared)));
        if let Some((name, _)) = found {
            self.text += "    # The Service that the users call.\n";
            let namespace = group.components.iter().find_map(|one| one.namespace.as_ref());
            let prefix = namespace.map(|name| format!("{name}/")).unwrap_or_default();
            self.text += &format!("    service: {}\n", quote(&(prefix + name)));
        }
    }

    /// Writes the section `groups`. `clients` has the port and the client of each database.
    fn group_settings(&mut self, layout: &Layout, form: Form, clients: &[GroupClient]) {
        let groups = layout.groups;
        let mut lines = String::new();
        for group in groups {
            let mut fields = vec![];
            if let Some(own) = clients.iter().find(|client| client.group == group.name) {
                fields.push(format!("port: {}, client: {}", own.port, own.client));
            }
            if let Some(label) = group.leader_label() {
                fields.push(format!("leader: {{label: {}}}", quote(label)));
            }
            // The faults of a first drill are too short for this question.
            if let Some(is_cache) = layout.is_only_cache(group).filter(|_| form == Form::Suite) {
                lines += &format!("  {}\n", doubts::of_cache(group));
                fields.push(format!("optional: {is_cache}"));
            }
            if !fields.is_empty() {
                lines += &doubts::of_login(group);
                lines += &format!("  {}: {{{}}}\n", quote(&group.name), fields.join(", "));
            }
        }
        let comments: String = groups.iter().filter_map(program::group_comment).collect();
        if lines.is_empty() && comments.is_empty() {
            return;
        }
        let mark = if lines.is_empty() { "# " } else { "" };
        self.text += "\n# A group's client finds its leader and its replicas.\n";
        self.text += &format!("{mark}groups:\n{lines}{comments}");
    }

    /// Returns the reference to a password. In a cluster without a Secret for it, that is a variable, which the user
    /// has to set.
    fn reference(&mut self, password: Password) -> String {
        let (component, setting) = match password {
            Password::Secret(path) => return format!("{{kubernetes: {}}}", quote(&path)),
            Password::Setting { component, setting } => (component, setting),
        };
        if self.has_compose {
            return format!("{{compose: {}}}", quote(&format!("{component}/{setting}")));
        }
        // Several servers may have different passwords in variables of the same name.
        let is_usable = !setting.starts_with('-') && !self.variables.iter().any(|it| it == setting);
        let variable =
            if is_usable { setting.into() } else { variable(&format!("{component}.password")) };
        self.variables.push(variable.clone());
        format!("{{env: {variable}}}")
    }

    /// Requires that the load uses the databases of the application.
    fn reaches(&mut self, groups: &[DraftGroup], entry: &DraftGroup) {
        let used = recognize::used_databases(groups, entry);
        if !used.is_empty() {
            self.text += "  # The drill passes only if the request below uses these databases.\n";
            self.text += &format!("  reaches: {}\n", list(used.iter().map(|group| &group.name)));
        }
    }

    /// `None`: the group is no database.
    fn client<'a>(&mut self, group: &'a DraftGroup) -> Option<GroupClient<'a>> {
        let database = group.database.as_ref()?;
        let mut fields: Vec<String> = database
            .fields
            .iter()
            .map(|(name, value)| format!("{name}: {}", quote(value)))
            .collect();
        if let Some(password) = database.password.clone() {
            fields.push(format!("password: {}", self.reference(password)));
        }
        let name = database.client;
        let client = if fields.is_empty() {
            name.into()
        } else {
            format!("{{{name}: {{{}}}}}", fields.join(", "))
        };
        Some(GroupClient { group: &group.name, port: database.port, client })
    }
}

/// The client of a database.
struct GroupClient<'a> {
    group: &'a str,
    port: u16,
    /// As a scenario has it.
    client: String,
}
