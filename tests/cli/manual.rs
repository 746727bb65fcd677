//! Plans each scenario that the manual shows, parses each of its commands, and runs some examples.

use std::fs;

use clap::Parser;
use clap::error::ErrorKind;
use firedrill::cli::args::{Cli, Command};
use firedrill::inventory::{Groups, Inventory, Node, NodeId};
use firedrill::scenario::{self, Scenario, Target};
use firedrill_testkit::repository;
use serde::Deserialize;
use serde_json::{Map, Value, json};

#[derive(Deserialize)]
struct Surroundings {
    targets: Vec<Value>,
    workloads: Vec<Value>,
    parts: Vec<Map<String, Value>>,
    nodes: Vec<NodeId>,
    members: Groups,
}

/// The name and the text of each page.
pub fn pages() -> Vec<(String, String)> {
    let docs = fs::read_dir(repository().join("docs")).unwrap().map(|entry| entry.unwrap().path());
    let pages = docs.filter(|path| path.extension().is_some_and(|suffix| suffix == "md"));
    let pages = pages.chain([repository().join("README.md")]);
    let read = |path: std::path::PathBuf| {
        (path.file_name().unwrap().display().to_string(), fs::read_to_string(path).unwrap())
    };
    pages.map(read).collect()
}

/// The pages whose example is not a reference drill.
pub const PAGES_WITH_OTHER_COMMANDS: [&str; 6] =
    ["coverage.md", "heal.md", "inject.md", "pipeline.md", "results.md", "schedules.md"];

/// The commands under the heading "Try it", and their output.
pub fn example(page: &str) -> Option<(Vec<&str>, &str)> {
    let (_, example) = page.split_once("\n## Try it\n")?;
    let mut parts = example.split("```");
    let commands = parts.next()?.lines().filter(|line| line.starts_with("    "));
    Some((commands.collect(), parts.next()?))
}

/// The words of a text, without numbers, names that have a number, and what a measurement adds to a time.
fn words(text: &str) -> String {
    let is_stable = |word: &&str| {
        !word.contains(|letter: char| letter.is_ascii_digit())
            && !["µs", "ms", "s"].contains(&word.trim_end_matches([':', ',']))
    };
    text.split_whitespace().filter(is_stable).collect::<Vec<_>>().join(" ")
}

/// Asserts that `output` has each line of a page's example, or of its first output if it has no "Try it".
pub fn assert_shown(name: &str, output: &str) {
    let page = fs::read_to_string(repository().join("docs").join(name)).unwrap();
    let first = || page.split_once("\n\n```\n").unwrap().1.split_once("```").unwrap().0;
    let shown = example(&page).map_or_else(first, |(_, shown)| shown);
    for part in shown.lines().flat_map(|line| line.split("...")) {
        assert!(words(output).contains(&words(part)), "{name}: no `{part}` in\n{output}");
    }
}

impl Surroundings {
    fn read() -> Surroundings {
        let text = fs::read_to_string(repository().join("tests/fixtures/manual.yaml")).unwrap();
        serde_yaml::from_str(&text).unwrap()
    }

    /// The errors of a scenario. `is_timed`: its warnings count too, because its faults and checks belong together.
    fn plan(&self, text: &str, overrides: &[(String, String)], is_timed: bool) -> Vec<String> {
        let planned = Scenario::parse("example", text, overrides).and_then(|scenario| {
            let node = |(at, id): (usize, &NodeId)| Node {
                id: id.clone(),
                zone: match &scenario.target.sites()[..] {
                    [] => format!("dc{}", at % 3 + 1),
                    sites => sites[at % sites.len()].0.into(),
                },
                endpoints: Default::default(),
            };
            let (inventory, members) = match &scenario.target.value {
                Target::Local(local) => (local.inventory(), local.members()),
                Target::External(external) => (external.inventory(), external.members()),
                _ => {
                    let nodes = self.nodes.iter().enumerate().map(node).collect();
                    (Inventory::new(nodes), self.members.clone())
                }
            };
            let scenario = scenario.with_members(members);
            let plan = firedrill::plan::build(&scenario, &inventory, 1, &|_, _| None)?;
            Ok(scenario::forecast::warnings(&scenario, &plan))
        });
        match planned {
            Ok(all) if is_timed => all.into_iter().map(|one| one.message).collect(),
            Ok(_) => vec![],
            Err(all) => all.into_iter().map(|error| error.render()).collect(),
        }
    }

    /// The errors of an example in the surroundings that suit it best. It may be only a fault, a check or a client.
    fn plan_example(&self, text: &str) -> Vec<String> {
        let example: Value = serde_yaml::from_str(text).unwrap();
        let first = example.as_object().and_then(|fields| fields.keys().next().cloned());
        let first = first.unwrap_or_else(|| example.as_str().unwrap().into());
        let mut readings = vec![];
        if firedrill::fault::catalogue().iter().any(|fault| fault.name == first) {
            readings.push(json!({"faults": [{"at": "30s", "for": "60s", "inject": example}]}));
        }
        if scenario::checks().iter().any(|check| check.name == first) {
            readings.push(json!({"checks": [example]}));
        }
        if readings.is_empty() {
            readings.push(example);
        }
        let mut best: Option<Vec<String>> = None;
        for (target, workload, part) in self.combinations() {
            for reading in &readings {
                let mut whole = json!({
                    "name": "example", "target": target, "workload": workload,
                    "faults": [{"at": "30s", "for": "60s", "inject": {"kill": {"nodes": "one"}}}],
                });
                let fields = reading.as_object().unwrap();
                for (name, value) in part.iter().chain(fields) {
                    match name.as_str() {
                        "client" => whole["workload"][name] = value.clone(),
                        _ => whole[name] = value.clone(),
                    }
                }
                let is_timed = ["faults", "checks"].iter().all(|name| fields.contains_key(*name));
                let errors =
                    self.plan(&serde_json::to_string_pretty(&whole).unwrap(), &[], is_timed);
                if errors.is_empty() {
                    return errors;
                }
                best = best.filter(|best| best.len() < errors.len()).or(Some(errors));
            }
        }
        best.unwrap()
    }

