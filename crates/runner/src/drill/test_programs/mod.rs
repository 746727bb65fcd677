//! Runs the programs of `tests` side by side, from the start of the load.

pub(crate) mod addresses;
mod case_times;
mod excerpt;
mod forward;
mod hooks;
mod junit;
mod output;
mod processes;
mod requests;

use std::ffi::OsString;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::join_all;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::commands::CommandRunner;
use super::context::Context;
use super::execution::{Execution, Location, exit_of, is_not_executed};
use super::nodes::NodeStates;
use crate::error::{Abort, GroupError};
use addresses::Addresses;
use firedrill_core::event::EventKind;
use firedrill_core::transcript::mask;
use firedrill_judge::test_programs::describe;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::Time;
use firedrill_record::history::test_programs::{LOG_FOLDER, TestOutcome, TestProgram};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::{At, CommandStep, Leaders, RunnableCommand};
use output::OutputLog;
use processes::{CLEANUP_LIMIT, Processes};
use requests::{Api, FaultRequests, Period};

/// How long a program waits for the leader that it names.
const LEADER_LIMIT: Duration = Duration::from_secs(60);
/// The least time between two starts of a program with `repeat`.
const REPEAT_INTERVAL: Duration = Duration::from_millis(100);
/// The limit of a program's process. The runner ends it before, so that it can clean up.
const NO_LIMIT: Duration = Duration::from_secs(365 * 86_400);

/// The programs of a drill.
pub(super) struct TestPrograms<'a> {
    commands: &'a CommandRunner<'a>,
    addresses: Addresses,
    pub requests: Arc<FaultRequests>,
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
    command: RunnableCommand,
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
    program.fault_requests = step.faults.map(|_| 0);
    program
}

