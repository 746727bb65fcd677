//! Defines the command line for clap. The subcommands are implemented elsewhere.

pub mod check;
pub mod explore;
pub mod generators;
pub mod help;
pub mod internal;
pub mod program;
pub mod run;
pub mod runs;
pub mod steering;
pub mod tryout;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgAction, Args, Parser, Subcommand, ValueEnum};

use check::CheckArgs;
use firedrill_core::image_reference::Reference;
use firedrill_runner::Overrides;
use firedrill_suite::{LabelFilter, Selection};
use internal::Passed;
pub use run::RunArgs;

/// Run failover drills: inject faults into a replicated system while clients use it, then check what the clients saw
#[derive(Debug, Parser)]
#[command(name = "firedrill", version, propagate_version = true)]
#[command(long_version = env!("FIREDRILL_VERSION"))]
#[command(arg_required_else_help = true)]
#[command(
    after_help = "Exit codes: 0 every check passed, 1 a check failed, 2 the scenario or the \
    arguments are invalid, 3 inconclusive, 4 the target was not restored."
)]
pub struct Cli {
    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
    /// How much to log.
    #[command(flatten)]
    pub verbosity: Verbosity,
}

/// How much to log to standard error.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Verbosity {
    /// Print only errors and the result
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub quiet: bool,
    /// Print more details (-vv: all)
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub verbose: u8,
}

impl Verbosity {
    /// The options that give another firedrill process the same verbosity.
    pub fn arguments(self) -> Vec<String> {
        let flag = if self.quiet { "-q" } else { "-v" };
        vec![flag.into(); usize::from(self.quiet) + usize::from(self.verbose)]
    }
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run drills: inject the faults, check the results, write a report
    Run(RunArgs),
    /// Show which faults a drill would inject, where and when, without running it
    Plan(PlanArgs),
    /// Send each request of a scenario without a fault, and show the answers
    Try(tryout::TryArgs),
    /// Search for faults that the system does not survive, and shrink each to a small drill
    Explore(explore::ExploreArgs),
    /// Inject one fault into running containers or pods, prove it, and heal it
    Inject(steering::InjectArgs),
    /// List the nodes, zones and groups that a fault can select
    Nodes(steering::NodesArgs),
    /// Offer the live page and an HTTP API for faults, without a plan
    Serve(steering::ServeArgs),
    /// Print a job that runs drills on a schedule
    Schedule(steering::ScheduleArgs),
    /// Exit with 0 if a scheduled time has just passed, and otherwise with 3
    Due(steering::DueArgs),
    /// Stop all running drills, and block new ones
    Halt(steering::HaltArgs),
    /// Allow drills again after `halt`
    Resume(steering::ScopeArgs),
    /// Show running drills, their active faults, and the stop switch
    Status(steering::StatusArgs),
    /// Check a recorded run again, offline
    Check(CheckArgs),
    /// Explain a code of a report with its causes and the next step, or a check or a fault
    Explain {
        /// The code, check or fault, such as stale-read or data-loss [default: list all codes]
        code: Option<String>,
    },
    /// Make the HTML page of a run, or the summary of folders of runs
    Report(runs::ReportArgs),
    /// List runs, with the trend of outage, data loss and availability
    History(runs::HistoryArgs),
    /// Compare the figures of two sets of runs
    Compare(runs::CompareArgs),
    /// Write the figures of runs to a file, for the check `regression`
    Baseline(runs::BaselineArgs),
    /// Delete the folders of old runs
    Prune(runs::PruneArgs),
    /// Copy the runs of CronJobs from the cluster
    Fetch(runs::FetchArgs),
    /// Test the receivers of notifications
    Notify(runs::NotifyArgs),
    /// Revert what an interrupted drill left behind
    Heal(HealArgs),
    /// Print the JSON Schema of scenarios, for editors
    Schema(SchemaArgs),
    /// List what a scenario can name
    List(ListArgs),
    /// Write a commented scenario to start from
    New(NewArgs),
    /// Build the agent's image from this binary, for a cluster to pull
    Image(ImageArgs),
    /// Print Kubernetes manifests for drills from within the cluster, for `kubectl apply`
    Manifests(ManifestsArgs),
    /// Print shell completions
    Completions(CompletionsArgs),
    /// Run a node of the embedded store
    #[command(hide = true)]
    Store(Passed),
    /// Run one drill for `run --jobs` or `explore`
    #[command(hide = true)]
    Child(run::ChildArgs),
    /// Run a process, and kill it when the runner dies
    #[command(hide = true)]
    Guard(Passed),
    /// Kill the processes of a command when the runner dies
    #[command(hide = true)]
    Reaper {
        /// The mark of these processes
        mark: String,
    },
    /// Revert what a drill left behind when its runner dies
    #[command(hide = true)]
    Watchdog(Passed),
    /// Remove the credentials or the restored copy of a runner that died
    #[command(hide = true)]
    RemoveLeftovers {
        /// Their file in the run's folder
        file: PathBuf,
    },
    /// The commands that start agents.
    #[cfg(feature = "agents")]
    #[command(flatten)]
    OfAgent(internal::OfAgent),
    /// The commands that run a drill in a pod.
    #[cfg(feature = "kubernetes")]
    #[command(flatten)]
    InPod(internal::InPod),
}

