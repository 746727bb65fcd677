//! Compares verdicts with the known ones for histories of other tools, in the folder that `FIREDRILL_HISTORIES`
//! names.

use std::path::{Path, PathBuf};

use super::super::levels::{self, Level};
use super::super::*;

fn folder() -> Option<PathBuf> {
    // The path is relative to the workspace, but tests run in their package's folder.
    let named = std::env::var_os("FIREDRILL_HISTORIES");
    let folder = Path::new("../..").join(named.unwrap_or_else(|| "../shared/histories".into()));
    if folder.join("expected.tsv").is_file() {
        return Some(folder);
    }
    println!("skipped: no expected.tsv in {}", folder.display());
    None
}

/// Returns the words in the brackets after a keyword; `None` if it is missing or `nil`.
fn bracketed<'a>(options: &'a str, keyword: &str) -> Option<Vec<&'a str>> {
    let rest = options.split_once(keyword)?.1.trim_start();
    let inside = rest.strip_prefix(['[', '{', '('])?;
    let end = inside.find([']', '}', ')'])?;
    let split = inside[..end].split([' ', ',', '"']);
    Some(split.map(|word| word.trim_start_matches(':')).filter(|word| !word.is_empty()).collect())
}

fn options(text: &str) -> Options {
    let models = bracketed(text, ":consistency-models").unwrap_or_default();
    let mut models: Models = models.iter().map(|name| Model::from_name(name).unwrap()).collect();
    let anomalies = bracketed(text, ":anomalies").unwrap_or_default();
    let anomalies: Anomalies =
        anomalies.iter().map(|name| Anomaly::from_name(name).unwrap()).collect();
    if !text.contains(":consistency-models") && anomalies.is_empty() {
        models.add(Model::StrongSerializable);
    }
    let order = bracketed(text, ":transaction-order").map(|items| {
        let pairs = items.chunks(2).map(|p| (p[0].parse().unwrap(), p[1].parse().unwrap()));
        pairs.collect()
    });
    let assumptions = Assumptions {
        wfr_keys: text.contains(":wfr-keys? true"),
        sequential_keys: text.contains(":sequential-keys? true"),
        linearizable_keys: text.contains(":linearizable-keys? true"),
        written_only: false,
        transaction_order: order,
    };
    // If writes do not follow reads, the check must not assume it either.
    let conclude = !text.contains(":wfr-keys? false");
    Options { models, anomalies, assumptions, conclude, thin_air: false, budget: Budget::default() }
}

fn read(path: &Path) -> Transactions {
    let text = std::fs::read(path).unwrap();
    Transactions::read(&text, None).unwrap_or_else(|error| panic!("{}:{error}", path.display()))
}

fn workload(name: &str) -> Option<Workload> {
    match name {
        "list-append" => Some(Workload::ListAppend),
        "rw-register" => Some(Workload::RwRegister),
        _ => None,
    }
}

fn verdict(text: &str) -> Verdict {
    match text.trim_start_matches(':') {
        "valid" | "true" => Verdict::Valid,
        "invalid" | "false" => Verdict::Invalid,
        "unknown" => Verdict::Unknown,
        other => panic!("{other}"),
    }
}

fn sorted(mut names: Vec<&str>) -> String {
    names.sort_unstable();
    names.join(" ")
}

fn report_names(report: &Report) -> [String; 3] {
    [
        sorted(report.anomalies.iter().map(Anomaly::name).collect()),
        sorted(report.not.iter().map(Model::name).collect()),
        sorted(report.also_not.iter().map(Model::name).collect()),
    ]
}

#[test]
fn recorded_histories_get_their_known_verdicts() {
    let Some(folder) = folder() else { return };
    let table = std::fs::read_to_string(folder.join("expected.tsv")).unwrap();
    let mut count = 0;
    let mut mismatches = vec![];
    for line in table.lines().skip(1) {
        let fields: Vec<&str> = line.split('\t').collect();
        let [path, model, expected, _, rest @ ..] = fields.as_slice() else { continue };
        let note = rest.first().copied().unwrap_or_default();
        if let Some(level) = model.strip_prefix("txn ") {
            let history = read(&folder.join(path));
            let level = Level::from_name(level).unwrap();
            let report = levels::check(&history, level, &Budget::default());
            count += 1;
            if report.verdict != verdict(expected) {
                mismatches.push(format!("{path} {model}: {report:?}"));
            }
            continue;
        }
        let Some(workload) = workload(model) else { continue };
        let options = match note.split_once("opts=") {
            Some((_, text)) => options(text.split(" anomalies=").next().unwrap()),
            None if note.contains("--consistency-models serializable") => {
                options("{:consistency-models [:serializable]}")
            }
            None if note.contains("snapshot-isolation+repeatable-read") => {
                options("{:consistency-models [:snapshot-isolation :repeatable-read]}")
            }
            None => options("{}"),
        };
        let report = check(&read(&folder.join(path)), workload, &options);
        count += 1;
        let [anomalies, not, _] = report_names(&report);
        if report.verdict != verdict(expected) {
            mismatches.push(format!("{path}: {report:#?}"));
            continue;
        }
        if let Some(list) = bracketed(note, " anomalies=")
            && sorted(list.clone()) != anomalies
        {
            mismatches.push(format!("{path}: {note}: {list:?}, not {anomalies}"));
        }
        if let Some(list) = bracketed(note, " not=")
            && !note.contains("not=#")
            && sorted(list.clone()) != not
        {
            mismatches.push(format!("{path}: {note}: not {list:?}, but {not}"));
        }
    }
    assert!(mismatches.is_empty(), "{} of {count}\n{}", mismatches.len(), mismatches.join("\n"));
    assert!(count > 60, "{count}");
}

#[test]
fn anomalies_and_refuted_models_match_elle() {
    let Some(folder) = folder() else { return };
    let folder = folder.join("elle-tests");
    let table = std::fs::read_to_string(folder.join("index.tsv")).unwrap();
    let mut count = 0;
    let mut mismatches = vec![];
    for line in table.lines() {
        let fields: Vec<&str> = line.split('\t').collect();
        let [file, model, text, expected, anomalies, not, also_not, ..] = fields.as_slice() else {
            continue;
        };
        let Some(workload) = workload(model) else { continue };
        let report = check(&read(&folder.join(file)), workload, &options(text));
        let expected_lists =
            [anomalies, not, also_not].map(|list| sorted(bracketed(list, "").unwrap_or_default()));
        count += 1;
        if report.verdict != verdict(expected) || report_names(&report) != expected_lists {
            mismatches.push(format!("{file} {text}\n  {expected_lists:?}\n  {report:#?}"));
        }
    }
    assert!(mismatches.is_empty(), "{} of {count}\n{}", mismatches.len(), mismatches.join("\n"));
    assert!(count >= 30, "{count}");
}
