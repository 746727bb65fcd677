//! Tests that all shipped scenarios are valid and can be planned, and that the committed JSON Schema is up to date.

use std::fs;
use std::path::{Path, PathBuf};

use firedrill::inventory::{Groups, Inventory, Node, NodeId};
use firedrill::plan::Plan;
use firedrill::scenario::{self, Scenario, Target};
use firedrill_record::history::encoding;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios")
}

fn shipped() -> Vec<(String, String)> {
    scenarios_in(&folder())
}

/// The text of a scenario, with what it inherits.
pub fn whole_text(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap();
    if scenario::extended_file(&text).is_none() {
        return text;
    }
    let merged = firedrill_runner::read_scenario(path, &Default::default()).unwrap();
    format!("{}\n{}", text.lines().next().unwrap(), merged.sources.text())
}

/// The scenarios in a folder, without Compose files and bases.
fn scenarios_in(folder: &Path) -> Vec<(String, String)> {
    let mut files: Vec<(String, String)> = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|ext| ext == "yaml"))
        .filter(|path| !path.file_stem().unwrap().to_string_lossy().starts_with("compose"))
        .filter(|path| !path.ends_with("base.yaml"))
        .map(|path| {
            let name = path.file_stem().unwrap().to_string_lossy().into_owned();
            (name, whole_text(&path))
        })
        .collect();
    files.sort();
    files
}

fn parse(name: &str, text: &str) -> Scenario {
    Scenario::parse(name, text, &[]).unwrap_or_else(|found| {
        let lines: Vec<String> = found.iter().map(|d| d.render()).collect();
        panic!("{}", lines.join("\n"))
    })
}

fn plan(name: &str, scenario: &Scenario, seed: u64) -> Plan {
    let Target::Local(local) = &scenario.target.value else { panic!("{name}: not local") };
    firedrill::plan::build(scenario, &local.inventory(), seed, &|_, _| None).unwrap_or_else(
        |found| {
            let lines: Vec<String> = found.iter().map(|d| d.render()).collect();
            panic!("{name}, seed {seed}: {}", lines.join("\n"))
        },
    )
}

#[test]
fn shipped_scenarios_can_be_planned_with_any_seed() {
    for (name, text) in shipped() {
        let scenario = parse(&name, &text);
        assert_eq!(scenario.name, name, "a scenario is called like its file");
        assert!(!scenario.checks.is_empty() && !scenario.description.is_empty(), "{name}");
        for seed in 0..30 {
            let plan = plan(&name, &scenario, seed);
            assert!(!plan.faults.is_empty(), "{name}");
            let seconds = plan.load.as_secs();
            assert!((20..=90).contains(&seconds), "{name}: {seconds} s");
            // The steady state must be measured before the first fault.
            assert!(plan.faults[0].at > scenario.steady_state.window.0, "{name}");
        }
    }
}

#[test]
fn shipped_scenarios_name_their_schema() {
    for (name, text) in shipped() {
        let first = text.lines().next().unwrap();
        assert_eq!(first, "# yaml-language-server: $schema=scenario.schema.json", "{name}");
    }
}

/// The nodes of a system's Compose project.
fn containers(system: &str) -> Inventory {
    let nodes: &[(&str, &str)] = match system {
        "etcd" => &[("n1", "dc1"), ("n2", "dc1"), ("n3", "dc2"), ("n4", "dc2"), ("n5", "dc3")],
        "redis" => &[("redis1", "dc1"), ("redis2", "dc2"), ("redis3", "dc3")],
        "docker" => &[("mongo1", "dc1"), ("mongo2", "dc2"), ("mongo3", "dc3")],
        "datacenters" => &[("api1", "dc1"), ("db1", "dc1"), ("api2", "dc2"), ("db2", "dc2")],
        "own-tests" => &[("api", "dc1"), ("db", "dc1"), ("standby", "dc1")],
        "sites" => {
            &[("east-api", "east"), ("east-db", "east"), ("west-api", "west"), ("west-db", "west")]
        }
        "chat-api" => &[
            ("api1", "dc1"),
            ("api2", "dc1"),
            ("pg1", "dc1"),
            ("pg2", "dc1"),
            ("etcd", "dc1"),
            ("users", "dc1"),
            ("push-gateway", "dc1"),
        ],
        _ => &[("pg1", "dc1"), ("pg2", "dc2"), ("pg3", "dc3")],
    };
    let node = |(name, zone): &(&str, &str)| Node {
        id: NodeId::new(name),
        zone: zone.to_string(),
        endpoints: Default::default(),
    };
    Inventory::new(nodes.iter().map(node).collect())
}

