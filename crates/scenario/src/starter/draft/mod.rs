//! Writes a first scenario for an existing system, for `firedrill new --from`. Pure: a target describes the system.
//!
//! Invariant: the scenario contains no password, only references to them.

mod database;
mod dependencies;
mod doubts;
mod evidence;
mod jobs;
mod products;
mod program;
mod recognize;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::api::ApiWorkload;
use super::{name_of, quote};
use database::Password;
use recognize::{DraftGroup, Importance};

pub use doubts::CHECK;
pub use products::Product;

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
    /// Whether it publishes a port on the host.
    pub is_published: bool,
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
    /// In this namespace.
    Namespace(String),
}

/// A scenario, and the files that it needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Draft {
    /// The text of the scenario.
    pub text: String,
    /// The files next to the scenario from which it reads passwords, each with its content.
    pub password_files: Vec<(String, String)>,
    /// The environment variables from which it reads passwords.
    pub variables: Vec<String>,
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

/// How many groups get a fault. Each takes 25 s.
const FAULTS_MAX: usize = 6;

fn list<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    format!("[{}]", Vec::from_iter(texts.into_iter().map(|text| quote(text))).join(", "))
}

const HEAD: &str = "\
# A first drill of this system: the groups that matter most each lose one member.
#
#   firedrill plan FILE     shows which faults the drill would inject, where and when
#   firedrill try FILE      sends each request without a fault, and shows its answer
#   firedrill run FILE      runs the drill, checks the results, and writes a report
";

const FAULTS_HEAD: &str = "
# Your own tests can run under the faults, too:
# tests: [{run: [pytest], repeat: true}]

# See `firedrill list faults`. With `silent: true`, a node dies like a machine, and closes no \
connection.
faults:
";

const HTTP_WORKLOAD: &str = r#"  model: requests
  client:
    http:
      # Replace it with a request that uses the whole system. Its status must be 2xx.
      requests: [{get: PATH}]
  # To ask whether acknowledged writes are lost, use `new --api`, or these lines and `lost-writes`:
  # model: set
  # client:
  #   http:
  #     operations:
  #       insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}}
  #       elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
"#;

impl Draft {
    /// Writes the scenario. `file` is its path. `api` replaces the first request.
    pub fn new(
        file: &Path,
        origin: &Origin,
        components: &[Component],
        api: Option<&ApiWorkload>,
    ) -> Result<Draft, NoEntryPoint> {
        let is_compose = matches!(origin, Origin::Compose(_));
        let components = &evidence::with_ports(components);
        let (jobs, services): (Vec<_>, Vec<_>) =
            components.iter().cloned().partition(|one| is_compose && one.may_end(components));
        let groups = recognize::groups(&services, is_compose);

        let entries = recognize::entry_points(&groups);
        let http = entries.first().copied();
        let databases = || groups.iter().filter(|group| group.database.is_some());
        // The database of a chat server is not what its users connect to.
        let has_chat = services.iter().any(|one| one.chat_port().is_some());
        let with_client = http.map(|(group, _)| group).or(databases().find(|_| !has_chat));
        let Some(entry) = with_client.or_else(|| recognize::program_group(&groups)) else {
            return Err(NoEntryPoint::NoPorts(
                components.iter().map(|one| one.name.clone()).collect(),
            ));
        };
        if api.is_some() && http.is_none() {
            return Err(NoEntryPoint::NoApi);
        }
        let stem = &stem_of(file);
        let name = name_of(stem);
        let mut draft = Draft { text: format!("{HEAD}name: {name}\n\n"), ..Draft::default() };
        if with_client.is_none() {
            draft.program_workload(file, entry, &groups);
        }
        draft.text += "target:\n";
        match origin {
            Origin::Compose(files) => draft.compose_target(files, &groups, &services, &jobs),
            Origin::Namespace(namespace) => draft.kubernetes_target(namespace, components),
        }
        if with_client.is_none() {
            draft.program_drill(entry, &groups);
            return Ok(draft);
        }
        if let Some((group, port)) = http {
            draft.text += "    # The port to which the users connect.\n";
            draft.text += &doubts::of_http(&entries, &groups);
            draft.text += &format!("    ports: {{client: {{{}: {port}}}}}\n", quote(&group.name));
            draft.service(group, port);
        }
        let clients: Vec<_> = databases().map(|group| (group, draft.client(group, stem))).collect();
        draft.group_settings(&groups, &clients);
        draft.text += &dependencies::suggest(&groups);
        draft.text += "\n# The load. See `firedrill list clients`.\nworkload:\n  rate: 20/s\n";
        if http.is_none()
            && let Some((_, (_, client))) = clients.first()
        {
            draft.text += &doubts::of_group(entry, &groups);
            let group = quote(&entry.name);
            draft.text += &format!("  group: {group}\n  model: set\n  client: {client}\n");
        } else {
            draft.reaches(&groups, entry);
            let host = recognize::routed_host(components, entry);
            let headers = host
                .map(|host| format!(", headers: {{Host: {}}}", quote(host)))
                .unwrap_or_default();
            let path = http.and_then(|(group, port)| group.components.first()?.health_path(port));
            draft.text += &match api {
                Some(api) => api.text(&[], host),
                None => HTTP_WORKLOAD.replace("PATH", &(path.map_or("/".into(), quote) + &headers)),
            };
        }

        draft.faults_and_checks(&groups, entry, http.is_none() || api.is_some());
        Ok(draft)
    }

