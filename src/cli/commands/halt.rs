//! `firedrill halt`, `resume` and `status`: the stop switches, the drills that they reach, and what dead
//! drills have left.

use futures::future::join_all;
use serde_json::{Value, json};

use super::scopes::Scopes;
use crate::cli::args::steering::{HaltArgs, ScopeArgs, StatusArgs};
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_platform::state_store::{Scope, StoreError};
use firedrill_report::plain;
use firedrill_runner::shared::{Change, DrillEntry, Fence, State, Store};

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
        let (lines, protected) = tokio::join!(listed, store.protect_halt());
        let mut lines: Vec<String> = lines.map_err(|why: StoreError| unknown(why))?;
        lines.extend(protected.err().map(|why| {
            format!("warning: no container holds the switch, so pruning may clear it: {why}")
        }));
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
    let shown = Scopes::open(&args.scopes)?.stores;
    for_each_store(&args.scopes, args.json, async |store| {
        store.check_exists().await?;
        let halt = store.halt().await?;
        let entries = store.entries().await?;
        let mut lines = vec![halt.as_ref().map_or("not halted".into(), ToString::to_string)];
        let (running, dead): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|(_, state)| *state == State::Running);
        for (drill, _) in &running {
            lines.push(format!("running: {drill}"));
            if !drill.is_in_sight() {
                let left = drill.seconds_left();
                lines.push(format!(
                    "  it is elsewhere, and dead unless it renews its lock within {left} s"
                ));
            }
            lines.extend(drill.faults.iter().map(|fault| format!("  active: {fault}")));
        }
        lines.extend(running.is_empty().then(|| "no drill is running".into()));
        let drills: Vec<_> = running.iter().map(|(drill, _)| document(drill)).collect();
        let mut documents = vec![];
        for (drill, state) in &dead {
            let left = describe_changes(drill, &shown).await;
            if left.is_empty() {
                continue;
            }
            lines.push(format!("dead: {drill}"));
            lines.extend(left.iter().map(|change| format!("  left: {change}")));
            lines.push(match state {
                State::Healing => "  its watchdog is healing it".into(),
                _ => format!("  to restore it: firedrill heal {}{}", drill.run(), store.option()),
            });
            let mut document = document(drill);
            document["faults"] = json!([]);
            document["left"] = left.into();
            documents.push(document);
        }
        let mut fences = describe_fences(std::slice::from_ref(store)).await;
        if store.scope == Scope::Machine && !fences.is_empty() {
            let targets = shown.iter().filter(|other| other.scope != Scope::Machine).cloned();
            let at_targets = describe_fences(&targets.into_iter().collect::<Vec<_>>()).await;
            fences.retain(|fence| !at_targets.contains(fence));
        }
        lines.extend(fences.iter().map(|fence| format!("still fenced: {fence}")));
        Ok((lines, json!({"halt": halt, "drills": drills, "dead": documents, "fenced": fences})))
    })
}

async fn describe_fences(stores: &[Store]) -> Vec<String> {
    Fence::holding(&crate::providers(), stores).await.iter().map(Fence::to_string).collect()
}

/// Describes what a dead drill has left, except for what another entry in the stores `shown` lists.
async fn describe_changes(drill: &DrillEntry, shown: &[Store]) -> Vec<String> {
    let mut all = vec![];
    for change in &drill.changes {
        let store = shown.iter().find(|store| Some(&store.pinned()) == change.scope());
        let (Change::Elsewhere(scope, copy), Some(store)) = (change, store) else {
            all.push(change.to_string());
            continue;
        };
        if !store.entries().await.iter().flatten().any(|(other, _)| other.id == drill.id) {
            all.extend(
                copy.iter()
                    .map(|change| format!("{change} (in {scope}, unless it was healed there)")),
            );
        }
    }
    all
}

/// A drill in the JSON of `status`. Its changes would give away the faults of a blind drill.
fn document(drill: &DrillEntry) -> Value {
    let DrillEntry { id, scenario, user, host, pid, began, expires, folder, nodes, faults, .. } =
        drill;
    json!({
        "id": id, "scenario": scenario, "run": drill.run(), "user": user, "host": host, "pid": pid,
        "began": began, "expires": expires, "folder": folder, "nodes": nodes, "faults": faults,
    })
}

/// Asks all stores at once, so that one that hangs delays no other.
fn for_each_store(
    args: &ScopeArgs,
    prints_json: bool,
    ask: impl AsyncFn(&Store) -> Answer,
) -> Result<Exit, CliError> {
    let scopes = Scopes::open(args)?;
    let stores = &scopes.stores;
    let runtime = Runtime::current_thread()?;
    let answers = runtime.block_on(join_all(stores.iter().map(|store| ask(store))));
    runtime.shutdown_background();
    let mut exit = Exit::Pass;
    let mut documents = vec![];
    for (store, answer) in stores.iter().zip(answers) {
        match answer {
            Ok((_, mut document)) if prints_json => {
                document["scope"] = store.scope.to_string().into();
                documents.push(document);
            }
            Ok((lines, _)) => {
                terminal::data(&plain(&format!("{}: {}\n", store.scope, lines.join("\n  "))))?
            }
            Err(_) if scopes.is_absent(&store.scope) => {}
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
