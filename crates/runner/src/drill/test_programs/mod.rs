//! Runs the programs of `tests` side by side, from the start of the load.
//!
//! Invariant: all processes of a program have its *mark* in their environment, by which they are found and ended: on
//! this machine by the runner or the journal, and in a container by an [`ExitTrap`].

pub(crate) mod addresses;
mod forward;
mod output;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::commands::CommandRunner;
use super::context::Context;
use super::execution::{Execution, Location, exit_of, is_not_executed};
use super::exit_trap::ExitTrap;
use super::nodes::NodeStates;
use crate::error::{Abort, GroupError};
use crate::journal::Undo;
use addresses::Addresses;
use firedrill_agent::process;
use firedrill_core::event::EventKind;
use firedrill_core::transcript::mask;
use firedrill_judge::test_programs::describe;
use firedrill_record::history::test_programs::{TestOutcome, TestProgram};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::{At, CommandStep, Leaders, StepCommand};
use firedrill_target::provider::Prepared;
use output::OutputLog;

/// How long a program waits for the leader that it names.
const LEADER_LIMIT: Duration = Duration::from_secs(60);
/// The least time between two starts of a program with `repeat`.
const REPEAT_INTERVAL: Duration = Duration::from_millis(100);
/// How long the processes of a program may take to die.
const KILL_LIMIT: Duration = Duration::from_secs(5);
/// The variable that has the mark in a container.
const MARK: &str = "FIREDRILL_TEST_ID";

/// The programs of a drill.
pub(super) struct TestPrograms<'a> {
    commands: &'a CommandRunner<'a>,
    addresses: Addresses,
    /// Cancelled when the plan's time is over.
    pub plan_ended: CancellationToken,
    /// Cancelled when no program runs any more.
    all_ended: CancellationToken,
    /// The first program that has not succeeded.
    failure: Mutex<Option<TestProgram>>,
}

/// An entry of `tests`.
struct Test<'a> {
    scenario: &'a Scenario,
    step: &'a At<CommandStep>,
    command: StepCommand,
    /// Its position, from 1.
    number: usize,
}

/// Records the programs before they run, so that the report also has those that never do.
pub(super) fn announce(context: &Context, scenario: &Scenario) {
    for step in &scenario.tests {
        context.emit(EventKind::Test(planned(scenario, step).into()));
    }
}

fn planned(scenario: &Scenario, step: &At<CommandStep>) -> TestProgram {
    let mut program = TestProgram::default();
    program.name = step.name();
    program.line = step.place.file_line();
    program.expects_faults = !scenario.faults.is_empty();
    program
}

