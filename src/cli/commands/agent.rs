//! Subcommands that firedrill runs in containers and pods: the agents in a node's network namespace and process
//! namespace, their helpers, and a clock witness.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

use clap::Parser;
use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::args::internal::OfAgent;
use crate::cli::exit::Exit;
use crate::cli::with_name;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_agent::conversation::{ExitReason, SessionOptions};
use firedrill_agent::{self as agent, AgentError};
use firedrill_core::runtime::Runtime;
use firedrill_text::quantity::Span;

pub fn run(command: OfAgent) -> Result<Exit, CliError> {
    match command {
        OfAgent::AgentKill(passed) => agent_kill(passed.args),
        OfAgent::AgentSweep => agent_sweep(),
        OfAgent::AgentShaping(passed) => agent_shaping(&passed.args),
        OfAgent::Agent(passed) => agent(passed.args),
        OfAgent::AgentClient(passed) => agent_client(passed.args),
        OfAgent::AgentWithin(passed) => agent_within(passed.args),
        OfAgent::AgentRelay(passed) => agent_relay(passed.args),
        OfAgent::AgentStress(passed) => agent_stress(&passed.args),
        OfAgent::AgentTrace => agent_trace(),
        OfAgent::AgentReads(passed) => agent_reads(&passed.args),
        OfAgent::AgentLimits(passed) => agent_limits(&passed.args),
        OfAgent::AgentData(passed) => agent_data(&passed.args),
        OfAgent::AgentCopy(passed) => agent_copy(&passed.args),
        OfAgent::AgentEmpty { folder } => firedrill_host::tree::remove_contents(&folder)
            .map(|()| Exit::Pass)
            .map_err(CliError::failed),
        OfAgent::AgentDisks(passed) => agent_disks(passed.args),
        OfAgent::AgentDisksCheck => agent_disks_check(),
        OfAgent::AgentDisksRelease(passed) => agent_disks_release(&passed.args),
        OfAgent::AgentIdle => agent_idle(),
        OfAgent::ClockWitness => clock_witness(),
    }
}

/// Waits for SIGTERM, which the first process of a container would ignore.
fn agent_idle() -> Result<Exit, CliError> {
    Runtime::current_thread()?.block_on(async {
        signal(SignalKind::terminate()).map_err(CliError::Signals)?.recv().await;
        Ok(Exit::Pass)
    })
}

/// Kills one process. Runs in a helper container that sees the host's processes.
fn agent_kill(args: Vec<OsString>) -> Result<Exit, CliError> {
    let pid = args.first().and_then(|pid| pid.to_str()).and_then(|pid| pid.parse().ok());
    let pid: i32 = pid.ok_or(UsageError::Expected("one process id"))?;
    let process = match Pid::from_raw(pid) {
        Some(process) if pid > 1 => process,
        _ => return Err(CliError::NotKillable(pid)),
    };
    kill_process(process, Signal::KILL).map_err(|e| CliError::of(format!("process {pid}"), e))?;
    Ok(Exit::Pass)
}

/// Removes the network devices that a killed agent left in this network namespace, and reports their number if there
/// were any.
fn agent_sweep() -> Result<Exit, CliError> {
    let removed = agent::network::sweep().map_err(CliError::failed)?;
    if removed > 0 {
        terminal::say(&format!("removed {removed} network devices"));
    }
    Ok(Exit::Pass)
}

/// Writes to a file how an agent would shape traffic in this network namespace.
fn agent_shaping(args: &[OsString]) -> Result<Exit, CliError> {
    let file = args.first().ok_or(UsageError::Expected("a file"))?;
    let result = serde_json::to_vec(&agent::network::shaping());
    let result = result.map_err(CliError::failed)?;
    std::fs::write(file, result).map_err(|e| CliError::write(file.as_ref(), e))?;
    Ok(Exit::Pass)
}

#[derive(Debug, Parser)]
#[command(name = "firedrill agent", about = "Run in a node's network namespace")]
struct Agent {
    /// Exit after this time without input
    #[arg(long)]
    lease: Span,
    /// Send the greeting only after the first line of input
    #[arg(long)]
    after_a_line: bool,
    /// Inject network faults as on a kernel before 5.16, without the hook for outgoing frames
    #[arg(long)]
    without_egress: bool,
    /// Inject them as on a kernel without rules for devices
    #[arg(long)]
    without_ingress: bool,
    /// Inject them as in a user namespace, without rules that rewrite packets
    #[arg(long)]
    without_rewriting: bool,
    /// Intercept calls as on a kernel that cannot destroy sockets
    #[arg(long)]
    without_destroy: bool,
}

