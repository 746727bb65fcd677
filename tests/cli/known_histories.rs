//! Checks histories of other projects whose verdicts are known, with the command line. They are not part of this
//! repository: the folder in FIREDRILL_HISTORIES contains them, and its `expected.tsv` lists the verdicts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use firedrill_testkit::Home;

fn folder() -> Option<PathBuf> {
    let default_folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../shared/histories");
    let folder = std::env::var_os("FIREDRILL_HISTORIES").map_or(default_folder, PathBuf::from);
    if folder.join("expected.tsv").exists() {
        return Some(folder);
    }
    println!("skipped: no histories in {} (FIREDRILL_HISTORIES)", folder.display());
    None
}

/// The command-line arguments for a model in `expected.tsv`, or `None` if firedrill does not support it. `note`
/// contains Elle's options.
fn arguments(model: &str, note: &str) -> Option<String> {
    let named = |keyword: &str, option: &str| -> String {
        let inside = note.split_once(keyword).and_then(|(_, rest)| {
            let inside = rest.trim_start().strip_prefix('[')?;
            Some(inside.split_once(']')?.0.replace(':', ""))
        });
        let all = inside.map(|all| all.split_whitespace().collect::<Vec<_>>().join(","));
        all.map_or(String::new(), |all| format!(" {option} {all}"))
    };
    // The order in which transactions wrote, as in `{0 2, 1 1}`.
    let ranks = note.split_once(":transaction-order {").and_then(|(_, rest)| rest.split_once('}'));
    let ranks = ranks.map(|(ranks, _)| ranks.replace(", ", ",").replace(' ', "="));
    let order = ranks.map_or(String::new(), |ranks| format!(" --transaction-order {ranks}"));
    let models = named(":consistency-models", "--consistency-model");
    let anomalies = named(":anomalies", "--anomaly");
    let of_keys = ["wfr-keys", "sequential-keys", "linearizable-keys"];
    let assumed = of_keys.into_iter().filter(|keys| note.contains(&format!(":{keys}? true")));
    let assumed: String = assumed.map(|keys| format!(" --assume {keys}")).collect();
    let serializable = if note.contains("--consistency-models serializable") {
        " --consistency-model serializable"
    } else {
        ""
    };
    Some(format!("{}{models}{anomalies}{assumed}{order}{serializable}", model_of(model)?))
}

fn model_of(model: &str) -> Option<&'static str> {
    Some(match model {
        "cas-register(init=nil)" | "cas-register" => "--model cas-register --prove",
        "cas-register(init=0)" => "--model cas-register --initial 0 --prove",
        "mutex" => "--model lock --prove",
        "queue" => "--model queue --prove",
        "bank" => "--model bank",
        "stack" => "--model stack --prove",
        "priorityqueue" => "--model priority-queue --prove",
        "set" => "--model set --prove",
        "semaphore" => "--model semaphore --prove",
        "rmw" => "--model rmw --prove",
        "kv get/put/append per key (init=\"\")" => "--model kv --prove",
        "list-append" => "--model list-append",
        "rw-register" => "--model rw-register",
        "long-fork" => "--model long-fork",
        "txn read-committed" => "--model txn --consistency-model read-committed",
        "txn read-atomic" => "--model txn --consistency-model read-atomic",
        "txn causal" => "--model txn --consistency-model causal",
        "txn snapshot-isolation" => "--model txn --consistency-model snapshot-isolation",
        _ => return None,
    })
}

/// Histories for which firedrill intentionally returns another verdict. Either no operation succeeded, so there is no
/// evidence, or a transaction reads a value that none wrote, which Elle accepts.
const DIFFERENT: [(&str, &str); 6] = [
    ("knossos/cas-register/good/mongodb-v0-ack-rollback-.edn", "unknown"),
    ("knossos/cas-register/good/mongodb-v0-ack-rollback-10.edn", "unknown"),
    ("knossos/cas-register/good/mongodb-v0-ack-rollback-11.edn", "unknown"),
    ("elle-cli/elle/rw-register.edn", "invalid"),
    ("elle-cli/elle/rw-register.json", "invalid"),
    ("elle-tests/rw-register-051-checker-test.edn", "invalid"),
];

#[test]
fn known_histories_get_their_known_verdicts() {
    let Some(folder) = folder() else { return };
    let home = Home::new();
    let expected = std::fs::read_to_string(folder.join("expected.tsv")).unwrap();
    let mut mismatches = vec![];
    let mut count: BTreeMap<&str, u32> = BTreeMap::new();
    for line in expected.lines().skip(1) {
        let [path, model, verdict, _, note] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        let Some(arguments) = arguments(model, note) else { continue };
        let file = folder.join(path);
        let verdict = DIFFERENT.iter().find(|(other, _)| *other == path).map_or(verdict, |d| d.1);
        let output = home.run(&format!("check {arguments} {}", file.display()));
        let code = match verdict {
            "valid" => 0,
            "invalid" => 1,
            "unknown" => 3,
            other => panic!("{path}: {other}"),
        };
        *count.entry(model).or_default() += 1;
        // A failed check must explain the failure.
        let transactions =
            ["--model list-append", "--model rw-register", "--model txn", "--model long-fork"];
        let by = match () {
            () if transactions.iter().any(|m| arguments.starts_with(m)) => "T",
            () if arguments.starts_with("--model bank") => "the first wrong reading",
            () if output.out.contains("register k") || output.out.contains("queue k") => "k0",
            () if arguments.starts_with("--model kv") => ": get: ",
            () => "that no order explains",
        };
        // For transactions, the output must name the known anomalies.
        let known = note.split_once("anomalies=(").and_then(|(_, rest)| rest.split_once(')'));
        let names = match known {
            Some((names, _)) if code == 1 => names,
            _ => "",
        };
        let named = names.split('"').map(str::trim).all(|name| output.out.contains(name));
        let is_explained = (code != 1 || output.out.contains(by)) && named;
        if output.code != Some(code) || !is_explained {
            mismatches.push(format!(
                "{path}: {verdict}, not {:?}\n{}{}",
                output.code, output.out, output.err
            ));
        }
    }
    println!("{count:?}");
    assert!(count.values().sum::<u32>() > 300, "{count:?}");
    assert!(mismatches.is_empty(), "{} wrong:\n{}", mismatches.len(), mismatches.join("\n"));
}