impl<'a> TestPrograms<'a> {
    /// Opens the addresses for the programs. `is_served`: the caller runs one, too, and gets them as an event.
    pub fn new(
        commands: &'a CommandRunner<'a>,
        prepared: Option<&Prepared>,
        states: &Arc<NodeStates>,
        is_served: bool,
    ) -> Result<TestPrograms<'a>, Abort> {
        let moving = prepared.map(|prepared| addresses::moving_nodes(prepared, is_served));
        let book = &commands.systems.placeholders.book;
        let addresses =
            Addresses::open(book, states, &moving.unwrap_or_default()).map_err(Abort::failed)?;
        if is_served {
            commands.context.emit(EventKind::Addresses(addresses.variables(commands.systems)));
        }
        let tests = (1..).zip(commands.scenario.iter().flat_map(|scenario| &scenario.tests));
        let on_request = tests.filter_map(|(number, step)| step.faults.map(|_| number));
        Ok(TestPrograms {
            commands,
            addresses,
            requests: Arc::new(FaultRequests::new(on_request.collect())),
            plan_ended: CancellationToken::new(),
            all_ended: CancellationToken::new(),
            failure: Mutex::default(),
        })
    }

    pub fn is_running(&self) -> bool {
        let has_tests = self.commands.scenario.is_some_and(|scenario| !scenario.tests.is_empty());
        has_tests && !self.all_ended.is_cancelled()
    }

    /// Whether the programs can connect to the nodes that run.
    pub fn are_addresses_open(&self) -> bool {
        self.addresses.are_open()
    }

    /// Fails if a program has not succeeded. That ends a tryout.
    pub fn require_success(&self) -> Result<(), Abort> {
        let Some(program) = self.failure.lock().take() else { return Ok(()) };
        let output: String = program.output.iter().map(|line| format!("\n  | {line}")).collect();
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
        self.requests.allow_faults(test.number);
    }

    /// The leaders that a program names, and the nodes in which it runs. `None` is this machine.
    async fn locate(
        &self,
        command: &RunnableCommand,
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
        let (_api, request_variables) = match self.open_api(test).await {
            Ok(opened) => opened,
            Err(error) => {
                program.outcome = TestOutcome::NotStarted(error.to_string());
                return self.finish(program);
            }
        };
        let log = Arc::new(OutputLog::create(context, &program));
        let target = self.commands.systems.placeholders.target.clone();
        let processes = Processes::prepare(context, target, &program).await;

        program.from = context.now();
        program.last_start = program.from;
        program.outcome = TestOutcome::Running;
        context.emit(EventKind::Test(program.clone().into()));
        let mut leaders = leaders.clone();
        loop {
            let requests_before = self.requests.starts(test.number);
            let started_at = SystemTime::now();
            program.last_start = context.now();
            (program.outcome, program.to) = match self.execution(test, node, &leaders, &processes) {
                Ok(mut execution) => {
                    execution.env.sink = Some(log.clone());
                    // The program's own `env` comes last, and so overrides these.
                    execution.env.variables.splice(0..0, request_variables.clone());
                    program.runs += 1;
                    self.run_once(test, &execution, &processes).await
                }
                Err(error) => (outcome_of(&error), context.now()),
            };
            program.output = log.take_tail();
            program.fault_requests = test.step.faults.map(|_| self.requests.starts(test.number));
            program.refused_requests = self.requests.refusals(test.number);

            // Without a request for faults, the plan would never end.
            let holds_plan = program.fault_requests == Some(requests_before);
            let has_succeeded = program.outcome == TestOutcome::Exited(0);
            if !has_succeeded || !test.step.repeat || self.plan_ended.is_cancelled() || holds_plan {
                if has_succeeded {
                    program.output.clear();
                }
                let periods = self.requests.periods(test.number, started_at);
                add_own_report(&mut program, test, started_at, periods).await;
                break;
            }
            if test.step.faults.is_some() {
                self.requests.stop_faults(test.number).await;
            }
            context.clock.sleep_until(program.last_start + REPEAT_INTERVAL).await;
            // While a group has no leader, the program gets the last one, as a real client would.
            let found = self.commands.find_leaders(&test.command, Duration::ZERO).await;
            leaders = found.unwrap_or(leaders);
        }
        self.finish(program);
        processes.kill().await;
        log.close();
    }

    /// Returns how a run has ended, and when. If the drill ends it, the program may first clean up.
    async fn run_once(
        &self,
        test: &Test<'_>,
        execution: &Execution<'_>,
        processes: &Processes,
    ) -> (TestOutcome, Time) {
        let context = self.commands.context;
        let has_deadline = test.scenario.duration.is_some() && !test.step.repeat;
        let stopped = |why: &str| TestOutcome::Ended(why.into());
        let mut running = pin!(execution.run(NO_LIMIT));
        let outcome = tokio::select! {
            biased;
            () = self.commands.ending.cancelled() => stopped("the drill was stopped"),
            result = &mut running => {
                let outcome = result.map_or_else(|e| outcome_of(&e), |_| TestOutcome::Exited(0));
                return (outcome, context.now());
            }
            () = tokio::time::sleep(test.command.timeout.0) => TestOutcome::TimedOut,
            () = self.plan_ended.cancelled(), if has_deadline => stopped("the `duration` was over"),
        };
        let ended_at = context.now();

        // A fault would break the cleanup, too.
        tokio::select! {
            biased;
            () = self.requests.stop_faults(test.number) => {}
            _ = &mut running => return (outcome, ended_at),
        }
        processes.interrupt().await;
        let cleanup = async {
            let _ = running.await; // it was interrupted
            processes.await_end().await;
        };
        let _ = tokio::time::timeout(CLEANUP_LIMIT, cleanup).await; // the rest is killed
        (outcome, ended_at)
    }

    /// With `faults: on-request`, opens the program's API. Returns the variables by which the program finds it.
    async fn open_api(
        &self,
        test: &Test<'_>,
    ) -> std::io::Result<(Option<Api>, Vec<(String, OsString)>)> {
        if test.step.faults.is_none() {
            return Ok((None, vec![]));
        }
        let api = Api::open(self.requests.clone(), test.number).await?;
        let mut variables = hooks::install(&self.commands.context.folder.join(LOG_FOLDER))?;
        variables.push(("FIREDRILL_URL".into(), (&api.url).into()));
        variables.push(("FIREDRILL_TOKEN".into(), (&api.token).into()));
        Ok((Some(api), variables))
    }

    fn execution<'b>(
        &'b self,
        test: &Test,
        node: Option<&'b NodeId>,
        leaders: &Leaders,
        processes: &Processes,
    ) -> Result<Execution<'b>, GroupError> {
        let CommandRunner { context, target, systems, scenario, .. } = *self.commands;
        let mut env = context.command_env(&processes.mark);
        env.variables.extend(processes.variable());
        let texts = test.command.texts();
        if let Some(node) = node {
            let texts = systems.placeholders.fill(&texts, leaders)?;
            let location = Location::Node(target, node);
            return Ok(Execution {
                location,
                ..Execution::new(&test.command, texts, env, scenario)
            });
        }
        let addresses = self.addresses.variables(systems).into_iter();
        env.variables.extend(addresses.map(|(name, value)| (name, value.into())));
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

/// Reads the JUnit files of a run that has ended by itself. `periods`: the times for which it has requested faults.
async fn add_own_report(
    program: &mut TestProgram,
    test: &Test<'_>,
    started_at: SystemTime,
    periods: Vec<Period>,
) {
    let (TestOutcome::Exited(code), Some(pattern)) = (&program.outcome, test.step.junit.clone())
    else {
        return;
    };
    let run = junit::LastRun { start: program.last_start, started_at, has_succeeded: *code == 0 };
    let report = tokio::task::spawn_blocking(move || junit::read(&pattern, run, &periods)).await;
    (program.cases, program.junit_problems) = report.unwrap_or_default();
}

fn outcome_of(error: &GroupError) -> TestOutcome {
    let why = mask(error.to_string().lines().next().unwrap_or_default());
    match (exit_of(error), error) {
        _ if is_not_executed(error) => TestOutcome::NotStarted(why),
        (Some((code, _)), _) => TestOutcome::Exited(code),
        (None, GroupError::Target(_)) => TestOutcome::Ended(why),
        _ => TestOutcome::NotStarted(why),
    }
}

/// A name for a file, such as `1-import`.
fn log_name(number: usize, program: &TestProgram) -> String {
    let name: String = program.name.chars().take(60).collect();
    let node = program.node.as_ref().map(|node| format!("-{node}")).unwrap_or_default();
    format!("{number}-{name}{node}").replace(|c: char| !c.is_ascii_alphanumeric(), "-")
}