    fn combinations(&self) -> impl Iterator<Item = (&Value, &Value, &Map<String, Value>)> {
        let pairs = self.targets.iter().flat_map(|a| self.workloads.iter().map(move |b| (a, b)));
        pairs.flat_map(|(a, b)| self.parts.iter().map(move |part| (a, b, part)))
    }
}

/// A block of YAML that is no part of a scenario begins with `yaml other`.
#[test]
fn examples_can_be_planned() {
    let surroundings = Surroundings::read();
    let mut count = 0;
    let mut errors = vec![];
    for (name, page) in pages() {
        for rest in page.split("```yaml\n").skip(1) {
            let text = rest.split_once("```").unwrap().0;
            let found = surroundings.plan_example(text);
            errors.extend(found.first().map(|error| format!("{name}:\n{text}{error}\n")));
            count += 1;
        }
    }
    assert!(count > 100 && errors.is_empty(), "{count} examples\n{}", errors.join("\n"));
    assert!(!surroundings.plan_example("kill: {node: leader}").is_empty());
}

/// The error of a command. `is_whole`: it is no mention in a sentence, which may lack arguments.
fn check_command(surroundings: &Surroundings, line: &str, is_whole: bool) -> Option<String> {
    let words = shlex::split(line)?.into_iter();
    let words = words.take_while(|word| !word.starts_with(['|', '>', '&', ';']) && word != "2>&1");
    let incomplete =
        [ErrorKind::MissingRequiredArgument, ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand];
    let (files, variation) = match Cli::try_parse_from(words).map(|cli| cli.command) {
        Ok(Command::Run(args)) => (args.scenarios, args.variation),
        Ok(_) => return None,
        Err(error) if !error.use_stderr() => return None,
        Err(error) if !is_whole && incomplete.contains(&error.kind()) => return None,
        Err(error) if !is_whole && error.kind() == ErrorKind::InvalidValue => return None,
        Err(error) => return Some(error.to_string()),
    };
    let shipped =
        files.iter().filter(|file| file.starts_with("scenarios") && file.extension().is_some());
    let errors = shipped.flat_map(|file| {
        let text = super::shipped_scenarios::whole_text(&repository().join(file));
        if text.contains("local:") {
            return surroundings.plan(&text, &variation.set, false);
        }
        let errors = Scenario::parse("example", &text, &variation.set).err();
        errors.into_iter().flatten().map(|error| error.render()).collect()
    });
    errors.into_iter().next()
}

#[test]
fn commands_are_valid() {
    let surroundings = Surroundings::read();
    let mut count = 0;
    let mut errors = vec![];
    for (name, page) in pages() {
        let page = page.replace("\\\n", " ");
        let lines = page.lines().filter(|line| line.starts_with("    ")).filter_map(|line| {
            let (before, _) = line.split_once("firedrill ")?;
            let is_start = before.trim().is_empty() || before.trim_end().ends_with([')', '|', '&']);
            is_start.then(|| (&line[before.len()..], true))
        });
        let spans = page.split('`').filter(|span| span.starts_with("firedrill "));
        for (line, is_whole) in lines.chain(spans.map(|span| (span, false))) {
            let error = check_command(&surroundings, line, is_whole);
            errors.extend(error.map(|error| format!("{name}: {line}\n{error}")));
            count += 1;
        }
    }
    assert!(count > 100 && errors.is_empty(), "{count} commands\n{}", errors.join("\n"));
    assert!(check_command(&surroundings, "firedrill run a.yaml --sed 1", true).is_some());
}

mod long {
    use std::process::Command;

    use firedrill_testkit::Home;

    use super::*;

    #[test]
    fn examples_print_what_their_pages_show() {
        for name in PAGES_WITH_OTHER_COMMANDS {
            let page = fs::read_to_string(repository().join("docs").join(name)).unwrap();
            let (commands, _) = example(&page).unwrap();
            let home = Home::new();
            std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios"))
                .unwrap();
            let firedrill = home.command("");
            let folder = std::path::Path::new(firedrill.get_program()).parent().unwrap();
            let mut shell = Command::new("sh");
            shell
                .args(["-c", &format!("exec 2>&1\n{}", commands.join("\n"))])
                .env_clear()
                .envs(firedrill.get_envs().filter_map(|(name, value)| Some((name, value?))))
                .env("PATH", format!("{}:{}", folder.display(), std::env::var("PATH").unwrap()))
                .current_dir(home.path(""));
            let output = String::from_utf8(shell.output().unwrap().stdout).unwrap();
            assert_shown(name, &output);
        }
    }
}