impl Agent {
    fn options(&self) -> SessionOptions {
        SessionOptions { lease: self.lease.0, hello_after_input: self.after_a_line }
    }
}

/// Runs the agent in a node's network namespace until its input ends or its lease expires. Faults end with the
/// process.
fn agent(args: Vec<OsString>) -> Result<Exit, CliError> {
    let options = Agent::parse_from(with_name("firedrill agent", args));
    let allowed = agent::network::protocol::Features {
        ingress: !options.without_ingress,
        egress: !options.without_egress,
        rewriting: !options.without_rewriting,
        ..Default::default()
    };
    serve(
        options.lease,
        agent::network::serve(options.options(), allowed, !options.without_destroy),
    )
}

/// Runs the agent that measures links from the clients' side until its input ends or its lease expires.
fn agent_client(args: Vec<OsString>) -> Result<Exit, CliError> {
    let options = Agent::parse_from(with_name("firedrill agent-client", args));
    serve(options.lease, agent::network::serve_client(options.options()))
}

/// Runs the agent in a node's process namespace until its input ends or its lease expires.
fn agent_within(args: Vec<OsString>) -> Result<Exit, CliError> {
    let options = Agent::parse_from(with_name("firedrill agent-within", args));
    serve(options.lease, agent::node_process::serve(options.options()))
}

#[derive(Debug, Parser)]
#[command(name = "firedrill agent-disks", about = "Own the disks of a run's nodes")]
struct DiskAgent {
    /// Exit after this time without input
    #[arg(long)]
    lease: Span,
    /// Enter the mount namespace of the container's engine
    #[arg(long)]
    in_container: bool,
}

fn enter_engine_mounts() -> Result<(), CliError> {
    agent::disks::enter_parent_mounts().map_err(|e| CliError::of("the engine's mounts", e))
}

/// Runs the disk agent until its input ends or its lease expires. Its mounts end with it.
fn agent_disks(args: Vec<OsString>) -> Result<Exit, CliError> {
    let DiskAgent { lease, in_container } =
        DiskAgent::parse_from(with_name("firedrill agent-disks", args));
    in_container.then(enter_engine_mounts).transpose()?;
    serve(lease, agent::disks::serve(SessionOptions { lease: lease.0, hello_after_input: false }))
}

fn agent_disks_check() -> Result<Exit, CliError> {
    enter_engine_mounts()?;
    terminal::data(&serde_json::to_string(&agent::disks::missing()).map_err(CliError::failed)?)?;
    Ok(Exit::Pass)
}

fn agent_disks_release(paths: &[OsString]) -> Result<Exit, CliError> {
    enter_engine_mounts()?;
    let released = paths.iter().try_for_each(|path| agent::disks::mounts::release(path.as_ref()));
    released.map(|()| Exit::Pass).map_err(CliError::failed)
}

#[derive(Debug, Parser)]
#[command(name = "firedrill agent-relay", about = "Forward connections to a Kubernetes Service")]
struct Relay {
    /// Exit after this time without a message from the runner
    #[arg(long)]
    lease: Span,
    /// Serve the runner whose key has this SHA-256 digest
    #[arg(long)]
    key_digest: String,
    /// Also serve the load generator at this address
    #[arg(long)]
    generator: Vec<std::net::IpAddr>,
    /// The address of the Service
    service: SocketAddr,
    /// Endpoints to test if the Service does not answer
    endpoints: Vec<SocketAddr>,
}

/// Forwards connections until the runner is gone.
fn agent_relay(args: Vec<OsString>) -> Result<Exit, CliError> {
    let relay = Relay::parse_from(with_name("firedrill agent-relay", args));
    let served = agent::relay::serve(agent::relay::Options {
        lease: relay.lease.0,
        key_digest: relay.key_digest,
        generators: relay.generator,
        service: relay.service,
        endpoints: relay.endpoints,
    });
    Runtime::current_thread()?.block_on(served).map_err(|e| CliError::of("the relay", e))?;
    Ok(Exit::Pass)
}

