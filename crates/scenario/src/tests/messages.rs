//! Tests that error messages name only fields that exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use regex::{Captures, Regex};
use serde_json::Value;

/// The names of fields, and of values such as faults, in a schema.
fn names(schema: &Value, all: &mut BTreeSet<String>) {
    match schema {
        Value::Object(keywords) => {
            let fields = keywords.get("properties").and_then(Value::as_object);
            all.extend(fields.into_iter().flat_map(|fields| fields.keys().cloned()));
            let values = keywords.get("enum").and_then(Value::as_array).into_iter().flatten();
            let values = values.chain(keywords.get("const")).filter_map(Value::as_str);
            all.extend(values.map(String::from));
            keywords.values().for_each(|schema| names(schema, all));
        }
        Value::Array(schemas) => schemas.iter().for_each(|schema| names(schema, all)),
        _ => {}
    }
}

fn sources(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let is_test = |path: &PathBuf| {
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        name.contains("test") || name == "fake"
    };
    let paths = paths.filter(|path| !is_test(path));
    paths.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

/// The texts with several words in a source file, except those of its tests.
fn sentences(source: &str) -> Vec<String> {
    let code = source.split("#[cfg(test)]").next().unwrap_or_default();
    // An attribute may span several lines. Those of errors contain messages.
    let attribute = Regex::new(r"(?m)^\s*#\[[^\]]*\]$").unwrap();
    let code = attribute.replace_all(code, |found: &Captures| {
        if found[0].contains("#[error(") { found[0].to_string() } else { String::new() }
    });
    let is_code = |line: &&str| !line.trim_start().starts_with("//");
    let code: Vec<&str> = code.lines().filter(is_code).collect();
    let code = code.join("\n").replace("'\"'", "");

    let texts = Regex::new(r#""((?:[^"\\]|\\(?s:.))*)""#).unwrap();
    let texts =
        texts.captures_iter(&code).map(|text| text[1].replace("{{", "(").replace("}}", ")"));
    texts.filter(|text| text.contains(' ')).collect()
}

#[test]
fn messages_name_only_fields_that_exist() {
    let mut known = BTreeSet::new();
    names(&super::schema(), &mut known);
    // Names of programs, and fields of Compose, of a kubeconfig file and of ELF.
    known.extend(["docker-compose", "proxy-url", "ssh", "volumes_from"].map(String::from));
    known.extend(
        ["driver", "driver_opts", "network_mode", "provider", "e_machine"].map(String::from),
    );
    known.insert("ca_bundle_path".into()); // a setting of Stripe's library
    known.insert("windows".into()); // a field of the configuration file
    // Keys of `operations`, and fields of an API's description.
    known.extend(["insert", "elements", "lookup", "openapi", "swagger"].map(String::from));
    // Commands of firedrill, and words of GitHub Actions.
    known.extend(["due", "remove", "serve", "event_name", "workflow_dispatch"].map(String::from));
    known.extend(["run_id", "run_attempt"].map(String::from));
    let field = Regex::new(r"^([a-z][a-z_-]*)(: .*)?$").unwrap();
    let snake_case = Regex::new(r"\b[a-z]+_[a-z_]+\b").unwrap();
    let placeholder = Regex::new(r"\{[^{}]*\}").unwrap();
    let mut checked = 0;
    let mut unknown = vec![];
    for folder in [
        "scenario/src",
        "core/src/condition",
        "platform/src",
        "local/src",
        "docker/src",
        "kubernetes/src",
        "runner/src",
        "../src",
    ] {
        for path in sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder)) {
            for text in sentences(&fs::read_to_string(&path).unwrap()) {
                let quoted = text
                    .split('`')
                    .skip(1)
                    .step_by(2)
                    .filter_map(|part| field.captures(part).map(|found| found[1].to_string()));
                let plain = placeholder.replace_all(&text, "");
                let plain = snake_case.find_iter(&plain).map(|word| word.as_str().to_string());
                for name in quoted.chain(plain) {
                    checked += 1;
                    if !known.contains(&name) {
                        unknown.push(format!("{}: no field `{name}`: {text}", path.display()));
                    }
                }
            }
        }
    }
    assert!(unknown.is_empty(), "{unknown:#?}");
    assert!(checked > 100, "{checked}");
}