/// The groups of a system's Compose project.
fn groups(system: &str) -> Groups {
    if system == "sites" {
        let nodes: Vec<_> = containers(system).nodes().iter().map(|node| node.id.clone()).collect();
        let names = ["api", "db"].into_iter().chain(nodes.iter().map(NodeId::as_str));
        let members =
            |name| nodes.iter().filter(|node| node.as_str().ends_with(name)).cloned().collect();
        return names.map(|name| (name.into(), members(name))).collect();
    }
    if !["chat-api", "datacenters"].contains(&system) {
        return Groups::new();
    }
    let all = [
        ("api", "api1 api2"),
        ("db", if system == "datacenters" { "db1 db2" } else { "pg1 pg2" }),
        ("etcd", "etcd"),
        ("users", "users"),
        ("push-gateway", "push-gateway"),
    ];
    all.into_iter()
        .map(|(group, members)| (group.into(), members.split(' ').map(NodeId::new).collect()))
        .collect()
}

#[test]
fn scenarios_of_containers_can_be_planned() {
    let first = "# yaml-language-server: $schema=../scenario.schema.json";
    for system in ["etcd", "redis", "patroni"] {
        let beside = folder().join(system);
        let found = scenarios_in(&beside);

        for (name, text) in found {
            let scenario = parse(&name, &text);
            assert_eq!((&scenario.name, text.lines().next()), (&name, Some(first)));
            let Target::Docker(docker) = &scenario.target.value else { panic!("{name}") };
            for file in &docker.compose.as_ref().unwrap().value.0 {
                assert!(beside.join(file).exists(), "{name}: no {file}");
            }
            let plan = firedrill::plan::build(&scenario, &containers(system), 1, &|_, _| None);
            let plan = plan.unwrap_or_else(|found| panic!("{name}: {}", found[0].render()));
            assert!(plan.faults[0].at > scenario.steady_state.window.0, "{name}");
        }
    }
}

#[test]
fn scenarios_of_pods_can_be_planned() {
    let found = scenarios_in(&folder().join("kubernetes"));
    let first = "# yaml-language-server: $schema=../scenario.schema.json";
    let node = |n: u32| Node {
        id: NodeId::new(format!("etcd-{n}")),
        zone: format!("dc{}", n + 1),
        endpoints: Default::default(),
    };
    let pods = Inventory::new((0..3).map(node).collect());
    for (name, text) in found {
        let scenario = parse(&name, &text);
        assert_eq!((&scenario.name, text.lines().next()), (&name, Some(first)));
        assert!(matches!(scenario.target.value, Target::Kubernetes(_)), "{name}");
        let plan = firedrill::plan::build(&scenario, &pods, 1, &|_, _| None);
        let plan = plan.unwrap_or_else(|found| panic!("{name}: {}", found[0].render()));
        assert!(plan.faults.iter().all(|f| f.at > scenario.steady_state.window.0), "{name}");
    }
}

/// A text as editors and spreadsheets on several systems save it.
fn saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let wide = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect()
    };
    let comment = |line: &str| {
        let is_unquoted = |at: &usize| line[..*at].matches('"').count().is_multiple_of(2);
        let comment = line.find(" #").filter(is_unquoted).or(line.starts_with('#').then_some(0));
        let (code, comment) = line.split_at(comment.map_or(line.len(), |at| at + 1));
        format!("{code}{}\n", comment.replace(' ', "\u{a0}"))
    };
    vec![
        ("with a byte-order mark", ["\u{feff}", text].concat().into()),
        ("in UTF-16, little-endian", wide(u16::to_le_bytes)),
        ("in UTF-16, big-endian", wide(u16::to_be_bytes)),
        ("with Windows line ends", text.replace('\n', "\r\n").into()),
        ("with old Mac line ends", text.replace('\n', "\r").into()),
        ("with trailing spaces", text.replace('\n', " \t \n").into()),
        ("with no-break spaces in comments", text.lines().map(comment).collect::<String>().into()),
        ("without the last line end", text.trim_end().into()),
    ]
}

