//! The parts of the manual that come from the schema, the command line and the reference drills. `make schema` writes
//! them.

use std::collections::BTreeMap;
use std::fs;

use clap::CommandFactory;
use firedrill::cli::args::Cli;
use firedrill_testkit::{Home, repository};
use serde_json::Value;

/// Precedes a table of fields, and is followed by the name of their type.
const MARKER: &str = "<!-- Generated from the schema: ";

fn assert_current(name: &str, text: &str) {
    let path = repository().join("docs").join(name);
    if std::env::var_os("UPDATE_DOCS").is_some()
        && fs::read_to_string(&path).ok().as_deref() != Some(text)
    {
        fs::write(&path, text).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap().replace("\r\n", "\n") == text,
        "docs/{name} is out of date: run `make schema`"
    );
}

fn cell(text: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|");
    let escape = |(at, part): (usize, &str)| {
        if at % 2 == 0 { part.replace('<', "&lt;").replace('*', "\\*") } else { part.into() }
    };
    text.split('`').enumerate().map(escape).collect::<Vec<_>>().join("`")
}

/// A table keeps the order and the links of its first column.
fn field_table(definition: &Value, old: &str) -> String {
    let fields = definition["properties"].as_object().unwrap();
    let labels = old.lines().skip(2).map(|row| row.split('|').nth(1).unwrap().trim().to_string());
    let mut rows: Vec<_> =
        labels.map(|label| (label.split('`').nth(1).unwrap().to_string(), label)).collect();
    rows.retain(|(name, _)| fields.contains_key(name));
    let missing: Vec<_> =
        fields.keys().filter(|name| rows.iter().all(|(other, _)| other != *name)).collect();
    rows.extend(missing.into_iter().map(|name| (name.clone(), format!("`{name}`"))));
    let row = |(name, label): &(String, String)| {
        let text = cell(
            fields[name]["description"]
                .as_str()
                .unwrap_or_else(|| panic!("`{name}` has no description")),
        );
        let is_required = definition["required"]
            .as_array()
            .is_some_and(|all| all.contains(&name.as_str().into()));
        let default = match &fields[name]["default"] {
            _ if is_required => " Required.".into(),
            _ if text.contains("Default") => String::new(),
            Value::String(value) if !value.is_empty() => format!(" Default: `{value}`."),
            value @ (Value::Bool(_) | Value::Number(_)) => format!(" Default: {value}."),
            _ => String::new(),
        };
        format!("| {label} | {text}{default} |\n")
    };
    format!("| field | meaning |\n|---|---|\n{}", rows.iter().map(row).collect::<String>())
}

#[test]
fn tables_of_fields_are_current() {
    let schema: Value = serde_json::from_str(&Home::new().run("schema").out).unwrap();
    for (name, page) in super::manual::pages().into_iter().filter(|(_, page)| page.contains(MARKER))
    {
        let page = page.replace("\r\n", "\n");
        let mut parts = page.split(MARKER);
        let mut text = parts.next().unwrap().to_string();
        for part in parts {
            let (kind, rest) = part.split_once(" -->\n\n").unwrap();
            let (table, rest) = rest.split_at(rest.find("\n\n").map_or(rest.len(), |end| end + 1));
            let definition =
                if kind == "Scenario" { &schema } else { &schema["definitions"][kind] };
            text += &format!("{MARKER}{kind} -->\n\n{}{rest}", field_table(definition, table));
        }
        assert_current(&name, &text);
    }
}

/// An argument as the manual shows it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Argument {
    usage: String,
    help: String,
}

impl Argument {
    fn of(argument: &clap::Arg) -> Argument {
        let mut words = vec![];
        words.extend(argument.get_short().map(|name| format!("-{name},")));
        words.extend(argument.get_long().map(|name| format!("--{name}")));
        let mut help = argument.get_long_help().or(argument.get_help()).unwrap().to_string();
        if !argument.get_action().takes_values() {
            return Argument { usage: words.join(" "), help };
        }
        words.extend(argument.get_value_names().map(|names| names[0].to_string()));
        let values = argument.get_possible_values();
        let values: Vec<_> =
            values.iter().filter(|one| !one.is_hide_set()).map(|one| one.get_name()).collect();
        if !values.is_empty() {
            help += &format!(" [values: {}]", values.join(", "));
        }
        if let Some(default) = argument.get_default_values().first()
            && !argument.is_hide_default_value_set()
        {
            help += &format!(" [default: {}]", default.display());
        }
        Argument { usage: words.join(" "), help }
    }
}