/// Arguments of `image`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("to").required(true))]
pub struct ImageArgs {
    /// Name the image, such as registry.example.com/firedrill/agent:0.2.0
    #[arg(long, value_name = "REF")]
    pub tag: Reference,
    /// Write the image to FILE, for `docker load` or `ctr image import`
    #[arg(long, value_name = "FILE", group = "to")]
    pub tar: Option<PathBuf>,
    /// Load the image into the Docker engine, for `docker push`
    #[arg(long, group = "to")]
    pub docker: bool,
    /// Push the image to the registry in its name, with the credentials of `docker login`
    #[arg(long, group = "to")]
    pub push: bool,
    /// Build the image from this binary; give one for amd64 and one for arm64 to support both [default: this binary]
    #[arg(long, value_name = "FILE")]
    pub binary: Vec<PathBuf>,
}

/// Arguments of `manifests`.
#[derive(Debug, Clone, Args)]
pub struct ManifestsArgs {
    /// Which manifests to print.
    #[command(subcommand)]
    pub what: Manifests,
}

/// The kinds of manifests.
#[derive(Debug, Clone, Subcommand)]
pub enum Manifests {
    /// Print a service account and the minimal roles for this scenario
    Rbac(RbacArgs),
    /// Print a CronJob that runs this scenario, with the service account of `manifests rbac`
    Cronjob(Box<CronJobArgs>),
}

/// A scenario and its overrides.
#[derive(Debug, Clone, Args)]
pub struct DrillArgs {
    /// Read the scenario from this file
    pub scenario: PathBuf,
    /// Overrides of the scenario.
    #[command(flatten)]
    pub variation: Variation,
    /// Run the programs that the scenario's files name, even if another user or machine created the files
    #[arg(long)]
    pub allow_commands: bool,
}

/// Arguments of `manifests rbac`.
#[derive(Debug, Clone, Args)]
pub struct RbacArgs {
    /// The scenario and its overrides.
    #[command(flatten)]
    pub drill: DrillArgs,
    /// Print the roles for the cluster of this site
    #[arg(long, value_name = "NAME")]
    pub site: Option<String>,
}