impl<'a> TestPrograms<'a> {
    /// Opens the addresses for the programs.
    pub fn new(
        commands: &'a CommandRunner<'a>,
        prepared: Option<&Prepared>,
        states: &Arc<NodeStates>,
    ) -> Result<TestPrograms<'a>, Abort> {
        let moving = prepared.map(addresses::moving_nodes).unwrap_or_default();
        let addresses = Addresses::open(&commands.systems.placeholders.book, states, &moving);
        Ok(TestPrograms {
            commands,
            addresses: addresses.map_err(Abort::failed)?,
            plan_ended: CancellationToken::new(),
            all_ended: CancellationToken::new(),
            failure: Mutex::default(),
        })
    }

    pub fn is_running(&self) -> bool {
        let has_tests = self.commands.scenario.is_some_and(|scenario| !scenario.tests.is_empty());
        has_tests && !self.all_ended.is_cancelled()
    }

    /// Fails if a program has not succeeded. That ends a tryout.
    pub fn require_success(&self) -> Result<(), Abort> {
        let Some(program) = self.failure.lock().take() else { return Ok(()) };
        let output = String::from_iter(program.output.iter().map(|line| format!("\n  | {line}")));
        Err(Abort::Test { name: program.label(), why: describe(&program) + &output })
    }

    /// Runs all programs until they have ended, or the schedule has.
    pub async fn run(&self) {
        let Some(scenario) = self.commands.scenario else { return };
        let tests = (1..).zip(&scenario.tests).filter_map(|(number, step)| {
            Some(Test { scenario, step, command: step.command()?, number })
        });
        join_all(tests.map(|test| self.run_test(test))).await;
        self.all_ended.cancel();
    }

    async fn run_test(&self, test: Test<'_>) {
        let mut program = planned(test.scenario, test.step);
        match self.commands.ending.run_until_cancelled(self.locate(&test.command)).await {
            Some(Ok((leaders, nodes))) => {
                join_all(nodes.iter().map(|node| self.run_at(&test, node.as_ref(), &leaders)))
                    .await;
            }
            Some(Err(error)) => {
                program.outcome = TestOutcome::NotStarted(error.to_string());
                self.finish(program);
            }
            None => {}
        }
    }

    /// The leaders that a program names, and the nodes in which it runs. `None` is this machine.
    async fn locate(
        &self,
        command: &StepCommand,
    ) -> Result<(Leaders, Vec<Option<NodeId>>), GroupError> {
        let leaders = self.commands.find_leaders(command, LEADER_LIMIT).await?;
        let nodes = match &command.nodes {
            Some(nodes) if self.commands.target.containers().is_some() => {
                self.commands.select(nodes, &leaders, &[])?.into_iter().map(Some).collect()
            }
            _ => vec![None],
        };
        Ok((leaders, nodes))
    }

    /// Runs a program in one place, and ends the processes that it leaves.
    async fn run_at(&self, test: &Test<'_>, node: Option<&NodeId>, leaders: &Leaders) {
        let context = self.commands.context;
        let mut program = planned(test.scenario, test.step);
        program.node = node.cloned();
        program.log = log_name(test.number, &program);
        let log = Arc::new(OutputLog::create(&context.folder, &program.log));
        let mark = format!("{}/{:016x}", context.run, rand::random::<u64>());
        let trap = self.prepare_cleanup(&program, &mark).await;

        program.from = context.now();
        program.last_start = program.from;
        program.outcome = TestOutcome::Running;
        context.emit(EventKind::Test(program.clone().into()));
        let runs = async {
            let mut leaders = leaders.clone();
            loop {
                let mut execution = self.execution(test, node, &leaders, &mark)?;
                execution.env.sink = Some(log.clone());
                execution.env.variables.extend(trap.iter().map(|_| (MARK.into(), (&mark).into())));
                program.runs += 1;
                program.last_start = context.now();
                execution.run(test.command.timeout.0).await?;
                log.take_tail();
                if !test.step.repeat || self.plan_ended.is_cancelled() {
                    return Ok(());
                }
                context.clock.sleep_until(program.last_start + REPEAT_INTERVAL).await;
                // While a group has no leader, the program gets the last one, as a real client would.
                leaders = self
                    .commands
                    .find_leaders(&test.command, Duration::ZERO)
                    .await
                    .unwrap_or(leaders);
            }
        };
        let has_deadline = test.scenario.duration.is_some() && !test.step.repeat;
        let result = tokio::select! {
            biased;
            result = runs => Ok(result),
            () = self.commands.ending.cancelled() => Err("the drill was stopped"),
            () = self.plan_ended.cancelled(), if has_deadline => Err("the `duration` was over"),
        };
        program.to = context.now();
        let is_overdue = program.to >= program.last_start + test.command.timeout.0;
        program.outcome = match result {
            Ok(Ok(())) => TestOutcome::Exited(0),
            Ok(Err(error)) => outcome_of(&error, is_overdue),
            Err(why) => TestOutcome::Ended(why.into()),
        };
        program.output = log.take_tail();
        self.finish(program);

        if let Some(trap) = trap {
            trap.trigger().await;
        } else if node.is_none() {
            let _ = tokio::task::spawn_blocking(move || process::reap(&mark, KILL_LIMIT)).await;
        }
        log.close();
    }

    /// Makes sure that the processes with this mark end even if the runner dies. Notes it if that is not possible.
    async fn prepare_cleanup(&self, program: &TestProgram, mark: &str) -> Option<ExitTrap> {
        let context = self.commands.context;
        let why = if let Some(node) = program.node.clone() {
            let target = self.commands.systems.placeholders.target.clone();
            match ExitTrap::set(target, node, &kill_script(mark)).await {
                Ok(trap) => return Some(trap),
                Err(error) => error.to_string(),
            }
        } else {
            let undo = Undo::ReapProcesses { run: mark.into() };
            context.journal.as_ref()?.before(undo).err()?.to_string()
        };
        context.emit(EventKind::Note(format!("{} may outlast the drill: {why}", program.label())));
        None
    }

    fn execution<'b>(
        &'b self,
        test: &Test,
        node: Option<&'b NodeId>,
        leaders: &Leaders,
        mark: &str,
    ) -> Result<Execution<'b>, GroupError> {
        let CommandRunner { context, target, systems, scenario, .. } = *self.commands;
        let mut env = context.command_env(mark);
        let texts = test.command.texts();
        if let Some(node) = node {
            let texts = systems.placeholders.fill(&texts, leaders)?;
            let location = Location::Node(target, node);
            return Ok(Execution {
                location,
                ..Execution::new(&test.command, texts, env, scenario)
            });
        }
        env.variables = self.addresses.variables(systems);
        // Python holds its output to a pipe back, which would give all lines the same time.
        env.variables.push(("PYTHONUNBUFFERED".into(), "1".into()));
        let find = |node: &NodeId, port: &str| self.addresses.find(node, port);
        let texts = systems.placeholders.fill_with(&texts, leaders, find)?;
        Ok(Execution::new(&test.command, texts, env, scenario))
    }

    fn finish(&self, program: TestProgram) {
        if program.outcome != TestOutcome::Exited(0) {
            self.failure.lock().get_or_insert(program.clone());
        }
        self.commands.context.emit(EventKind::Test(program.into()));
    }
}

fn outcome_of(error: &GroupError, is_overdue: bool) -> TestOutcome {
    let why = mask(error.to_string().lines().next().unwrap_or_default());
    match (exit_of(error), error) {
        _ if is_not_executed(error) => TestOutcome::NotStarted(why),
        (Some((code, _)), _) => TestOutcome::Exited(code),
        _ if is_overdue => TestOutcome::TimedOut,
        (None, GroupError::Target(_)) => TestOutcome::Ended(why),
        _ => TestOutcome::NotStarted(why),
    }
}

/// A name for a file, such as `1-import`.
fn log_name(number: usize, program: &TestProgram) -> String {
    let name = String::from_iter(program.name.chars().take(60));
    let node = program.node.as_ref().map(|node| format!("-{node}")).unwrap_or_default();
    format!("{number}-{name}{node}").replace(|c: char| !c.is_ascii_alphanumeric(), "-")
}

/// A script for any `sh` that kills the processes with a mark. A process may fork during the first round.
fn kill_script(mark: &str) -> String {
    format!(
        r#"for round in 1 2; do for process in /proc/[0-9]*; do
            case "$(cat $process/environ)" in *{MARK}={mark}*) kill -9 ${{process#/proc/}};; esac
        done; done"#
    )
}
