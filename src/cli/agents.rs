//! Subcommands that firedrill runs in containers and pods: the agents in a node's network namespace and process
//! namespace, their helpers, and a clock witness.

use std::ffi::OsString;
use std::time::Duration;

use clap::Parser;
use rustix::process::{Pid, Signal, kill_process};

use super::exit::Exit;
use super::inner::with_name;
use super::inner_args::OfAgent;
use super::{CliError, terminal};
use firedrill_agent::conversation::{ExitReason, SessionOptions};
use firedrill_agent::network::protocol::Shaping;
use firedrill_agent::{self as agent, AgentError};
use firedrill_check::quantity::Span;
use firedrill_core::runtime::Runtime;

/// How an agent can shape links, or why this could not be determined.
pub(super) type Said = Result<Shaping, String>;

/// Describes the mechanism that will shape links.
pub(super) fn told(said: &Said) -> String {
    match said {
        Ok(Shaping::Netem) => "the kernel's netem".into(),
        Ok(Shaping::Tap(no_netem)) => {
            format!("the agent's own traffic shaper, through a TAP device: {no_netem}")
        }
        Ok(Shaping::Nothing(why) | Shaping::Unfiltered(why)) => format!("not available: {why}"),
        Err(why) => format!("not known yet: {why}"),
    }
}

pub(super) fn run(command: OfAgent) -> Result<Exit, CliError> {
    match command {
        OfAgent::AgentKill(passed) => agent_kill(passed.args),
        OfAgent::AgentSweep => agent_sweep(),
        OfAgent::AgentShaping(passed) => agent_shaping(&passed.args),
        OfAgent::Agent(passed) => agent(passed.args),
        OfAgent::AgentClient(passed) => agent_client(passed.args),
        OfAgent::AgentWithin(passed) => agent_within(passed.args),
        OfAgent::AgentStress(passed) => agent_stress(&passed.args),
        OfAgent::AgentReads(passed) => agent_reads(&passed.args),
        OfAgent::AgentLimits(passed) => agent_limits(&passed.args),
        OfAgent::ClockWitness => clock_witness(),
    }
}

/// Kills one process. Runs in a helper container that sees the host's processes.
fn agent_kill(args: Vec<OsString>) -> Result<Exit, CliError> {
    let pid = args.first().and_then(|pid| pid.to_str()).and_then(|pid| pid.parse().ok());
    let pid: i32 = pid.ok_or_else(|| CliError::Invalid("expected one process id".into()))?;
    let process = Pid::from_raw(pid).filter(|_| pid > 1);
    let process = process
        .ok_or_else(|| CliError::Failed(format!("{pid} is not a process ID that can be killed")))?;
    kill_process(process, Signal::KILL)
        .map_err(|e| CliError::Failed(format!("process {pid}: {e}")))?;
    Ok(Exit::Pass)
}

/// Removes the network devices that a killed agent left in this network namespace, and reports their number if there
/// were any.
fn agent_sweep() -> Result<Exit, CliError> {
    let swept = agent::network::sweep().map_err(|e| CliError::Failed(e.to_string()))?;
    if swept > 0 {
        terminal::say(&format!("removed {swept} network devices"));
    }
    Ok(Exit::Pass)
}

/// Writes to a file how an agent would shape traffic in this network namespace.
fn agent_shaping(args: &[OsString]) -> Result<Exit, CliError> {
    let file = args.first().ok_or_else(|| CliError::Invalid("expected a file".into()))?;
    let said = serde_json::to_vec(&agent::network::shaping());
    let said = said.map_err(|e| CliError::Failed(e.to_string()))?;
    std::fs::write(file, said).map_err(|e| CliError::write(file.as_ref(), e))?;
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
}

impl Agent {
    fn options(&self) -> SessionOptions {
        SessionOptions { lease: self.lease.0, hello_after_input: self.after_a_line }
    }
}

/// Runs the agent in a node's network namespace until its input ends or its lease expires. Faults end with the
/// process.
fn agent(args: Vec<OsString>) -> Result<Exit, CliError> {
    let told = Agent::parse_from(with_name("firedrill agent", args));
    serve(told.lease, agent::network::serve(told.options(), !told.without_egress))
}

/// Runs the agent that measures links from the clients' side until its input ends or its lease expires.
fn agent_client(args: Vec<OsString>) -> Result<Exit, CliError> {
    let told = Agent::parse_from(with_name("firedrill agent-client", args));
    serve(told.lease, agent::network::serve_client(told.options()))
}

/// Runs the agent in a node's process namespace until its input ends or its lease expires.
fn agent_within(args: Vec<OsString>) -> Result<Exit, CliError> {
    let told = Agent::parse_from(with_name("firedrill agent-within", args));
    serve(told.lease, agent::node_process::serve(told.options()))
}

fn serve(
    lease: Span,
    agent: impl Future<Output = Result<ExitReason, AgentError>>,
) -> Result<Exit, CliError> {
    let failed = |e: &dyn std::fmt::Display| CliError::Failed(e.to_string());
    let runtime = Runtime::current_thread()?;
    let ended = runtime.block_on(agent).map_err(|e| failed(&e));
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
        let mut words = args.iter().map(|word| word.to_str());
        let workers = words.next()??.parse().ok()?;
        let share = words.next()??.parse().ok()?;
        Some((workers, share, words.next()??.parse().ok()?))
    };
    let expected = || CliError::Invalid("expected workers, a share, and bytes".into());
    let (workers, share, memory) = stress().ok_or_else(expected)?;
    agent::node_process::run_stress(workers, share, memory)
        .map_err(|e| CliError::Failed(e.to_string()))?;
    Ok(Exit::Pass)
}

/// Reads this program's file, bypassing the page cache, in a separate process. Arguments: bytes per read, bytes in
/// total.
fn agent_reads(args: &[OsString]) -> Result<Exit, CliError> {
    let told = || {
        let mut words = args.iter().map(|word| word.to_str());
        let piece = words.next()??.parse().ok()?;
        Some((piece, words.next()??.parse().ok()?))
    };
    let expected = || CliError::Invalid("expected bytes at a time, and total bytes".into());
    let (piece, bytes) = told().ok_or_else(expected)?;
    agent::node_process::run_reader(piece, bytes).map_err(|e| CliError::Failed(e.to_string()))?;
    Ok(Exit::Pass)
}

/// Restores a node's resource limits. Arguments: the original limits, for how many milliseconds to check that they
/// persist, and the limits that the run had set. Prints the files that it did not change.
fn agent_limits(args: &[OsString]) -> Result<Exit, CliError> {
    let told = || {
        let mut words = args.iter().map(|word| word.to_str());
        let own = serde_json::from_str(words.next()??).ok()?;
        let patience = Duration::from_millis(words.next()??.parse().ok()?);
        let set = words.next().map(|set| serde_json::from_str(set?).ok());
        Some((own, patience, if let Some(set) = set { Some(set?) } else { None }))
    };
    let expected = || CliError::Invalid("expected limits as JSON, and milliseconds".into());
    let (own, patience, set) = told().ok_or_else(expected)?;
    let kept = agent::node_process::restore_limits(&own, set.as_ref(), patience);
    terminal::data(&kept.map_err(|e| CliError::Failed(e.to_string()))?.join(", "))?;
    Ok(Exit::Pass)
}

/// Prints the current time for each line of input.
fn clock_witness() -> Result<Exit, CliError> {
    let said =
        agent::node_process::clock::run_witness(std::io::stdin().lock(), std::io::stdout().lock());
    said.map_err(|e| CliError::Failed(format!("the time cannot be serialised: {e}")))?;
    Ok(Exit::Pass)
}
