//! Tests of parsing scenarios: valid input, and the message for each error.

use crate::*;

const EXAMPLE: &str = r#"# yaml-language-server: $schema=scenario.schema.json
name: leader-datacenter-loss
description: Losing the datacenter of the leader costs no acknowledged write.
labels: {tier: nightly}

target:
  docker: {compose: etcd/compose.yaml, zone_label: dc}
  # kubernetes: {namespace: im, selector: app=etcd, zone_label: topology.kubernetes.io/zone}
  # local: {zones: {dc1: 2, dc2: 2, dc3: 1}}          # the embedded store when no command is given

workload:
  client: etcd
  model: register             # register, counter, set, queue, log, bank, list-append
  workers: 10
  rate: 500/s                 # open loop
  keys: 50
  timeout: 1s

faults:
  - at: 10s
    for: 15s                  # mandatory, counted from the confirmed injection
    inject: {datacenter-loss: {zone: leader}}
  - at: 40s
    for: 10s
    inject: {partition: {halves: [minority, majority], direction: both}}
  - every: 5s..15s            # drawn from the seed
    until: 2m
    for: 2s..5s
    choose: [{kill: {nodes: one}}, {latency: {nodes: one, latency: 100ms, jitter: 20ms}}]

checks:
  - linearizable
  - recovery: {within: 5s}            # from the confirmed injection; `from: heal` where the fault cannot be survived
  - lost-writes: {max: 0}
  - availability: {at_least: 99%}
  - latency: {p99: 200ms, when: recovered}

guards:
  - {abort_when: {availability: 20%, for: 30s}}
blast_radius: {nodes: 2, zones: 1}
"#;

fn render_errors(text: &str) -> String {
    match Scenario::parse("drill.yaml", text, &[]) {
        Ok(_) => "no mistake".into(),
        Err(errors) => errors.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n\n"),
    }
}

