//! The arguments of the commands with which people control drills.

use std::ffi::OsString;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use jiff::tz::TimeZone;

use super::runs::duration;
use crate::cli::cron::Cron;
use firedrill_core::image_reference::Reference;
use firedrill_text::quantity::Span;

/// The default address of the live page: a free port.
pub const LOOPBACK: &str = "127.0.0.1:0";
const REASON_MAX: usize = 500;

/// An address to listen on.
#[derive(Debug, Clone)]
pub struct Address {
    /// A name or an IP address, as in a URL.
    pub host: String,
    port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Parses `HOST:PORT`, only a port, or only an IP address.
pub(super) fn address(text: &str) -> Result<Address, &'static str> {
    let (host, port) = match text.parse::<IpAddr>() {
        Ok(IpAddr::V6(ip)) => return Ok(Address { host: format!("[{ip}]"), port: 0 }),
        Err(_) if text != "localhost" => text.rsplit_once(':').unwrap_or(("", text)),
        _ => (text, "0"),
    };
    let port =
        port.parse().map_err(|_| "expected PORT or HOST:PORT; put scenarios before this option")?;
    Ok(Address { host: if host.is_empty() { "127.0.0.1" } else { host }.into(), port })
}

fn reason(text: &str) -> Result<String, String> {
    match text.trim().chars().count() {
        1..=REASON_MAX => Ok(firedrill_report::plain(text.trim()).replace('\n', " ")),
        _ => Err(format!("expected a reason of 1 to {REASON_MAX} characters")),
    }
}

pub(super) fn time_zone(name: &str) -> Result<TimeZone, &'static str> {
    TimeZone::get(name)
        .map_err(|_| "expected the name of a time zone, such as Europe/Berlin or UTC")
}

/// How a drill deals with windows, with other drills, and with a busy machine.
#[derive(Debug, Clone, Default, Args)]
pub struct PermitArgs {
    /// Ignore the windows and blackouts of the configuration file; the report has the reason
    #[arg(long = "override", value_name = "REASON", value_parser = reason)]
    pub override_reason: Option<String>,
    /// Wait up to this long if another drill holds the nodes [default: do not wait]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub wait: Option<Duration>,
    /// Let checks pass although firedrill stood still for up to this long, and may have missed a defect in that time
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    #[arg(env = "FIREDRILL_TOLERATE_STALLS")]
    pub tolerate_stalls: Option<Duration>,
}

impl PermitArgs {
    /// The same options for another firedrill process.
    pub fn arguments(&self) -> impl Iterator<Item = String> {
        let reason = self.override_reason.as_ref().map(|reason| format!("--override={reason}"));
        let wait = self.wait.map(|limit| format!("--wait={}", Span(limit)));
        let stalls = self.tolerate_stalls.map(|limit| format!("--tolerate-stalls={}", Span(limit)));
        [reason, wait, stalls].into_iter().flatten()
    }
}

/// Selects running containers or pods, or the target of a scenario.
#[derive(Debug, Clone, Args)]
#[command(group = clap::ArgGroup::new("nodes").required(true))]
#[command(next_help_heading = "Nodes")]
pub struct NodeArgs {
    /// The containers of this running Compose project
    #[arg(long, value_name = "NAME", group = "nodes", conflicts_with = "namespace")]
    pub project: Option<String>,
    /// These running containers
    #[arg(
        long,
        value_name = "NAME",
        value_delimiter = ',',
        group = "nodes",
        conflicts_with = "namespace"
    )]
    pub containers: Vec<String>,
    /// The containers with these labels, such as app=etcd; with --namespace, the pods
    #[arg(long, short = 'l', value_name = "LABELS", group = "nodes")]
    pub selector: Option<String>,
    /// The pods of this Deployment
    #[arg(long, value_name = "NAME", group = "nodes")]
    pub deployment: Option<String>,
    /// The pods of this StatefulSet
    #[arg(long, value_name = "NAME", group = "nodes")]
    pub statefulset: Option<String>,
    /// The pods of this DaemonSet
    #[arg(long, value_name = "NAME", group = "nodes")]
    pub daemonset: Option<String>,
    /// The target of this scenario, with its workload, probes, guards and checks, but without its planned faults
    #[arg(long, value_name = "FILE", group = "nodes")]
    #[arg(conflicts_with_all = ["namespace", "context", "agent_image"])]
    pub scenario: Option<PathBuf>,
    /// The namespace of the pods [default: default]
    #[arg(long, short, value_name = "NAME")]
    pub namespace: Option<String>,
    /// The context in the kubeconfig file [default: the current one]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["project", "containers"])]
    pub context: Option<String>,
    /// The image of the agents in pods, which network faults need; see `firedrill image`
    #[arg(long, value_name = "REF", conflicts_with_all = ["project", "containers"])]
    pub agent_image: Option<Reference>,
    /// With --scenario, apply this entry of its `environments`
    #[arg(long, value_name = "NAME", requires = "scenario")]
    pub environment: Option<String>,
    /// Set another field of the scenario, such as blast_radius.nodes=1; may be repeated
    #[arg(long = "set", value_name = "PATH=VALUE", value_parser = super::assignment)]
    pub set: Vec<(String, String)>,
    /// Take windows, probes and receivers from FILE [default: firedrill.yaml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// The arguments that `inject`, `serve` and `nodes` share.