#[test]
fn saved_variants_of_all_scenarios_give_the_same_plan() {
    let scratch = tempfile::tempdir().unwrap();
    let pod = |n: u32| Node {
        id: NodeId::new(format!("etcd-{n}")),
        zone: format!("dc{}", n + 1),
        endpoints: Default::default(),
    };
    let mut folders = vec![folder()];
    let mut count = 0;
    while let Some(folder) = folders.pop() {
        let paths = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        folders.extend(paths.filter(|path| path.is_dir()));
        // A suite is in a subfolder of its system.
        let system = if folder.ends_with("drills") { folder.parent().unwrap() } else { &folder };
        let system = system.file_name().unwrap().to_string_lossy().into_owned();
        for (name, text) in scenarios_in(&folder) {
            if !text.starts_with("# yaml-language-server") {
                continue; // a manifest of Kubernetes
            }
            count += 1;
            let planned = |bytes: &[u8]| {
                let path = scratch.path().join("scenario.yaml");
                fs::write(&path, bytes).unwrap();
                let mut scenario = parse(&name, &encoding::read(&path).unwrap());
                scenario.sources = Default::default();
                let inventory = match &scenario.target.value {
                    Target::Local(local) => local.inventory(),
                    Target::External(external) => external.inventory(),
                    Target::Kubernetes(_) if groups(&system).is_empty() => {
                        Inventory::new((0..3).map(pod).collect())
                    }
                    _ => containers(&system),
                };
                let members = match &scenario.target.value {
                    Target::Local(local) => local.members(),
                    Target::External(external) => external.members(),
                    _ => groups(&system),
                };
                let scenario = scenario.with_members(members);
                let plan = firedrill::plan::build(&scenario, &inventory, 1, &|_, _| None);
                (plan.unwrap_or_else(|found| panic!("{name}: {}", found[0].render())), scenario)
            };
            let expected = planned(text.as_bytes());
            let has_block = text.lines().any(|line| line.ends_with(" |"));
            // In a block of text, trailing spaces are part of the text.
            let variants = saved(&text).into_iter();
            let variants = variants.filter(|(how, _)| !(has_block && how.contains("trailing")));
            for (how, bytes) in variants {
                assert!(planned(&bytes) == expected, "{name} {how} has another plan");
            }
        }
    }
    assert!(count > 30, "{count}");
}

#[test]
fn committed_schema_is_up_to_date() {
    let committed = std::fs::read_to_string(folder().join("scenario.schema.json")).unwrap();
    let committed: serde_json::Value = serde_json::from_str(&committed).unwrap();
    let how = "stale: cargo run -- schema > scenarios/scenario.schema.json";
    assert!(committed == scenario::schema(), "{how}");
    assert_eq!(committed["$schema"], "http://json-schema.org/draft-07/schema#");
}

#[test]
fn starter_scenario_can_be_planned() {
    let scenario = parse("starter", firedrill_starter::template());
    assert_eq!(plan("starter", &scenario, 1).faults.len(), 1);
}

#[test]
fn random_scenario_depends_only_on_the_seed() {
    let text = std::fs::read_to_string(folder().join("random-hour-in-small.yaml")).unwrap();
    let scenario = parse("random-hour-in-small", &text);
    let digest = |seed| plan("random-hour-in-small", &scenario, seed).digest();
    assert_eq!(digest(1), digest(1));
    assert_ne!(digest(1), digest(2));
}

/// The reference has an example of every fault, and a test or a shipped scenario injects it.
#[test]
fn every_fault_is_documented_and_injected() {
    let read = |path: &Path| fs::read_to_string(path).unwrap();
    let reference = read(Path::new("docs/faults.md"));
    let folders = [
        "tests/local",
        "tests/docker",
        "tests/kubernetes",
        "tests/kubernetes/exclusive",
        "scenarios",
    ];
    let folders = folders.map(|folder| fs::read_dir(folder).unwrap());
    let files = folders.into_iter().flatten().map(|entry| entry.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|e| e == "rs" || e == "yaml"));
    let all: String = files.map(|path| read(&path)).collect();
    for fault in firedrill::fault::catalogue() {
        let name = fault.name;
        assert!(reference.contains(&format!("{name}:")), "docs/faults.md lacks {name}");
        assert!(all.contains(&format!("{name}: ")), "nothing injects {name}");
    }
}