/// Arguments of `manifests cronjob`.
#[derive(Debug, Clone, Args)]
pub struct CronJobArgs {
    /// The scenario and its overrides.
    #[command(flatten)]
    pub drill: DrillArgs,
    /// Run the drill from this image: one that `firedrill image` built, or your own with firedrill at /firedrill and
    /// the programs that the scenario runs [default: the scenario's agent_image]
    #[arg(long, value_name = "REF")]
    pub image: Option<Reference>,
    /// Run the drill on this cron schedule
    #[arg(long, value_name = "CRON", default_value = "0 3 * * *", value_parser = schedule)]
    pub schedule: String,
    /// Read the schedule in this time zone, such as Europe/Berlin [default: that of the cluster]
    #[arg(long, value_name = "NAME", value_parser = steering::time_zone)]
    pub timezone: Option<jiff::tz::TimeZone>,
    /// Store the records on this PersistentVolumeClaim [default: delete them with the drill's pod]
    #[arg(long, value_name = "NAME")]
    pub claim: Option<String>,
    /// Request these resources for the drill's pod [default: cpu=250m,memory=128Mi]
    #[arg(long, value_name = "NAME=QUANTITY", value_delimiter = ',', value_parser = resource)]
    pub requests: Vec<(String, String)>,
    /// Limit the resources of the drill's pod [default: cpu=2,memory=1Gi]
    #[arg(long, value_name = "NAME=QUANTITY", value_delimiter = ',', value_parser = resource)]
    pub limits: Vec<(String, String)>,
}

/// Parses a resource of a pod, such as `memory=128Mi`.
fn resource(text: &str) -> Result<(String, String), String> {
    let number = |quantity: &str| quantity.starts_with(|c: char| c.is_ascii_digit());
    match text.split_once('=') {
        Some((name, quantity)) if !name.is_empty() && number(quantity) => {
            Ok((name.to_string(), quantity.to_string()))
        }
        _ => Err("expected a resource and its quantity, such as memory=128Mi".into()),
    }
}

/// Checks that a schedule has five fields (minute, hour, day, month, weekday) or is a name such as `@daily`.
fn schedule(text: &str) -> Result<String, String> {
    let fields = text.split_whitespace().count();
    if fields == 5 || fields == 1 && text.starts_with('@') {
        Ok(text.to_string())
    } else {
        Err("expected five fields, such as \"0 3 * * *\", or @daily".into())
    }
}

/// Which scenarios of a folder a command takes.
#[derive(Debug, Clone, Default, Args)]
pub struct FilterArgs {
    /// Also take the scenarios in subfolders
    #[arg(long, overrides_with = "no_recursive")]
    pub recursive: bool,
    /// Leave out the scenarios in subfolders [default: refuse a folder that has any]
    #[arg(long)]
    pub no_recursive: bool,
    /// Take only the scenarios with this label, or with KEY!=VALUE those without it; if repeated, all must hold
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<LabelFilter>,
}

impl FilterArgs {
    /// The selection by folders and labels.
    pub(crate) fn selection(&self) -> Selection<'_> {
        let recursive = (self.recursive || self.no_recursive).then_some(self.recursive);
        Selection { recursive, labels: &self.labels, ..Selection::default() }
    }

    /// The options that select the same labels.
    pub fn label_arguments(&self) -> impl Iterator<Item = String> {
        self.labels.iter().map(|filter| format!("--label={filter}"))
    }
}

/// Overrides of a scenario: its environment, its target, its seed, its values.
#[derive(Debug, Clone, Default, Args)]
pub struct Variation {
    /// Apply this entry of the scenario's `environments`
    #[arg(long, value_name = "NAME")]
    pub environment: Option<String>,
    /// Run the nodes on this target instead of the scenario's
    #[arg(long, value_enum)]
    pub target: Option<TargetKind>,
    /// Seed the random choices [default: a new seed, which is printed]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Replace a value of the scenario, such as workload.rate=200/s; may be repeated
    #[arg(long = "set", value_name = "PATH=VALUE", value_parser = assignment)]
    pub set: Vec<(String, String)>,
    /// Take probes and receivers for all scenarios from FILE [default: firedrill.yaml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

impl Variation {
    /// The same for the runner.
    pub fn overrides(&self) -> Overrides {
        let Variation { environment, target, seed, set, config } = self.clone();
        Overrides {
            environment,
            target: target.map(Into::into),
            seed,
            set,
            config,
            source: None,
            is_preview: false,
            copy: None,
        }
    }