fn arguments(command: &clap::Command, are_global: bool) -> Vec<Argument> {
    let all = command.get_arguments();
    all.filter(|one| !one.is_hide_set() && one.is_global_set() == are_global)
        .map(Argument::of)
        .collect()
}

fn argument_table(arguments: &[Argument]) -> String {
    if arguments.is_empty() {
        return String::new();
    }
    let rows = arguments.iter().map(|one| format!("| `{}` | {} |\n", one.usage, cell(&one.help)));
    format!("\n| argument | meaning |\n|---|---|\n{}", rows.collect::<String>())
}

/// The commands below one, each with its whole name.
fn commands<'a>(parent: &'a clap::Command, prefix: &str) -> Vec<(String, &'a clap::Command)> {
    let mut all = vec![];
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        let name = format!("{prefix}{}", command.get_name());
        all.push((name.clone(), command));
        all.extend(commands(command, &format!("{name} ")));
    }
    all
}

/// The flags that three or more commands have. If a flag has several such meanings, only the most usual one.
fn shared_flags(commands: &[(String, &clap::Command)]) -> Vec<Argument> {
    let mut counts = BTreeMap::<Argument, usize>::new();
    for argument in commands.iter().flat_map(|(_, command)| arguments(command, false)) {
        *counts.entry(argument).or_default() += 1;
    }
    let mut shared: Vec<_> = counts
        .into_iter()
        .filter(|(one, count)| *count >= 3 && one.usage.starts_with('-'))
        .collect();
    shared.sort_by_key(|(one, count)| (one.usage.clone(), std::cmp::Reverse(*count)));
    shared.dedup_by_key(|(one, _)| one.usage.clone());
    shared.into_iter().map(|(one, _)| one).collect()
}

#[test]
fn reference_of_commands_is_current() {
    let cli = Cli::command();
    let commands = commands(&cli, "");
    let shared = shared_flags(&commands);
    let mut text = "# Commands\n\n<!-- Generated from src/cli/args. -->\n\nEach command takes `--help`, and these flags:\n".to_string();
    text += &argument_table(&arguments(&cli, true));
    for (name, command) in &commands {
        let (common, own): (Vec<_>, Vec<_>) =
            arguments(command, false).into_iter().partition(|one| shared.contains(one));
        text += &format!("\n## {name}\n\n{}.\n", cell(&command.get_about().unwrap().to_string()));
        text += &argument_table(&own);
        if !common.is_empty() {
            let flags =
                common.iter().map(|one| one.usage.split(' ').find(|word| word.starts_with("--")));
            let flags: Vec<_> = flags.flatten().collect();
            text += &format!("\n[Shared flags](#shared-flags): `{}`\n", flags.join("`, `"));
        }
    }
    text += &format!("\n## Shared flags\n{}", argument_table(&shared));
    assert_current("commands.md", &text);
}

fn reference_drills() -> BTreeMap<String, Value> {
    serde_yaml::from_str(&fs::read_to_string(repository().join("tests/reference.yaml")).unwrap())
        .unwrap()
}

