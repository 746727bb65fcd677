//! The arguments of the commands that work on recorded runs, and of `notify`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};

use firedrill_core::image_reference::Reference;
use firedrill_text::quantity::parse_duration;

/// The folder with the runs.
#[derive(Debug, Clone, Args)]
pub struct Out {
    /// Look for the folders of the runs in DIR
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub out: PathBuf,
}

/// Arguments of `report`.
#[derive(Debug, Clone, Args)]
pub struct ReportArgs {
    /// Make the page of this run, given by folder or name, or the summary of these folders of runs
    #[arg(required = true, value_name = "RUN")]
    pub sources: Vec<PathBuf>,
    /// Write the page to FILE [default: report.html in the run's folder, or suite.html in the first folder of runs]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Write the write-up of one run to FILE, in Markdown, in place of the page; - is standard output
    #[arg(long, value_name = "FILE", conflicts_with_all = ["output", "open"])]
    pub markdown: Option<PathBuf>,
    /// Open the page in a browser
    #[arg(long)]
    pub open: bool,
    /// Where the runs are.
    #[command(flatten)]
    pub runs: Out,
    /// If the run has no result yet, run the programs of its checks even if another user or machine created the files
    #[arg(long)]
    pub allow_commands: bool,
}

/// Where the runs of CronJobs are.
#[derive(Debug, Clone, Args)]
#[group(id = "in_cluster", multiple = true)]
pub struct ClusterArgs {
    /// Look in this Kubernetes namespace [default: default]
    #[arg(short, long)]
    pub namespace: Option<String>,
    /// Use this context of the kubeconfig file [default: the current one]
    #[arg(long)]
    pub context: Option<String>,
    /// Read only this PersistentVolumeClaim [default: those of firedrill's CronJobs]
    #[arg(long, value_name = "NAME")]
    pub claim: Option<String>,
    /// Read the claim with firedrill from this image [default: the CronJob's]
    #[arg(long, value_name = "REF")]
    pub image: Option<Reference>,
}

/// Arguments of `history`.
#[derive(Debug, Clone, Args)]
#[command(mut_group("in_cluster", |group| group.requires("cluster")))]
pub struct HistoryArgs {
    /// List only the runs of this scenario, given by name or file
    pub scenario: Option<String>,
    /// Where the runs are.
    #[command(flatten)]
    pub runs: Out,
    /// Write an overview page to FILE
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Print all runs as JSON
    #[arg(long, conflicts_with = "csv")]
    pub json: bool,
    /// Print all runs as CSV
    #[arg(long)]
    pub csv: bool,
    /// Show which parts of each system have met which kinds of failure, and the gaps
    #[arg(long, conflicts_with = "csv")]
    pub coverage: bool,
    /// Mark the scenarios that have not run for this long
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = duration)]
    pub stale: Duration,
    /// List this many runs of each scenario
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub last: usize,
    /// List the runs that CronJobs have stored in the cluster
    #[arg(long, conflicts_with = "out")]
    pub cluster: bool,
    /// Where they are.
    #[command(flatten)]
    pub place: ClusterArgs,
}

/// Arguments of `fetch`.
#[derive(Debug, Clone, Args)]
pub struct FetchArgs {
    /// Copy only these runs, or the runs of these scenarios [default: all that are not here]
    #[arg(value_name = "RUN")]
    pub names: Vec<String>,
    /// Copy the folders of the runs to DIR
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub out: PathBuf,
    /// Where the runs are.
    #[command(flatten)]
    pub place: ClusterArgs,
}

/// Arguments of `prune`.
#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("rule").required(true).multiple(true))]
pub struct PruneArgs {
    /// Delete only runs of this scenario, given by name or file
    pub scenario: Option<String>,
    /// Keep the latest N runs of each drill
    #[arg(long, value_name = "N", group = "rule")]
    pub keep: Option<usize>,
    /// Delete only runs that began longer ago than this, such as 90d; 3m is three minutes
    #[arg(long, value_name = "DURATION", group = "rule", value_parser = duration)]
    pub older_than: Option<Duration>,
    /// Print the runs, and delete nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Where the runs are.
    #[command(flatten)]
    pub runs: Out,
}

/// Arguments of `compare`.
#[derive(Debug, Clone, Args)]
#[command(
    after_help = "Exit codes: 0 no figure is worse, 1 a figure is worse, 2 the arguments are \
    invalid, 3 a figure has too few runs."
)]
pub struct CompareArgs {
    /// Take the earlier runs from here: a run, a folder of runs, a JSON report or a baseline
    pub a: PathBuf,
    /// Take the runs to judge from here
    pub b: PathBuf,
    /// Use only the runs of this scenario, given by name or file
    #[arg(long)]
    pub scenario: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
    /// Where the runs are.
    #[command(flatten)]
    pub runs: Out,
}

/// Arguments of `baseline`.
#[derive(Debug, Clone, Args)]
pub struct BaselineArgs {
    /// Take the figures of these runs, folders of runs or JSON reports
    #[arg(required = true, value_name = "RUN")]
    pub sources: Vec<PathBuf>,
    /// Write the baseline to FILE
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,
    /// Use only the runs of this scenario, given by name or file
    #[arg(long)]
    pub scenario: Option<String>,
    /// Where the runs are.
    #[command(flatten)]
    pub runs: Out,
}

/// Arguments of `notify`.
#[derive(Debug, Clone, Args)]
pub struct NotifyArgs {
    /// Send a test message to each receiver; Jira gets an issue, and Confluence a page
    #[arg(long, required = true)]
    pub test: bool,
    /// Also test the receivers of this scenario
    pub scenario: Option<PathBuf>,
    /// Take the receivers from FILE [default: firedrill.yaml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

pub(super) fn duration(text: &str) -> Result<Duration, &'static str> {
    parse_duration(text).ok_or("expected a duration with its unit, such as 12h or 90d")
}
