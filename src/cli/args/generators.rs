//! The arguments for load generators.

use std::net::SocketAddr;

use clap::Args;

/// Where the clients of a drill run.
#[derive(Debug, Clone, Args)]
pub struct GeneratorArgs {
    /// Run the clients in N further pods, each with the resources of the job's pod
    #[arg(long, value_name = "N", requires = "in_cluster")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub generators: Option<u32>,
    /// Spread the generators evenly over the zones
    #[arg(long, requires = "generators")]
    pub spread_zones: bool,
    /// Wait for N generators, and let them run the clients
    #[arg(long, value_name = "N", hide = true, conflicts_with = "in_cluster")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub await_generators: Option<u32>,
    /// Wait for them at this address [default: all addresses]
    #[arg(long, value_name = "ADDRESS", hide = true, requires = "await_generators")]
    pub generator_address: Option<SocketAddr>,
    /// Do not run the drill, but be a generator for the runner at this address
    #[arg(long, value_name = "ADDRESS", hide = true, conflicts_with = "in_cluster")]
    pub generate_for: Option<String>,
}
