//! The arguments of the subcommands that only firedrill itself runs: for nodes, agents and drills in a pod.

use std::ffi::OsString;

use clap::Args;

/// Arguments of internal subcommands, which parse them themselves.
#[derive(Debug, Clone, Args)]
pub struct Passed {
    /// The arguments, unparsed.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub args: Vec<OsString>,
}

/// Commands for agents and their helpers.
#[cfg(feature = "agents")]
#[derive(Debug, clap::Subcommand)]
pub enum OfAgent {
    /// Kill one process of the host, from a helper container
    #[command(hide = true)]
    AgentKill(Passed),
    /// Remove network devices that a killed agent left in this network namespace
    #[command(hide = true)]
    AgentSweep,
    /// Write how an agent would shape traffic in this pod
    #[command(hide = true)]
    AgentShaping(Passed),
    /// Run the agent that shares a node's network namespace
    #[command(hide = true)]
    Agent(Passed),
    /// Run the agent that measures links from the clients' side
    #[command(hide = true)]
    AgentClient(Passed),
    /// Run the agent that shares a node's process namespace
    #[command(hide = true)]
    AgentWithin(Passed),
    /// Forward the clients' connections to a Kubernetes Service
    #[command(hide = true)]
    AgentRelay(Passed),
    /// Consume CPU time and memory of a node
    #[command(hide = true)]
    AgentStress(Passed),
    /// Follow the system calls of a node
    #[command(hide = true)]
    AgentTrace,
    /// Read from disk to measure a node's read throughput
    #[command(hide = true)]
    AgentReads(Passed),
    /// Restore a node's resource limits
    #[command(hide = true)]
    AgentLimits(Passed),
    /// Search or empty the volumes of a node
    #[command(hide = true)]
    AgentData(Passed),
    /// Copy folders of the host
    #[command(hide = true)]
    AgentCopy(Passed),
    /// Remove the contents of a folder
    #[command(hide = true)]
    AgentEmpty { folder: std::path::PathBuf },
    /// Run the agent that owns the nodes' disks
    #[command(hide = true)]
    AgentDisks(Passed),
    /// Print what an engine's machine lacks for that agent, from a privileged container
    #[command(hide = true)]
    AgentDisksCheck,
    /// Remove the mounts that a killed one left, from a privileged container
    #[command(hide = true)]
    AgentDisksRelease(Passed),
    /// Keep the container of a stop switch running
    #[command(hide = true)]
    AgentIdle,
    /// Print the current time for each line of input, to prove clock skew
    #[command(hide = true)]
    ClockWitness,
}

/// Commands for a drill in a pod.
#[cfg(feature = "kubernetes")]
#[derive(Debug, clap::Subcommand)]
pub enum InPod {
    /// Run a drill in a pod for a remote user
    #[command(name = "in-pod", hide = true)]
    Drill(Passed),
    /// Write the drill's records to standard output as an archive
    #[command(name = "in-pod-fetch", hide = true)]
    Fetch {
        /// Mark the records as copied instead
        #[arg(long)]
        done: bool,
        /// Write only the files of this run
        #[arg(long)]
        run: Option<String>,
    },
    /// Keep a pod running until it is removed
    #[command(name = "in-pod-wait", hide = true)]
    Wait,
    /// Ask the drill to end
    #[command(name = "in-pod-stop", hide = true)]
    Stop,
    /// Pass each byte of the input on to the drill as a heartbeat
    #[command(name = "in-pod-heartbeat", hide = true)]
    Heartbeat,
    /// Wait for the drill's container to end, then revert what the drill left behind
    #[command(name = "in-pod-cleanup", hide = true)]
    CleanupSidecar,
}
