//! Makes a scenario from the arguments that select nodes, and runs it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::cli::args::Verbosity;
use crate::cli::args::steering::{Address, NodeArgs, UnplannedArgs};
use crate::cli::commands::run::launch::Launch;
use crate::cli::commands::run::{confirm, signals};
use crate::cli::display::logs::Logs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::steering::{Server, Session};
use crate::cli::terminal::Show;
use crate::cli::{CliError, runner};
use firedrill_core::condition::Condition;
use firedrill_core::runtime::Runtime;
use firedrill_record::inventory::NodeId;
use firedrill_report::{COMMAND_LINE, RunReport, Status};
use firedrill_runner::{InvalidScenario, Overrides, Prepared, Subscriber};

/// The file's name and the overrides of a scenario with these nodes. `faults`: its steps, as YAML.
pub(super) fn scenario(name: &str, args: &NodeArgs, faults: Option<&str>) -> (PathBuf, Overrides) {
    let mut overrides = Overrides {
        environment: args.environment.clone(),
        set: args.set.clone(),
        config: args.config.clone(),
        ..Overrides::default()
    };
    if let Some(file) = &args.scenario {
        let set = [
            ("faults", faults.unwrap_or("[]")),
            ("duration", "null"),
            ("inject_only", "true"),
            ("tests", "[]"),
        ];
        overrides.set.splice(0..0, set.map(|(path, value)| (path.into(), value.into())));
        return (file.clone(), overrides);
    }
    let NodeArgs {
        project,
        containers,
        selector,
        deployment,
        statefulset,
        daemonset,
        namespace,
        context,
        ..
    } = args;
    let image = args.agent_image.as_ref().map(ToString::to_string);
    let has_pods = [deployment, statefulset, daemonset, namespace, context, &image]
        .iter()
        .any(|o| o.is_some());
    let (kind, mut target) = if has_pods {
        (
            "kubernetes",
            json!({
                "namespace": namespace, "context": context, "agent_image": image,
                "selector": selector, "deployment": deployment, "statefulset": statefulset,
                "daemonset": daemonset,
            }),
        )
    } else {
        (
            "docker",
            json!({
                "project": project,
                "containers": Some(containers).filter(|all| !all.is_empty()),
                "selector": selector.as_ref().map(|labels| labels.split(',').collect::<Vec<_>>()),
            }),
        )
    };
    target
        .as_object_mut()
        .into_iter()
        .for_each(|fields| fields.retain(|_, value| *value != Value::Null));
    let faults = faults.map(|faults| format!("faults:\n{faults}\n")).unwrap_or_default();
    overrides.source = Some(format!(
        "name: {name}\ntarget:\n  {kind}: {target}\n\
         inject_only: true\nrecover: 0s\n{faults}"
    ));
    (COMMAND_LINE.into(), overrides)
}

/// How to run a drill of `inject`, `serve` or `nodes --traffic`.
pub(super) struct Drill<'a> {
    pub args: &'a UnplannedArgs,
    /// What ends it, if its plan does not.
    pub until: Option<&'a str>,
    /// Whether Ctrl-C is its regular end.
    pub ends_by_signal: bool,
    /// The address of the API, which takes any fault.
    pub listen: Option<&'a Address>,
    /// Whether to print the control token of the API.
    pub prints_token: bool,
    pub show: Show,
    pub verbosity: Verbosity,
    pub logs: &'a Logs,
}

impl Drill<'_> {
    /// Plans the scenario, asks, and runs it next to `companion`. `None`: it is invalid or declined, as printed.
    pub fn run<T>(
        self,
        (file, overrides): (PathBuf, Overrides),
        subscribers: Vec<Subscriber>,
        companion: impl AsyncFnOnce(&Session, Option<&Server>) -> T,
    ) -> Result<Option<(RunReport, T)>, CliError> {
        match prepare(&file, &overrides, self.args).inspect_err(output::print_errors) {
            Ok(drill) => self.launch(drill, BTreeMap::new(), subscribers, companion),
            Err(_) => Ok(None),
        }
    }

    /// Like [`Drill::run`], for a scenario that is planned. `agents_for`: see [`Launch::agents_for`].
    pub fn launch<T>(
        self,
        mut drill: Prepared,
        agents_for: BTreeMap<NodeId, Condition>,
        subscribers: Vec<Subscriber>,
        companion: impl AsyncFnOnce(&Session, Option<&Server>) -> T,
    ) -> Result<Option<(RunReport, T)>, CliError> {
        let Drill { args, until, ends_by_signal, listen, prints_token, show, verbosity, logs } =
            self;
        let any = format!(
            "the API can inject any fault into these nodes, each for at most {}",
            drill.scenario.max_hold
        );
        drill.notes.extend(listen.map(|_| any));
        if !confirm::to_drill(&[&drill], until, args.yes, verbosity, || Ok(()))? {
            return Ok(None);
        }
        let runtime = Runtime::multi_thread()?;
        let (controller, mut commands) = firedrill_runner::channel();
        commands.has_program = listen.is_some() && !ends_by_signal;
        let launch = Launch {
            runner: &runner(),
            drill: &drill,
            controller: &controller,
            out: &args.out,
            permit: &args.permit,
            metrics: None,
            notes: vec![],
            replaces: vec![],
            ui: listen,
            report_page: None,
            prints_token,
            is_open_ended: until.is_some(),
            takes_any_fault: listen.is_some(),
            generators: None,
            is_strict: false,
            agents_for,
            show,
            logs,
        };
        runtime.block_on(async {
            signals::forward_to(controller.clone(), ends_by_signal)?;
            launch.run(&mut commands, subscribers, companion).await.map(Some)
        })
    }
}

pub(super) fn prepare(
    file: &Path,
    overrides: &Overrides,
    args: &UnplannedArgs,
) -> Result<Prepared, InvalidScenario> {
    let programs = confirm::programs(args.yes);
    confirm::restore_nodes(file, overrides, &programs, &args.permit, args.yes)?;
    let drill = runner().prepare(file, overrides, &programs)?;
    let reachable = drill.platform.check_reachable(&drill);
    reachable.map_err(|errors| InvalidScenario::from_diagnostics(file, &errors))?;
    Ok(drill)
}

/// The exit code. Without checks the verdict is inconclusive, but the command has done its work if all is proven.
pub(super) fn exit(report: &RunReport) -> Exit {
    let is_proven = report.cases.iter().all(|case| case.status == Status::Pass);
    if is_proven && report.aborted.is_none() && report.left_behind.is_empty() {
        Exit::Pass
    } else {
        Exit::of(std::slice::from_ref(report))
    }
}

/// The whole result if it has checks or problems, and otherwise only where it is.
pub(super) fn result(report: &RunReport, verbosity: Verbosity) -> String {
    let has_checks = report.cases.iter().any(|case| case.kind == firedrill_judge::CaseKind::Check);
    match (&report.page, exit(report)) {
        (Some(page), Exit::Pass) if !has_checks => {
            format!("restored; report: {}\n", firedrill_report::plain(page))
        }
        _ => output::text(report, verbosity),
    }
}