    fn compose_target(
        &mut self,
        files: &[String],
        groups: &[DraftGroup],
        all: &[Component],
        jobs: &[Component],
    ) {
        let files = if let [file] = files { quote(file) } else { list(files) };
        self.text += "  docker:\n    # The drill uses a copy of this project, and removes it.\n";
        self.text += &format!("    compose: {files}\n");
        if !jobs.is_empty() {
            let [nodes, jobs] = [all, jobs].map(|all| list(all.iter().map(|one| &one.name)));
            self.text += &format!(
                "    {CHECK}: add those that keep running. These services seem to end by \
                 themselves, so they get no fault: {jobs}\n    services: {nodes}\n"
            );
        }
        let declared = groups.iter().filter(|group| group.components.len() > 1);
        for (i, group) in declared.enumerate() {
            if i == 0 {
                self.text += "    groups:                     # each service is also a group\n";
            }
            let services = list(group.components.iter().map(|component| &component.name));
            self.text += &format!("      {}: {services}\n", quote(&group.name));
        }
        let Some(label) = recognize::zone_label(all) else { return };
        if all.iter().all(|component| component.labels.contains_key(label)) {
            return self.text += &format!("    zone_label: {}\n", quote(label));
        }
        let zones =
            all.iter().filter_map(|c| Some((c, c.labels.get(label)?))).flat_map(|(c, zone)| {
                let node =
                    |n| if c.replicas == 1 { c.name.clone() } else { format!("{}-{n}", c.name) };
                (1..=c.replicas).map(move |n| format!("{}: {}", quote(&node(n)), quote(zone)))
            });
        self.text += &format!("    zones: {{{}}}\n", zones.collect::<Vec<_>>().join(", "));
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
            let fields =
                Vec::from_iter(fields.map(|(field, value)| format!("{field}: {}", quote(value))));
            self.text += &format!("      {}: {{{}}}\n", quote(name), fields.join(", "));
        }
        self.suggest_operators(all);
        if let Some(label) = recognize::zone_label(all) {
            self.text += &format!("    zone_label: {}\n", quote(label));
        }
        self.text +=
            "    # Faults of the network need an agent. `firedrill image` builds its image.\n";
        self.text += "    # agent_image: registry.example.com/firedrill/agent:0.1.4\n";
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
    fn group_settings(&mut self, groups: &[DraftGroup], clients: &[(&DraftGroup, (u16, String))]) {
        let line = |group: &DraftGroup| {
            let client = clients.iter().find(|(other, _)| other.name == group.name);
            let client =
                client.map(|(_, (port, client))| format!("port: {port}, client: {client}"));
            let leader =
                group.leader_label().map(|text| format!("leader: {{label: {}}}", quote(text)));
            let fields = Vec::from_iter(client.into_iter().chain(leader)).join(", ");
            (!fields.is_empty()).then(|| format!("  {}: {{{fields}}}\n", quote(&group.name)))
        };
        let lines = String::from_iter(groups.iter().filter_map(line));
        let comments = String::from_iter(groups.iter().filter_map(program::group_comment));
        if lines.is_empty() && comments.is_empty() {
            return;
        }
        let mark = if lines.is_empty() { "# " } else { "" };
        self.text += "\n# A group's client finds its leader and its replicas.\n";
        self.text += &format!("{mark}groups:\n{lines}{comments}");
    }

