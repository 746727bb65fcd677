//! `firedrill halt`, `resume` and `status`: the stop switches, and the drills that they reach.

use futures::future::join_all;
use serde_json::{Value, json};

use crate::cli::args::steering::{HaltArgs, ScopeArgs, StatusArgs};
use crate::cli::exit::Exit;
use crate::cli::{CliError, not_built, runner, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_report::plain;
use firedrill_runner::shared::{DrillEntry, Store};
use firedrill_scenario::TargetKind;
use firedrill_target::restore_kubernetes::Which;
use firedrill_target::state_store::{Scope, StoreError};

/// The result for one store: lines of text, and the same as JSON.
type Answer = Result<(Vec<String>, Value), StoreError>;

pub fn halt(args: &HaltArgs) -> Result<Exit, CliError> {
    for_each_store(&args.scopes, false, async |store| {
        store.set_halt(Some(&args.reason)).await?;
        let listed = async {
            let drills = store.drills().await?;
            if !drills.is_empty() {
                // They read the switch every second, and must see it even if `resume` follows at once.
                tokio::time::sleep(std::time::Duration::from_millis(2_500)).await;
            }
            let stopping = drills.iter().map(|drill| format!("stopping {drill}"));
            Ok(stopping.chain(store.end_unlisted(&drills).await?).collect())
        };
        let unknown = |why| {
            StoreError::Failed(format!(
                "the switch is set, but drills that cannot read it may continue: {why}"
            ))
        };
        let lines: Vec<String> = listed.await.map_err(|why: StoreError| unknown(why))?;
        let first = format!("halted until `firedrill resume{}`", store.option());
        Ok(([vec![first], lines].concat(), Value::Null))
    })
}

pub fn resume(args: &ScopeArgs) -> Result<Exit, CliError> {
    for_each_store(args, false, async |store| {
        let Some(halt) = store.halt().await? else {
            return Ok((vec!["was not halted".into()], Value::Null));
        };
        store.set_halt(None).await?;
        Ok((vec!["drills may run again".into(), format!("was {halt}")], Value::Null))
    })
}

pub fn status(args: &StatusArgs) -> Result<Exit, CliError> {
    for_each_store(&args.scopes, args.json, async |store| {
        let (halt, drills) = (store.halt().await?, store.drills().await?);
        let describe = |drill: &DrillEntry| {
            let faults = drill.faults.iter().map(|fault| format!("  active: {fault}"));
            [format!("running: {drill}")].into_iter().chain(faults).collect::<Vec<_>>()
        };
        let mut lines = vec![halt.as_ref().map_or("not halted".into(), ToString::to_string)];
        lines.extend(drills.iter().flat_map(describe));
        lines.extend(drills.is_empty().then(|| "no drill is running".into()));
        Ok((lines, json!({"halt": halt, "drills": drills})))
    })
}

/// Asks all stores at once, so that one that hangs delays no other.
fn for_each_store(
    args: &ScopeArgs,
    prints_json: bool,
    ask: impl AsyncFn(&Store) -> Answer,
) -> Result<Exit, CliError> {
    let (stores, is_default) = stores(args)?;
    let runtime = Runtime::current_thread()?;
    let answers = runtime.block_on(join_all(stores.iter().map(|store| ask(store))));
    runtime.shutdown_background();
    let (mut exit, mut documents) = (Exit::Pass, vec![]);
    for (store, answer) in stores.iter().zip(answers) {
        match answer {
            Ok((_, mut document)) if prints_json => {
                document["scope"] = store.scope.to_string().into();
                documents.push(document);
            }
            Ok((lines, _)) => {
                terminal::data(&plain(&format!("{}: {}\n", store.scope, lines.join("\n  "))))?
            }
            Err(_) if is_default && store.scope != Scope::Machine && !has_engine() => {}
            Err(error) => {
                CliError::of(&store.scope, error).print();
                exit = Exit::Inconclusive;
            }
        }
    }
    if prints_json {
        terminal::data(&format!("{:#}\n", json!({"format": 1, "scopes": documents})))?;
    } else if args.namespace.is_empty() {
        terminal::say("note: for drills that run in a cluster, add --namespace NAME");
    }
    Ok(exit)
}

/// Whether anything says that this user has a Docker engine.
fn has_engine() -> bool {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let home = variable("HOME").map(|home| std::path::Path::new(&home).join(".docker/contexts"));
    variable("DOCKER_HOST").or(variable("DOCKER_CONTEXT")).is_some()
        || home.into_iter().chain(["/var/run/docker.sock".into()]).any(|path| path.exists())
}

/// Also returns whether the user has named none.
fn stores(args: &ScopeArgs) -> Result<(Vec<Store>, bool), CliError> {
    let namespaces = args.namespace.iter().map(|namespace| {
        Scope::Namespace(Which {
            namespace: namespace.clone(),
            context: args.context.clone(),
            kubeconfig: None,
        })
    });
    let named = args
        .machine
        .then_some(Scope::Machine)
        .into_iter()
        .chain(args.engine.clone().map(Scope::Engine));
    let (named, providers): (Vec<Scope>, _) =
        (named.chain(namespaces).collect(), runner().providers);
    if named.is_empty() {
        let all = [Scope::Machine, Scope::Engine(None)].into_iter();
        return Ok((all.filter_map(|scope| Store::open(&providers, scope)).collect(), true));
    }
    let open = |scope: Scope| {
        let kind =
            if let Scope::Engine(_) = scope { TargetKind::Docker } else { TargetKind::Kubernetes };
        Store::open(&providers, scope).ok_or_else(|| not_built(kind))
    };
    Ok((named.into_iter().map(open).collect::<Result<_, _>>()?, false))
}
