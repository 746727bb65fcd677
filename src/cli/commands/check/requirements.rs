//! Turns the options `--consistency-model`, `--anomaly` and `--assume` of `firedrill check` into the requirements for a
//! history.

use std::collections::HashMap;
use std::path::Path;

use crate::cli::args::check::{Assumption, CheckArgs, HistoryModel};
use firedrill_consistency::isolation::{
    Anomalies, Anomaly, Assumptions, IsolationRequirement, Level, Model, Models, Options, Workload,
};
use firedrill_consistency::sessions::Guarantee;
use firedrill_runner::InvalidScenario;

/// The requirements to check transactions against, one after another. `None`: the model has no transactions.
pub fn from_args(
    path: &Path,
    model: HistoryModel,
    args: &CheckArgs,
) -> Result<Option<Vec<IsolationRequirement>>, InvalidScenario> {
    let refused = |why: String| Err(InvalidScenario::new(path, &why));
    let named = args.consistency_model.as_slice();
    let anomalies = args.anomaly.as_slice();
    let workload = match model {
        HistoryModel::ListAppend => Workload::ListAppend,
        HistoryModel::RwRegister => Workload::RwRegister,
        HistoryModel::LongFork if named.is_empty() && anomalies.is_empty() => {
            return Ok(Some(vec![IsolationRequirement::NoLongFork]));
        }
        HistoryModel::Txn => {
            let level = match named {
                [] => Some(Level::Causal),
                [name] => Level::from_name(name),
                _ => None,
            };
            if anomalies.is_empty()
                && let Some(level) = level
            {
                return Ok(Some(vec![IsolationRequirement::Level(level, args.budget())]));
            }
            let levels = "read-committed, read-atomic, causal, snapshot-isolation, serializable";
            return refused(format!("--consistency-model: txn supports one of {levels}"));
        }
        _ if anomalies.is_empty() && args.assume.is_empty() && names_fit(model, named) => {
            return Ok(None);
        }
        _ => {
            let models = "list-append, rw-register, txn";
            let what = "--consistency-model, --anomaly and --assume";
            let but = "except session guarantees for register, linearizable for log, and \
                       regular for set and counter";
            return refused(format!("{what} apply only to {models}, {but}"));
        }
    };
    let unknown = |what: &str, name: &str, known: Vec<&str>| {
        refused(format!("--{what}: unknown name `{name}`; expected one of {}", known.join(", ")))
    };
    let mut models = Models::default();
    let mut unwanted = Anomalies::default();
    let mut all = vec![];
    for name in named {
        // `causal` means the same as for `txn`. Elle's causal-cerone is a different model, which ignores sessions.
        match (Level::from_name(name), workload) {
            (Some(level @ Level::Causal), Workload::RwRegister) => {
                all.push(IsolationRequirement::Level(level, args.budget()));
                continue;
            }
            (Some(Level::Causal), Workload::ListAppend) => unwanted.add(Anomaly::G1cProcess),
            _ => {}
        }
        let Some(model) = Model::from_name(name) else {
            return unknown("consistency-model", name, Model::names().collect());
        };
        models.add(model);
    }
    for name in anomalies {
        let Some(anomaly) = Anomaly::from_name(name) else {
            return unknown("anomaly", name, Anomaly::names().collect());
        };
        unwanted.add(anomaly);
    }
    if named.is_empty() && anomalies.is_empty() {
        models.add(Model::StrongSerializable);
    }
    let assumes = |assumption| args.assume.contains(&assumption);
    let assumptions = Assumptions {
        wfr_keys: assumes(Assumption::Wfr),
        sequential_keys: assumes(Assumption::Sequential),
        linearizable_keys: assumes(Assumption::Linearizable),
        transaction_order: ranks(&args.transaction_order),
        ..Assumptions::default()
    };
    if models.is_empty() && unwanted.is_empty() {
        return Ok(Some(all));
    }
    let options = Options {
        models,
        anomalies: unwanted,
        assumptions,
        conclude: true,
        thin_air: false,
        budget: args.budget(),
    };
    all.push(IsolationRequirement::Models(workload, options));
    Ok(Some(all))
}

/// Whether this model supports these consistency models. An empty list always fits.
fn names_fit(model: HistoryModel, named: &[String]) -> bool {
    match model {
        _ if named.is_empty() => true,
        HistoryModel::Register | HistoryModel::CasRegister => {
            named.iter().all(|name| Guarantee::from_name(name).is_some())
        }
        HistoryModel::Log => named == ["linearizable"],
        HistoryModel::Set | HistoryModel::Counter => {
            matches!(named, [name] if ["linearizable", "regular"].contains(&name.as_str()))
        }
        _ => false,
    }
}

fn ranks(order: &[(u32, i64)]) -> Option<HashMap<u32, i64>> {
    (!order.is_empty()).then(|| order.iter().copied().collect())
}