    /// Returns the reference to a group's password, and remembers where that must be.
    fn reference(&mut self, password: Password, stem: &str, group: &str) -> String {
        match password {
            Password::Text(text) => {
                let file = format!("{stem}-{group}.password");
                self.password_files.push((file.clone(), text));
                format!("{{file: {}}}", quote(&file))
            }
            Password::Elsewhere(variable) => {
                self.variables.push(variable.into());
                format!("{{env: {variable}}}")
            }
        }
    }

    /// Requires that the load uses the databases of the application.
    fn reaches(&mut self, groups: &[DraftGroup], entry: &DraftGroup) {
        let used = recognize::used_databases(groups, entry);
        if !used.is_empty() {
            self.text += "  # The drill passes only if the request below uses these databases.\n";
            self.text += &format!("  reaches: {}\n", list(used.iter().map(|group| &group.name)));
        }
    }

    /// The port and the client of a database.
    fn client(&mut self, group: &DraftGroup, stem: &str) -> (u16, String) {
        let Some(database) = &group.database else { return Default::default() };
        let fields =
            database.fields.iter().map(|(name, value)| format!("{name}: {}", quote(value)));
        let password = database.password.clone().map(|one| self.reference(one, stem, &group.name));
        let password = password.map(|reference| format!("password: {reference}"));
        let name = database.client;
        let fields = Vec::from_iter(fields.chain(password)).join(", ");
        (
            database.port,
            if fields.is_empty() { name.into() } else { format!("{{{name}: {{{fields}}}}}") },
        )
    }

    /// Writes that check, if there are groups whose traffic is measured.
    fn back_to_normal<'a>(
        &mut self,
        groups: impl Iterator<Item = &'a DraftGroup<'a>>,
        within: &str,
    ) {
        let measured = groups.filter(|group| group.components.iter().all(|one| one.accepts_agent));
        if measured.count() >= 2 {
            self.text += &format!("  - back-to-normal: {{within: {within}}}");
            self.text += "         # workers and consumers work again, too\n";
        }
    }

    fn faults_and_checks(&mut self, groups: &[DraftGroup], entry: &DraftGroup, has_data: bool) {
        self.text += FAULTS_HEAD;
        let mut groups =
            Vec::from_iter(groups.iter().map(|group| (group.importance(entry), group)));
        groups.sort_by_key(|(importance, _)| *importance);
        let count = groups
            .iter()
            .take(FAULTS_MAX)
            .filter(|(importance, _)| *importance < Importance::Tool)
            .count();
        for (i, (_, group)) in groups.iter().enumerate() {
            let has_leader = group.is_cluster() || group.leader_label().is_some();
            let nodes = format!("{}/{}", group.name, if has_leader { "leader" } else { "one" });
            if i == count {
                self.text += "  # The other groups. Remove the `#` to drill them, too.\n";
            }
            let mark = if i < count { "" } else { "# " };
            let at = 5 + 25 * i;
            let nodes = quote(&nodes);
            let has_agents = group.components.iter().all(|one| one.accepts_agent);
            let silent = if has_agents { ", silent: true" } else { "" };
            self.text += &format!(
                "  {mark}- {{at: {at}s, for: 5s, inject: {{kill: {{nodes: {nodes}{silent}}}}}}}\n"
            );
        }
        self.text += "\n# Each fault waits until the system has recovered from the one before.\n\
                      steady_state: {before: each}\nblast_radius: {nodes: 1}\n\n\
                      # See `firedrill list checks`.\nchecks:\n  \
                      - recovery: {within: 15s, from: heal}   # without `from`: during the fault\n";
        if has_data {
            self.text += "  - lost-writes\n";
        }
        self.back_to_normal(groups.iter().map(|(_, group)| *group), "60s");
        let mut components = groups.iter().flat_map(|(_, group)| &group.components);
        if components.any(|one| !["", "no"].contains(&one.restart.as_str())) {
            self.text += "  # Programs may exit while another one is down, and are then \
                restarted. Lower it to what you accept.\n";
            self.text += &format!("  - node-deaths: {{at_most: {}}}\n", 5 * count);
        }
        for (_, group) in groups[..count].iter().filter(|(_, group)| group.is_cluster()) {
            self.text +=
                &format!("  - redundancy: {{group: {}, within: 60s}}\n", quote(&group.name));
        }
    }
}
