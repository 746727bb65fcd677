//! The arguments of `run`.

use std::path::PathBuf;

use clap::Args;

use super::{FilterArgs, Variation, generators, resource, steering};
use firedrill_core::image_reference::Reference;
use firedrill_core::shared_copy::SharedCopy;
use firedrill_suite::{Selection, Shard};

/// Arguments of `run`.
#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Run these scenario files, or all in these folders; `-- PROGRAM...` after them runs that as their `tests`
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<PathBuf>,
    /// Which of the scenarios to run.
    #[command(flatten)]
    pub filter: FilterArgs,
    /// Run only every Nth drill, beginning with the Ith, counted from 0 or from 1
    #[arg(long, value_name = "I/N")]
    pub shard: Option<Shard>,
    /// Run only the drills whose latest result in --out is missing, a failure or no verdict
    #[arg(long)]
    pub last_failed: bool,
    /// Run up to N drills side by side, while this machine has spare capacity
    #[arg(long, short, value_name = "N", default_value_t = 1, conflicts_with = "in_cluster")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// Start no further drill after N have failed
    #[arg(long, value_name = "N", conflicts_with = "in_cluster")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    pub max_fail: Option<u32>,
    /// Overrides of the scenarios.
    #[command(flatten)]
    pub variation: Variation,
    /// Give each scenario its own seed, in their order
    #[arg(long, value_name = "A,B,...", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["seed", "in_cluster"])]
    pub seeds: Vec<u64>,
    /// Run each scenario N times, with consecutive seeds, and print the median and the worst of its figures
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub repeat: u32,
    /// Repeat a drill up to N times if it is inconclusive only because firedrill or its machine was too busy, or
    /// because a figure is just beyond its baseline
    #[arg(long, value_name = "N", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u32).range(0..=100))]
    pub retries: u32,
    /// Exit with code 0 if some drills are skipped for a missing program
    #[arg(long, overrides_with = "no_skip")]
    pub allow_skip: bool,
    /// Exit with code 3 if any drill is skipped [default]
    #[arg(long)]
    pub no_skip: bool,
    /// Create the folders of the runs in DIR
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub out: PathBuf,
    /// Write a JUnit report of all runs to FILE
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write a JSON report of all runs to FILE
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write the results as metrics to FILE, for the textfile collector of Prometheus' node_exporter
    #[arg(long, value_name = "FILE")]
    pub metrics: Option<PathBuf>,
    /// Make a drill inconclusive if it has not tested something that its scenario does not list under `accept`
    #[arg(long)]
    pub strict: bool,
    /// Serve a page to watch and steer the drill, on this PORT or HOST:PORT [default: a free port of 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1)]
    #[arg(default_missing_value = steering::LOOPBACK)]
    #[arg(value_parser = steering::address)]
    #[arg(conflicts_with_all = ["in_cluster", "repeat", "retries"])]
    pub ui: Option<steering::Address>,
    /// Windows and other drills.
    #[command(flatten)]
    pub permit: steering::PermitArgs,
    /// Run the drill as a job in the pods' cluster, and copy its output and records back
    #[arg(long)]
    pub in_cluster: bool,
    /// Run the job from this image: one that `firedrill image` built, or your own with firedrill at /firedrill and
    /// the programs that the scenario runs [default: the scenario's agent_image]
    #[arg(long, value_name = "REF", requires = "in_cluster")]
    pub image: Option<Reference>,
    /// Run the job as this service account [default: the one of `manifests rbac`]
    #[arg(long, value_name = "NAME", requires = "in_cluster")]
    pub service_account: Option<String>,
    /// Request these resources for the job's pod [default: cpu=250m,memory=128Mi]
    #[arg(long, value_name = "NAME=QUANTITY", requires = "in_cluster")]
    #[arg(value_delimiter = ',', value_parser = resource)]
    pub requests: Vec<(String, String)>,
    /// Limit the resources of the job's pod [default: cpu=2,memory=1Gi]
    #[arg(long, value_name = "NAME=QUANTITY", requires = "in_cluster")]
    #[arg(value_delimiter = ',', value_parser = resource)]
    pub limits: Vec<(String, String)>,
    /// The load generators.
    #[command(flatten)]
    pub load: generators::GeneratorArgs,
    /// Do not ask for confirmation before injecting faults into a target that is not local
    #[arg(long, short)]
    pub yes: bool,
}

impl RunArgs {
    /// Which of the scenarios to run.
    pub(crate) fn selection(&self) -> Selection<'_> {
        Selection {
            shard: self.shard.unwrap_or_default(),
            last_failed_in: if self.last_failed { Some(&self.out) } else { None },
            ..self.filter.selection()
        }
    }
}

/// Arguments of a process that runs one drill for `run --jobs` or `explore`.
#[derive(Debug, Clone, Args)]
pub struct ChildArgs {
    /// The drill.
    #[command(flatten)]
    pub run: RunArgs,
    /// Run a trial of a search: notify no receiver, and lock all nodes
    #[arg(long)]
    pub trial: bool,
    /// Use this copy of the system, which the suite owns
    #[arg(long, value_name = "JSON")]
    #[arg(value_parser = |text: &str| serde_json::from_str::<SharedCopy>(text))]
    pub copy: Option<SharedCopy>,
}