#[derive(Debug, Clone, Args)]
pub struct UnplannedArgs {
    /// Create the folder of the run in DIR
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub out: PathBuf,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// Windows and other drills.
    #[command(flatten)]
    pub permit: PermitArgs,
    /// The nodes.
    #[command(flatten)]
    pub nodes: NodeArgs,
}

/// Arguments of `nodes`.
#[derive(Debug, Clone, Args)]
pub struct NodesArgs {
    /// Measure the traffic of the nodes for this long, and list it; --out, --yes, --override and --wait apply to this
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub traffic: Option<Duration>,
    /// The other arguments.
    #[command(flatten)]
    pub drill: UnplannedArgs,
}

/// Arguments of `inject`.
#[derive(Debug, Clone, Args)]
pub struct InjectArgs {
    /// The fault, as in a scenario, such as 'pause: {nodes: db}'; `firedrill list faults` has all
    pub fault: String,
    /// Heal it after this time [default: on Enter or Ctrl-C, or after 24h]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub length: Option<Duration>,
    /// The other arguments.
    #[command(flatten)]
    pub drill: UnplannedArgs,
}

/// Arguments of `serve`.
#[derive(Debug, Clone, Args)]
pub struct ServeArgs {
    /// Listen on this PORT or HOST:PORT [default: a free port of 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    #[arg(default_value = LOOPBACK, hide_default_value = true)]
    pub listen: Address,
    /// Run this command with FIREDRILL_URL and FIREDRILL_TOKEN, heal when it ends, and pass on its exit code
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
    /// The other arguments.
    #[command(flatten)]
    pub drill: UnplannedArgs,
}

/// Selects stop switches and drills. Without any option: those of this machine and of its Docker engine.
#[derive(Debug, Clone, Args)]
pub struct ScopeArgs {
    /// The drills that run on this machine, whatever their target [default: this machine and its Docker engine]
    #[arg(long)]
    pub machine: bool,
    /// The drills of containers in this Docker engine, wherever they run [default: the engine of `docker`]
    #[arg(long, value_name = "ADDRESS")]
    pub engine: Option<Option<String>>,
    /// The drills of pods in this namespace, wherever they run; may be repeated
    #[arg(long, short, value_name = "NAME", value_delimiter = ',')]
    pub namespace: Vec<String>,
    /// The context in the kubeconfig file [default: the current one]
    #[arg(long, value_name = "NAME", requires = "namespace")]
    pub context: Option<String>,
}

/// Arguments of `halt`.
#[derive(Debug, Clone, Args)]
pub struct HaltArgs {
    /// Why; stopped and refused drills report it
    #[arg(long, value_name = "TEXT", value_parser = reason, default_value = "no reason was given")]
    pub reason: String,
    /// The switches.
    #[command(flatten)]
    pub scopes: ScopeArgs,
}

/// Arguments of `status`.
#[derive(Debug, Clone, Args)]
pub struct StatusArgs {
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// The switches.
    #[command(flatten)]
    pub scopes: ScopeArgs,
}

/// When drills run.
#[derive(Debug, Clone, Args)]
pub struct Times {
    /// Minute, hour, day, month and weekday, such as '0 3 * * 1-5'
    #[arg(long, value_name = "CRON")]
    pub cron: Cron,
    /// The time zone of these times, such as Europe/Berlin
    #[arg(long, value_name = "NAME", default_value = "UTC", value_parser = time_zone)]
    pub timezone: TimeZone,
}

/// A program that starts jobs at their times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scheduler {
    /// A CronJob for each scenario, with its service account
    Kubernetes,
    /// A service and a timer
    Systemd,
    /// A line for crontab
    Cron,
    /// A workflow of GitHub Actions
    Github,
}

/// Arguments of `schedule`.
#[derive(Debug, Clone, Args)]
pub struct ScheduleArgs {
    /// Run these scenario files, or all in these folders
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<PathBuf>,
    /// Which of the scenarios to run.
    #[command(flatten)]
    pub filter: super::FilterArgs,
    /// Apply this entry of the scenarios' `environments`
    #[arg(long, value_name = "NAME")]
    pub environment: Option<String>,
    /// The times.
    #[command(flatten)]
    pub times: Times,
    /// Print the job for this scheduler
    #[arg(long = "as", value_enum, value_name = "SCHEDULER")]
    pub scheduler: Scheduler,
    /// Write the job's files into DIR instead
    #[arg(long, short, value_name = "DIR")]
    pub output: Option<PathBuf>,
    /// Take windows, probes and receivers from FILE [default: firedrill.yaml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// For kubernetes: run the drills from this image [default: the scenario's agent_image]
    #[arg(long, value_name = "REF")]
    pub image: Option<Reference>,
    /// For kubernetes: store the runs on this PersistentVolumeClaim
    #[arg(long, value_name = "NAME")]
    pub claim: Option<String>,
    /// Run the login program of a kubeconfig file that the scenario names, also when the job heals
    #[arg(long)]
    pub allow_commands: bool,
}

impl ScheduleArgs {
    /// The changes that the job makes to its scenarios.
    pub fn variation(&self) -> super::Variation {
        let ScheduleArgs { environment, config, .. } = self.clone();
        super::Variation { environment, config, ..Default::default() }
    }
}

/// Arguments of `due`.
#[derive(Debug, Clone, Args)]
pub struct DueArgs {
    /// The times.
    #[command(flatten)]
    pub times: Times,
    /// How late a drill may start, up to a day
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = duration)]
    pub within: Duration,
}