fn serve(
    lease: Span,
    agent: impl Future<Output = Result<ExitReason, AgentError>>,
) -> Result<Exit, CliError> {
    let runtime = Runtime::current_thread()?;
    let ended = runtime.block_on(agent).map_err(CliError::failed);
    // A normal shutdown would wait for a pending read of the input.
    runtime.shutdown_background();
    if ended? == ExitReason::LeaseExpired {
        terminal::say(&format!(
            "no line received for {lease}: the agent exits and reverts its changes"
        ));
    }
    Ok(Exit::Pass)
}

/// Consumes CPU time and memory of a node in a separate process. Arguments: workers, the fraction of time that each
/// worker computes, bytes of memory.
fn agent_stress(args: &[OsString]) -> Result<Exit, CliError> {
    let stress = || {
        let mut args = args.iter().map(|arg| arg.to_str());
        let workers = args.next()??.parse().ok()?;
        let share = args.next()??.parse().ok()?;
        Some((workers, share, args.next()??.parse().ok()?))
    };
    let expected = || UsageError::Expected("workers, a share, and bytes");
    let (workers, share, memory) = stress().ok_or_else(expected)?;
    agent::node_process::run_stress(workers, share, memory).map_err(CliError::failed)?;
    Ok(Exit::Pass)
}

/// Follows the system calls of the processes that its parent, an agent, can see.
fn agent_trace() -> Result<Exit, CliError> {
    agent::node_process::run_tracer().map_err(CliError::failed)?;
    Ok(Exit::Pass)
}

/// Reads this program's file, bypassing the page cache, in a separate process. Arguments: bytes per read, bytes in
/// total.
fn agent_reads(args: &[OsString]) -> Result<Exit, CliError> {
    let parse = || {
        let mut args = args.iter().map(|arg| arg.to_str());
        let piece = args.next()??.parse().ok()?;
        Some((piece, args.next()??.parse().ok()?))
    };
    let expected = || UsageError::Expected("bytes at a time, and total bytes");
    let (piece, bytes) = parse().ok_or_else(expected)?;
    agent::node_process::run_reader(piece, bytes).map_err(CliError::failed)?;
    Ok(Exit::Pass)
}

/// Restores a node's resource limits. Arguments: the original limits, for how many milliseconds to check that they
/// persist, and the limits that the run had set. Prints the files that it did not change.
fn agent_limits(args: &[OsString]) -> Result<Exit, CliError> {
    let parse = || {
        let mut args = args.iter().map(|arg| arg.to_str());
        let original = serde_json::from_str(args.next()??).ok()?;
        let duration = Duration::from_millis(args.next()??.parse().ok()?);
        let set = args.next().map(|set| serde_json::from_str(set?).ok());
        Some((original, duration, if let Some(set) = set { Some(set?) } else { None }))
    };
    let expected = || UsageError::Expected("limits as JSON, and milliseconds");
    let (original, duration, set) = parse().ok_or_else(expected)?;
    let kept = agent::node_process::restore_limits(&original, set.as_ref(), duration);
    terminal::data(&kept.map_err(CliError::failed)?.join(", "))?;
    Ok(Exit::Pass)
}

/// Searches folders and may empty them. Its argument and its output are those of `folders::examine`, as JSON.
fn agent_data(args: &[OsString]) -> Result<Exit, CliError> {
    let parsed = args.first().and_then(|json| serde_json::from_str(json.to_str()?).ok());
    let (folders, marks, destroys): (Vec<_>, _, _) =
        parsed.ok_or(UsageError::Expected("folders, marks and a flag as JSON"))?;
    let examined = agent::folders::examine(&folders, &marks, destroys).map_err(CliError::failed)?;
    terminal::data(&serde_json::to_string(&examined).map_err(CliError::failed)?)?;
    Ok(Exit::Pass)
}

/// Copies folders, and prints which of them are sockets or devices.
fn agent_copy(args: &[OsString]) -> Result<Exit, CliError> {
    let parsed = args.first().and_then(|json| serde_json::from_str(json.to_str()?).ok());
    let order: agent::copy::Order = parsed.ok_or(UsageError::Expected("an order as JSON"))?;
    let special = order.carry_out().map_err(CliError::failed)?;
    terminal::data(&serde_json::to_string(&special).map_err(CliError::failed)?)?;
    Ok(Exit::Pass)
}

/// Prints the current time for each line of input.
fn clock_witness() -> Result<Exit, CliError> {
    let result =
        agent::node_process::clock::run_witness(std::io::stdin().lock(), std::io::stdout().lock());
    result.map_err(|e| CliError::of("the time cannot be serialised", e))?;
    Ok(Exit::Pass)
}