/// Each drill of a scenario: the variables and the flags that select it, and the codes with which it must fail.
fn variants(entry: &Value) -> Vec<(String, String, Vec<&str>)> {
    fn texts(list: &Value) -> Vec<&str> {
        list.as_array().into_iter().flatten().map(|text| text.as_str().unwrap()).collect()
    }
    let Some(drills) = entry["drills"].as_object() else { return vec![Default::default()] };
    let quote = |text: &str| {
        if text.contains(|c: char| " []{}$\"*".contains(c)) {
            format!("'{text}'")
        } else {
            text.into()
        }
    };
    let all = drills.values().map(|drill| {
        let variables = drill["env"].as_object().into_iter().flatten();
        let variables = variables.map(|(name, value)| {
            format!("{name}={} ", value.as_str().map_or(value.to_string(), quote))
        });
        let mut flags: String = texts(&drill["set"])
            .into_iter()
            .map(|value| format!(" --set {}", quote(value)))
            .collect();
        flags.extend(drill["target"].as_str().map(|target| format!(" --target {target}")));
        flags.extend((drill["in_cluster"] == true).then_some(" --in-cluster"));
        (variables.collect(), flags, texts(&drill["fails"]))
    });
    all.collect()
}

#[test]
fn list_of_shipped_drills_is_current() {
    let mut systems = BTreeMap::<String, String>::new();
    for (name, entry) in reference_drills() {
        let scenario: Value = serde_yaml::from_str(
            &fs::read_to_string(repository().join(format!("scenarios/{name}.yaml"))).unwrap(),
        )
        .unwrap();
        let (folder, file) = name.rsplit_once('/').unwrap_or(("", &name));
        let mut all = variants(&entry);
        if !entry["tested_in"].is_null() {
            all.clear();
        }
        all.sort_by_key(|(variables, flags, codes)| {
            (!codes.is_empty(), variables.len() + flags.len())
        });
        let results = all.into_iter().map(|(variables, flags, codes)| {
            let result = codes.first().map_or("passes".into(), |code| format!("fails (`{code}`)"));
            let change = format!("{variables}{}", flags.trim());
            if change.is_empty() { result } else { format!("with `{}`, {result}", change.trim()) }
        });
        let description = cell(scenario["description"].as_str().unwrap_or_default());
        let results = results.into_iter().collect::<Vec<_>>().join("; ");
        let place = entry["place"].as_str().map(|place| format!(" ({place})")).unwrap_or_default();
        *systems.entry(folder.into()).or_default() += &format!(
            "| [{file}](../scenarios/{name}.yaml){place} | {description} | {} |\n",
            cell(&results)
        );
    }
    let mut text = "# Shipped drills\n\n<!-- Generated from tests/reference.yaml. -->\n\n\
        Start from the drill that is closest to your system. Many can switch a defect on, so that you see them fail.\n\n    \
        firedrill run scenarios/leader-killed.yaml\n\n\
        A drill without a place in parentheses runs local processes, and is skipped if a program is missing.\n\
        `scenarios/images/build` builds the images for Docker and Kubernetes. [`make reference`](development.md#reference-drills)\n\
        runs them all.\n"
        .to_string();
    for (folder, rows) in systems {
        let heading = if folder.is_empty() { "The demo store, and single files" } else { &folder };
        text += &format!(
            "\n## {heading}\n\n| scenario | what it shows | result |\n|---|---|---|\n{rows}"
        );
    }
    assert_current("examples.md", &text);
}

/// `make reference` runs such an example, so this only compares the page with the list.
#[test]
fn examples_of_tasks_are_reference_drills() {
    let drills = reference_drills();
    let mut count = 0;
    for (name, page) in super::manual::pages() {
        let Some((commands, output)) = super::manual::example(&page) else { continue };
        if super::manual::PAGES_WITH_OTHER_COMMANDS.contains(&name.as_str()) {
            continue;
        }
        let line = commands.last().unwrap();
        let found = drills.iter().flat_map(|(file, entry)| {
            variants(entry).into_iter().map(move |variant| (file, variant))
        });
        let mut found = found.filter(|(file, (variables, flags, _))| {
            line.trim() == format!("{variables}firedrill run scenarios/{file}.yaml{flags}")
        });
        let (_, (.., codes)) =
            found.next().unwrap_or_else(|| panic!("{name}: no reference drill is `{line}`"));
        let is_shown = codes.iter().any(|code| output.contains(&format!("explain {code}")));
        assert!(
            is_shown || codes.is_empty() && output.contains("\nPASS "),
            "{name}: expected {codes:?}"
        );
        count += 1;
    }
    assert!(count >= 8, "{count} examples");
}