#[test]
fn documented_example_parses() {
    let scenario = Scenario::parse("drill.yaml", EXAMPLE, &[]).unwrap_or_else(|errors| {
        panic!("{}", errors.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n"))
    });
    assert_eq!(scenario.target.kind(), TargetKind::Docker);
    let lines: Vec<u32> = scenario.faults.iter().map(|step| step.place.line).collect();
    assert_eq!(lines, [20, 23, 26]);
    let lines: Vec<u32> = scenario.checks.iter().map(|check| check.place.line).collect();
    assert_eq!(lines, [32, 33, 34, 35, 36]);
    assert_eq!(scenario.lease, Span::secs(10));
}

#[test]
fn documented_example_can_be_planned_locally() {
    // The etcd client does not work with the embedded store, the default of the local target.
    let store = [("workload.client".to_string(), "store".to_string())];
    let mut scenario = Scenario::parse("drill.yaml", EXAMPLE, &store).unwrap();
    scenario.retarget(TargetKind::Local).unwrap();
    let Target::Local(local) = &scenario.target.value else { panic!("not local") };
    let plan = crate::plan::build(&scenario, &local.inventory(), 1, &|_, _| None);
    let plan = plan.unwrap_or_else(|errors| {
        panic!("{}", errors.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n"))
    });
    assert!(plan.faults.len() > 5, "{plan:#?}");
}

const SEVERAL: &str = r#"name: several
target: {docker: {project: etcd, zone_label: dc}}
targets:
  - {kubernetes: {namespace: im, selector: app=etcd}}
workload: {client: store, model: register, rate: 10/s}
"#;

#[test]
fn target_option_selects_a_target() {
    let mut scenario = Scenario::parse("drill.yaml", SEVERAL, &[]).unwrap();
    scenario.retarget(TargetKind::Kubernetes).unwrap();
    let Target::Kubernetes(pods) = &scenario.target.value else { panic!("not kubernetes") };
    assert_eq!((pods.namespace.as_str(), scenario.target.place.line), ("im", 4));
    let single_target =
        SEVERAL.replace("  - {kubernetes: {namespace: im, selector: app=etcd}}", "  []");
    let mut scenario = Scenario::parse("drill.yaml", &single_target, &[]).unwrap();
    let refused = scenario.retarget(TargetKind::Kubernetes).unwrap_err()[0].render();
    assert!(refused.contains("drill.yaml:2:9") && refused.contains("`targets`"), "{refused}");
    let twice =
        render_errors(&SEVERAL.replace("kubernetes: {namespace: im", "docker: {project: im"));
    assert!(twice.contains("drill.yaml:4"), "{twice}");
}

const INVALID: &str = r#"name: wrong one
target:
  local: {zones: {dc1: 2}, prots: [a]}
workload:
  client: stor
  model: register
  rate: fast
faults:
  - at: 10 parsecs
    for: 5s
    inject: {kil: {nodes: one}}
  - at: 10s
    inject: {latency: {nodes: one, latency: 10ms, jiter: 5ms}}
checks:
  - linearisable
guard: []
"#;

#[test]
fn errors_are_reported_together_in_order() {
    insta::assert_snapshot!(render_errors(INVALID), @r"
    drill.yaml:1:7: expected a name of letters, digits, `-`, `_` and `.`, at most 100, not beginning with a dot; found `wrong one`
      |
    1 | name: wrong one
      |       ^^^^^^^^^

    drill.yaml:3:28: unknown field `prots`
      |
    3 |   local: {zones: {dc1: 2}, prots: [a]}
      |                            ^^^^^
      |
      = did you mean `ports`? known: zones, nodes, groups, command, ports, peers, env, bugs, ready, stop_timeout

    drill.yaml:5:11: unknown name `stor`
      |
    5 |   client: stor
      |           ^^^^
      |
      = did you mean `store`? known: store, etcd, redis, postgres, mysql, http, websocket, mqtt, nats, exec

    drill.yaml:7:9: expected a rate above 0 and at most 1000000/s, such as 500/s or 30/m, found `fast`
      |
    7 |   rate: fast
      |         ^^^^

    drill.yaml:9:9: expected a duration with its unit, at most 24h, such as 500ms, 15s or 2m, found `10 parsecs`
      |
    9 |   - at: 10 parsecs
      |         ^^^^^^^^^^

    drill.yaml:11:14: unknown name `kil`
       |
    11 |     inject: {kil: {nodes: one}}
       |              ^^^
       |
       = did you mean `kill`?

    drill.yaml:12:5: missing field `for`
       |
    12 |   - at: 10s
       |     ^

    drill.yaml:13:51: unknown field `jiter`
       |
    13 |     inject: {latency: {nodes: one, latency: 10ms, jiter: 5ms}}
       |                                                   ^^^^^
       |
       = did you mean `jitter`? known: nodes, between, outside, clients, ports, latency, jitter, direction

    drill.yaml:15:5: unknown name `linearisable`
       |
    15 |   - linearisable
       |     ^^^^^^^^^^^^
       |
       = did you mean `linearizable`?

    drill.yaml:16:1: unknown field `guard`
       |
    16 | guard: []
       | ^^^^^
       |
       = did you mean `guards`?
    ");
}

#[test]
fn invalid_yaml_is_reported_with_its_position() {
    insta::assert_snapshot!(render_errors("name: x\nname: y\n"), @r#"
drill.yaml:2:1: duplicate key `name`, first on line 1
  |
2 | name: y
  | ^^^^
"#);
    insta::assert_snapshot!(render_errors("name: [x\nfoo: }\n"), @r#"
drill.yaml:2:4: invalid YAML: illegal placement of ':' indicator
  |
2 | foo: }
  |    ^
"#);
    insta::assert_snapshot!(render_errors(""), @r#"drill.yaml:1:1: expected a scenario, found nothing"#);
    let error = render_errors("- a\n- b\n");
    insta::assert_snapshot!(error.split_inclusive("labels,").next().unwrap(), @r"
    drill.yaml:1:1: expected a mapping, found a list
      |
    1 | - a
      | ^
      |
      = its fields are name, description, labels,
    ");
}

const SMALL: &str = "name: small
target: {local: {}}
workload: {client: store, model: register, rate: 100/s}
faults:
  - {at: 1s, for: 2s, inject: {kill: {nodes: n1}}}
checks: [linearizable]
";

fn set(overrides: &[(&str, &str)]) -> Result<Scenario, String> {
    let pairs: Vec<_> = overrides.iter().map(|(p, v)| (p.to_string(), v.to_string())).collect();
    Scenario::parse("small.yaml", SMALL, &pairs)
        .map_err(|errors| errors.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n\n"))
}

#[test]
fn overrides_replace_and_add_values() {
    let scenario = set(&[
        ("workload.rate", "250/s"),
        ("target.local.zones.dc1", "3"),
        ("faults.0.for", "5s"),
        ("faults.0.inject", "{pause: {nodes: [n1, n2]}}"),
        ("seed", "7"),
    ])
    .unwrap();
    assert_eq!(scenario.workload.unwrap().rate.first().to_string(), "250/s");
    let Target::Local(local) = &scenario.target.value else { panic!("not local") };
    assert_eq!(local.inventory().nodes().len(), 3);
    assert_eq!(scenario.faults[0].length.to_string(), "5s");
    assert_eq!(scenario.faults[0].faults[0].name(), "pause");
    assert_eq!(scenario.seed, Some(7));
}

#[test]
fn override_errors_point_to_the_override() {
    let errors = set(&[("workload.rte", "1/s"), ("workload.keys", "many"), ("faults.3.at", "1s")]);
    insta::assert_snapshot!(errors.unwrap_err(), @r"
    --set:1:10: unknown field `rte`
      |
    1 | workload.rte=1/s
      |          ^^^
      |
      = did you mean `rate`? known: client, group, reaches, model, workers, rate, retries, keys, backlog, conversations, subscribers, reconnect, offline, clients_in, regions, dns_cache, timeout, keep, change_existing_data

    --set:1:15: expected a whole number, found `many`
      |
    1 | workload.keys=many
      |               ^^^^

    --set:1:8: index `3` is out of range for a list of 1
      |
    1 | faults.3.at=1s
      |        ^
      |
      = did you mean `0`? known: 0
    ");
}

#[test]
fn consequential_errors_are_not_reported() {
    // The missing `for` results from the unknown field, which is already reported.
    let text = SMALL.replace("for: 2s", "fro: 2s");
    insta::assert_snapshot!(render_errors(&text), @r"
    drill.yaml:5:14: unknown field `fro`
      |
    5 |   - {at: 1s, fro: 2s, inject: {kill: {nodes: n1}}}
      |              ^^^
      |
      = did you mean `from`? known: at, after, timeout, expect, repair, every, until, from, for, heal_when, inject, choose, failover, failback
    ");
}

#[test]
fn conflicting_fields_are_reported_at_their_position() {
    let text = SMALL.replace(
        "{local: {}}",
        r#"
  local:
    zones: {dc1: 99}
    ports: [client]
    command: [server, "--listen={listen.clint}"]
    peers: "{name}:{data}"
    ready: {port: http}
    bugs: [stale-reads]"#,
    );
    insta::assert_snapshot!(render_errors(&text), @r#"
drill.yaml:4:12: expected 1 to 50 nodes in all, found 99
  |
4 |     zones: {dc1: 99}
  |            ^

drill.yaml:6:23: unknown port `clint` in `--listen={listen.clint}`
  |
6 |     command: [server, "--listen={listen.clint}"]
  |                       ^^^^^^^^^^^^^^^^^^^^^^^^^
  |
  = did you mean `client`? known: client

drill.yaml:7:12: `{data}` is not allowed in `peers`
  |
7 |     peers: "{name}:{data}"
  |            ^^^^^^^^^^^^^^^
  |
  = `peers` supports name, zone, index, address.PORT

drill.yaml:8:19: unknown port `http`
  |
8 |     ready: {port: http}
  |                   ^^^^
  |
  = known: client

drill.yaml:9:11: `bugs` apply only to the embedded store: leave out `bugs` or `command`
  |
9 |     bugs: [stale-reads]
  |           ^
"#);
}

#[test]
fn step_requires_exactly_one_time_and_fault() {
    let with = |step: &str| {
        let text = SMALL.replace("{at: 1s, for: 2s, inject: {kill: {nodes: n1}}}", step);
        render_errors(&text).lines().next().unwrap_or_default().to_string()
    };
    let steps = [
        "{at: 1s, inject: {kill: {nodes: n1}}}",
        "{for: 1s, inject: {kill: {nodes: n1}}}",
        "{at: 1s, every: 2s, for: 1s, inject: {kill: {nodes: n1}}}",
        "{every: 2s, for: 1s, inject: {kill: {nodes: n1}}}",
        "{every: 2s, from: 9s, until: 5s, for: 1s, inject: {kill: {nodes: n1}}}",
        "{at: 1s, for: 0s, inject: {kill: {nodes: n1}}}",
        "{at: 1s, for: 1s}",
        "{at: 1s, for: 1s, choose: []}",
        "{at: 1s, for: 1s, inject: {kill: {nodes: []}}}",
        "{at: 1s, for: 1s, inject: {kill: {nodes: {count: 0}}}}",
        "{at: 1s, for: 1s, inject: {kill: {nodes: {zone: dc1, count: 2}}}}",
        "{at: 1s, for: 1s, inject: {kill: {nodes: one}, pause: {nodes: one}}}",
        "{at: 1s, for: 1s, inject: {partition: {isolate: n1, bridge: n2}}}",
        "{at: 1s, for: 1s, inject: {latency: {latency: 5ms}}}",
        "{at: 1s, for: 1s, inject: {partition: {halves: [n1]}}}",
        "{at: 1s, for: 1s, inject: kill}",
    ];
    let messages: Vec<String> = steps.iter().map(|step| with(step)).collect();
    insta::assert_snapshot!(messages.join("\n"), @r"
    drill.yaml:5:5: missing field `for`
    drill.yaml:5:5: missing field `at` (or `after`, or `every` and `until`)
    drill.yaml:5:5: expected either `at` or `every`, found both
    drill.yaml:5:5: missing field `until`, required by `every`
    drill.yaml:5:5: expected `until` after `from`, found `until` 5s and `from` 9s
    drill.yaml:5:5: expected `for` above 0s, found `0s`
    drill.yaml:5:5: missing field `inject` (or `choose`)
    drill.yaml:5:5: expected at least one fault in `choose`
    drill.yaml:5:46: expected nodes: a name, a list of names, one, minority, majority, all, leader, follower, followers, GROUP/one and the like, {zone: NAME}, {count: 2} or {percent: 40%}; found an empty list
    drill.yaml:5:54: expected a count of at least 1, found 0
    drill.yaml:5:46: expected exactly one of zone, count, percent
    drill.yaml:5:52: expected a single name, also found `pause`
    drill.yaml:5:43: expected exactly one of `halves`, `isolate`, `bridge`, `majorities-ring` or `zones`
    drill.yaml:5:41: expected either `nodes` or `between`
    drill.yaml:5:52: expected a list of 2, found 1
    drill.yaml:5:31: missing field `nodes`
    ");
}

#[test]
fn yaml_anchors_are_expanded_within_limits() {
    let text = SMALL.replace(
        "{kill: {nodes: n1}}}",
        "&kill {kill: {nodes: n1}}}\n  - {at: 4s, for: 1s, inject: *kill}",
    );
    let scenario = Scenario::parse("small.yaml", &text, &[]).unwrap();
    assert_eq!(scenario.faults[1].faults[0].name(), "kill");
    let mut bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_string();
    for n in 1..12 {
        let before = format!("*a{}, ", n - 1).repeat(10);
        bomb += &format!("a{n}: &a{n} [{}]\n", before.trim_end_matches(", "));
    }
    assert!(render_errors(&bomb).contains("more than 50000 values"), "{}", render_errors(&bomb));
    let deep = format!("name: {}{}", "[".repeat(200), "]".repeat(200));
    assert!(render_errors(&deep).contains("nested deeper"), "{}", render_errors(&deep));
    let long = "#".repeat(crate::yaml::tree::SOURCE_BYTES_MAX + 1);
    assert!(render_errors(&long).contains("expected at most"), "{}", render_errors(&long));
}

#[test]
fn caret_is_aligned_after_tabs_and_wide_characters() {
    let text = "name: \"d\u{fc}r\u{fc}m\"\nworkload:\n  rate: fast # \u{1f525}\n";
    for line in render_errors(text).lines().filter(|line| line.contains('^')) {
        assert!(line.trim_end().ends_with('^'), "{line}");
    }
    assert_eq!(render_line("\tx: y", 2, 1), "f:1:2: m\n  |\n1 |     x: y\n  |     ^");
    let wide = render_line("\u{1f525}: y", 4, 1);
    assert_eq!(wide, "f:1:4: m\n  |\n1 | \u{1f525}: y\n  |     ^");
}

/// Renders an error in a file with this single line.
fn render_line(line: &str, column: u32, width: u32) -> String {
    let sources = Sources::new("f", line, source::redact::Redactions::default());
    sources.diagnose(crate::fault::Place { source: 0, line: 1, column, width }, "m", None).render()
}

#[test]
fn long_line_is_cut_with_the_caret_in_view() {
    let line = "x".repeat(5_000);
    let visible = "x".repeat(160);
    for (column, indent, carets) in [(1, 0, 10), (159, 158, 2), (4_000, 160, 1)] {
        let underline = " ".repeat(indent) + &"^".repeat(carets);
        let expected = format!("f:1:{column}: m\n  |\n1 | {visible}\n  | {underline}");
        assert_eq!(render_line(&line, column, 10), expected);
    }
}

#[test]
fn excerpt_contains_no_terminal_commands() {
    let text = render_line("a: \u{1b}[2J\u{7}\u{202e}b", 4, 1);
    assert!(!text.contains(['\u{1b}', '\u{7}', '\u{202e}']), "{text:?}");
}

#[test]
fn blank_line_has_a_hint_but_no_excerpt() {
    let error = Sources::default().diagnose(crate::fault::Place::default(), "m", Some("h".into()));
    assert_eq!(error.render(), ":1:1: m\n = h");
}

mod arbitrary_input;
mod clients;
mod config;
mod delivery;
mod messages;
mod operations;
mod secrets;
mod sites;
mod spellings;

#[test]
fn pods_are_selected_in_exactly_one_way() {
    let with = |target: &str| {
        let text = SMALL.replace("{local: {}}", &format!("{{kubernetes: {target}}}"));
        render_errors(&text).lines().next().unwrap_or_default().to_string()
    };
    let fields = "`selector`, `statefulset`, `deployment`, `daemonset` and `pods`";
    for chosen in [
        "{selector: app=x}",
        "{statefulset: x}",
        "{deployment: x}",
        "{pods: [x-0], ready: {port: p}, ports: {p: 1}}",
    ] {
        assert_eq!(with(chosen), "no mistake", "{chosen}");
    }
    assert!(with("{namespace: x}").ends_with(&format!("expected one of {fields}, found none")));
    let twice = with("{selector: app=x, pods: [x-0]}");
    assert!(twice.ends_with(&format!("expected one of {fields}, found several")), "{twice}");
    for empty in ["{selector: ''}", "{deployment: ' '}", "{pods: []}"] {
        assert!(with(empty).contains("found nothing"), "{}", with(empty));
    }
    assert!(with("{selector: a, ready: {port: p}}").contains("unknown port `p`"));
}