    /// The same as options for another firedrill process.
    pub fn arguments(&self) -> Vec<OsString> {
        let mut options: Vec<String> = vec![];
        options.extend(self.environment.iter().map(|name| format!("--environment={name}")));
        options.extend(self.target.map(|kind| format!("--target={}", kind.name())));
        options.extend(self.seed.map(|seed| format!("--seed={seed}")));
        options.extend(self.set.iter().map(|(path, value)| format!("--set={path}={value}")));
        let mut options: Vec<OsString> = options.into_iter().map(OsString::from).collect();
        if let Some(file) = &self.config {
            options.push([OsString::from("--config="), file.into()].into_iter().collect());
        }
        options
    }
}

/// Where the nodes run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TargetKind {
    /// Processes on this machine.
    Local,
    /// Docker containers.
    Docker,
    /// Kubernetes pods.
    Kubernetes,
    /// A system that firedrill does not run.
    External,
    /// Several clusters, engines and outside services.
    Sites,
}

impl From<TargetKind> for firedrill_scenario::TargetKind {
    fn from(kind: TargetKind) -> Self {
        match kind {
            TargetKind::Local => Self::Local,
            TargetKind::Docker => Self::Docker,
            TargetKind::Kubernetes => Self::Kubernetes,
            TargetKind::External => Self::External,
            TargetKind::Sites => Self::Sites,
        }
    }
}

impl TargetKind {
    /// The name in a scenario.
    pub fn name(self) -> &'static str {
        match self {
            TargetKind::Local => "local",
            TargetKind::Docker => "docker",
            TargetKind::Kubernetes => "kubernetes",
            TargetKind::External => "external",
            TargetKind::Sites => "sites",
        }
    }
}

/// Arguments of `plan`.
#[derive(Debug, Clone, Args)]
pub struct PlanArgs {
    /// Plan these scenario files, or all in these folders
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<PathBuf>,
    /// Which of the scenarios to plan.
    #[command(flatten)]
    pub filter: FilterArgs,
    /// Overrides of the scenarios.
    #[command(flatten)]
    pub variation: Variation,
    /// Print the plan as JSON; for a folder or several files, a list of plans
    #[arg(long)]
    pub json: bool,
    /// Print the scenario with all that it inherits, and without its secrets, instead of the plan
    #[arg(long, conflicts_with = "json")]
    pub merged: bool,
    /// Run the programs that the scenario's files name, even if another user or machine created the files
    #[arg(long)]
    pub allow_commands: bool,
}

/// Arguments of `heal`.
#[derive(Debug, Clone, Args)]
pub struct HealArgs {
    /// Heal only this run, given by folder or name [default: all dead drills]
    pub run: Option<PathBuf>,
    /// Look for the folders of the runs in DIR [default: reports, if it exists]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Where to look for dead drills that have no folder here.
    #[command(flatten)]
    pub scopes: steering::ScopeArgs,
    /// Remove the entry of this dead drill without reverting its changes, so that other drills may run
    #[arg(long, value_name = "RUN", conflicts_with = "run")]
    pub forget: Option<PathBuf>,
    /// Also restore Kubernetes nodes and controllers in the Kubernetes cluster of SCENARIO; with RUN, only what that
    /// run changed. Asks first if a run has no folder here, because its drill may still run elsewhere
    #[arg(long, value_name = "SCENARIO")]
    pub cluster_of: Option<PathBuf>,
    /// With --cluster-of, apply this entry of the scenario's `environments`
    #[arg(long, value_name = "NAME", requires = "cluster_of")]
    pub environment: Option<String>,
    /// Deprecated: healing does not read the configuration
    #[arg(long, value_name = "FILE", requires = "cluster_of", hide = true)]
    pub config: Option<PathBuf>,
    /// Heal RUN, or the cluster, even if its drill may still run elsewhere. With --cluster-of, also stop drills that
    /// have agents in the scenario's namespace
    #[arg(long)]
    pub force: bool,
    /// Run the programs that the run's files name, even if another user or machine created the files
    #[arg(long)]
    pub allow_commands: bool,
}

/// Arguments of `schema`.
#[derive(Debug, Clone, Args)]
pub struct SchemaArgs {
    /// Print the schema of the configuration file, firedrill.yaml, instead
    #[arg(long)]
    pub config: bool,
}

/// Arguments of `list`.
#[derive(Debug, Clone, Args)]
pub struct ListArgs {
    /// List entries of this kind
    #[arg(value_enum)]
    pub what: Catalogue,
}

/// What `list` can print.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Catalogue {
    /// Faults that a drill can inject.
    Faults,
    /// Checks of a drill's results.
    Checks,
    /// Clients for the systems under test.
    Clients,
    /// Data models of a workload.
    Models,
}

/// Arguments of `new`.
#[derive(Debug, Clone, Args)]
pub struct NewArgs {
    /// Write the scenario to FILE, or with --from, a suite to a folder such as drills/; no file is overwritten
    #[arg(default_value = "scenario.yaml")]
    pub file: PathBuf,
    /// Write a scenario for this target, and for docker and kubernetes also the system that it drills
    #[arg(long, value_enum, default_value = "local")]
    pub target: TargetKind,
    /// Write a scenario for your own system: a Compose file, or [NAMESPACE/]KIND/NAME of a deployment, statefulset,
    /// daemonset, service or an operator's resource, such as clusters.postgresql.cnpg.io/pg; may be repeated
    #[arg(long, value_name = "SOURCE", conflicts_with = "target")]
    pub from: Vec<PathBuf>,
    /// Add the missing drills and members to the suite in the folder, and name its obsolete parts
    #[arg(long, requires = "from", conflicts_with = "api")]
    pub update: bool,
    /// Take the requests from this OpenAPI 3 or Swagger 2 description, in JSON or YAML, and check for lost writes
    #[arg(long, value_name = "FILE_OR_URL", conflicts_with_all = ["target", "client"])]
    pub api: Option<String>,
    /// Write to this path of the description, such as /orders [default: the best of the candidates that it prints]
    #[arg(long, value_name = "PATH", requires = "api")]
    pub resource: Option<String>,
    /// Write a client program too, with its package and a server to try it on
    #[arg(long, value_enum, value_name = "KIND", conflicts_with_all = ["target", "from"])]
    pub client: Option<ClientKind>,
    /// The namespace of the sources that name none [default: default]
    #[arg(short, long, requires = "from")]
    pub namespace: Option<String>,
    /// Add the drills that need an agent in the pods, from this image of `firedrill image`
    #[arg(long, value_name = "IMAGE", requires = "from")]
    pub agent_image: Option<String>,
}

/// The client program that `new` writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ClientKind {
    /// A chat client in Python 3.15 or later
    Python,
    /// A chat client in JavaScript, on Node.js 26 or later
    Node,
    /// A client for Kafka, in Python
    Kafka,
    /// A client for MongoDB, in Python
    Mongodb,
    /// A client for RabbitMQ, in Python
    Rabbitmq,
}

/// Arguments of `completions`.
#[derive(Debug, Clone, Args)]
pub struct CompletionsArgs {
    /// Print completions for this shell
    #[arg(value_enum)]
    pub shell: clap_complete::Shell,
}

fn assignment(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((path, value)) if !path.trim().is_empty() => {
            Ok((path.trim().to_string(), value.to_string()))
        }
        _ => Err("expected PATH=VALUE, such as workload.rate=200/s".into()),
    }
}

#[cfg(test)]
mod tests;
