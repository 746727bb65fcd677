//! Tests of `extends` and `environments`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use crate::{Diagnostic, Files, Input, Outline, Scenario};

const BASE: &str = "\
name: base
labels: {team: chat}
target: {docker: {compose: ../compose.yaml, groups: {api: [api1, api2]}, ports: {client: {lb: 8000}}}}
workload: {client: http, model: requests, rate: 20/s}
environments:
  staging: {target: {docker: {compose: null, project: shop}}, workload: {rate: 5/s}}
";

/// Files by their paths, which are relative and have no `..`.
struct Memory(BTreeMap<PathBuf, String>);

impl Files for Memory {
    fn read(&self, path: &Path, _: usize) -> Result<String, String> {
        self.real_path(path).map(|path| self.0[&path].clone()).ok_or("no such file".into())
    }

    fn real_path(&self, path: &Path) -> Option<PathBuf> {
        let mut real = PathBuf::new();
        for part in path.components() {
            match part {
                Component::ParentDir if !real.pop() => return None,
                Component::Normal(name) => real.push(name),
                _ => {}
            }
        }
        self.0.contains_key(&real).then_some(real)
    }
}

/// Calls `work` with the input for the first of these files.
fn with_input<T>(files: &[(&str, &str)], environment: Option<&str>, work: fn(&Input) -> T) -> T {
    let memory = Memory(files.iter().map(|(name, text)| (name.into(), text.to_string())).collect());
    work(&Input { files: &memory, environment, ..Input::new(files[0].0, files[0].1) })
}

fn read(files: &[(&str, &str)], environment: Option<&str>) -> Result<Scenario, Vec<Diagnostic>> {
    with_input(files, environment, Scenario::read)
}

/// The merged text of a drill with this base. It need not be a valid scenario.
fn merged(base: &str, drill: &str, environment: Option<&str>) -> String {
    let drill = format!("extends: base.yaml\n{drill}");
    let outline =
        with_input(&[("d.yaml", &drill), ("base.yaml", base)], environment, Outline::read);
    assert!(outline.is_complete);
    outline.sources.text().strip_prefix("name: d\n").unwrap().trim_end().into()
}

fn first_error(files: &[(&str, &str)], environment: Option<&str>) -> String {
    read(files, environment).unwrap_err()[0].render()
}

#[test]
fn merged_text_is_the_same_scenario() {
    let drill = "extends: base.yaml\nlabels: {tier: pr}\nchecks: [recovery: {within: 3s}]\n\
                 faults: [{at: 5s, for: 8s, inject: {kill: {nodes: api/one}}}]\n";
    for environment in [None, Some("staging")] {
        let files = [("drills/api killed.yaml", drill), ("drills/base.yaml", BASE)];
        let scenario = read(&files, environment).unwrap();
        assert_eq!(scenario.name, "api-killed");
        assert_eq!(scenario.labels.len(), 2);
        assert_eq!(scenario.target.is_created(), environment.is_none());
        let copy = read(&[("scenario.yaml", scenario.sources.text())], environment).unwrap();
        assert_eq!(Scenario { sources: scenario.sources.clone(), ..copy }, scenario);
    }
}

#[test]
fn single_file_with_a_name_keeps_its_text() {
    let scenario = read(&[("base.yaml", BASE)], None).unwrap();
    assert_eq!((scenario.sources.text(), scenario.sources.is_merged()), (BASE, false));
}

#[test]
fn maps_merge_and_lists_replace() {
    let base = "labels: {a: x, b: y}\nrequires: [p]\nrecover: 1s\nlease: 2s\nworkload: {rate: 1/s}";
    let drill = "labels: {a: null, c: z}\nrequires: [q]\nrecover: ~\nworkload:\n  # rate: 2/s";
    let expected = "labels: {b: y, c: z}\nrequires:\n  - q\nlease: 2s\nworkload: {rate: 1/s}";
    assert_eq!(merged(base, drill, None), expected);
}

#[test]
fn check_with_a_name_or_a_group_replaces_only_its_like() {
    let base = "checks: [exec: {name: a, x: 1}, exec: {name: b}, redundancy: {group: db}]";
    let merged = |drill| merged(base, drill, None).replace("checks:", "").replace("\n  -", "");
    assert_eq!(
        merged("checks: [exec: {name: a}, redundancy: {group: api}]"),
        " {exec: {name: b}} {redundancy: {group: db}} {exec: {name: a}} {redundancy: {group: api}}"
    );
    assert_eq!(merged("checks: [exec: {x: 2}]"), " {redundancy: {group: db}} {exec: {x: 2}}");
}

#[test]
fn checks_guards_and_preflight_are_added() {
    let base = "checks: [lost-writes, Recovery: {within: 1s}, recovery: {within: 2s}, latency: {p99: 1s}]\n\
                guards: [a]\npreflight: [b]";
    let drill = "checks:\n- recovery: {within: 3s}\n- latency: null\n- linearizable:\nguards: [c]\npreflight: []";
    let expected = "checks:\n  - lost-writes\n  - {recovery: {within: 3s}}\n  - {latency: null}\n  \
                    - {linearizable: }\nguards:\n  - a\n  - c\npreflight:\n  - b";
    assert_eq!(merged(base, drill, None), expected);
    assert_eq!(merged("checks: [lost-writes]\nlease: 2s", "checks: null", None), "lease: 2s");
}

#[test]
fn removal_of_a_mistyped_check_is_an_error() {
    let drill = "extends: base.yaml\nchecks: [latancy: null]";
    let error = first_error(&[("d.yaml", drill), ("base.yaml", BASE)], None);
    assert!(error.starts_with("d.yaml:2:10: ") && error.contains("`latency`"), "{error}");
}

#[test]
fn requests_secrets_and_other_kinds_replace_as_a_whole() {
    let client = |base: &str, drill: &str| {
        let [base, drill] = [base, drill].map(|client| format!("workload: {{client: {client}}}"));
        let text = merged(&base, &drill, None);
        text.strip_prefix("workload: {client: ").unwrap().strip_suffix('}').unwrap().to_string()
    };
    assert_eq!(
        client(
            "{http: {operations: {add: {post: /a, status: 201}, read: {get: /a}}}}",
            "{http: {operations: {add: {put: /b}}}}"
        ),
        "{http: {operations: {add: {put: /b}, read: {get: /a}}}}"
    );
    assert_eq!(
        client("{redis: {user: u, password: {env: A}}}", "{Redis: {password: {file: b}}}"),
        "{redis: {user: u, password: {file: b}}}"
    );
    assert_eq!(client("{http: {path: /a}}", "{mqtt: {qos: 1}}"), "{mqtt: {qos: 1}}");
    assert_eq!(client("{http: {path: /a}}", "http"), "{http: {path: /a}}");
    assert_eq!(
        merged("target: {docker: {project: p}}", "target: {local: {}}", None),
        "target: {local: {}}"
    );
    assert_eq!(
        merged(
            "target: {sites: {a: {zone: z, docker: {project: p}}}}",
            "target: {sites: {a: {external: {}}}}",
            None
        ),
        "target: {sites: {a: {zone: z, external: {}}}}"
    );
    let ports = ["{lb: 1}", "{api: 2}"]
        .map(|port| format!("target: {{docker: {{ports: {{client: {port}}}}}}}"));
    assert!(merged(&ports[0], &ports[1], None).contains("{lb: 1, api: 2}"));
}

#[test]
fn environments_apply_after_the_files_with_the_base_first() {
    let base = "environments: {ci: {lease: 1s, recover: 1s, known_failure: {}}}\nknown_failure: {}";
    let drill = "lease: 2s\nrecover: 2s\nenvironments: {ci: {recover: 3s}}";
    assert_eq!(merged(base, drill, None), "lease: 2s\nrecover: 2s");
    assert_eq!(merged(base, drill, Some("ci")), "lease: 1s\nrecover: 3s\nenvironments: {ci: {}}");
}

#[test]
fn inherited_environment_keeps_the_client_of_the_drill() {
    let base = "workload: {client: http}\nenvironments: {ci: {workload: {rate: 5/s, client: {http: {path: /a}}}}}";
    let workload = |drill| merged(base, drill, Some("ci")).replace("environments: {ci: {}}", "");
    assert_eq!(workload("workload: {client: mqtt}"), "workload: {client: mqtt, rate: 5/s}\n");
    assert_eq!(workload(""), "workload: {client: {http: {path: /a}}, rate: 5/s}\n");
    assert_eq!(workload("workload: null"), "");
}

#[test]
fn missing_environment_is_an_error() {
    let error = first_error(&[("d.yaml", "extends: b.yaml"), ("b.yaml", BASE)], Some("stagin"));
    assert!(error.contains("no environment `stagin`") && error.contains("`staging`"), "{error}");
    let removed = "extends: b.yaml\nenvironments: {staging: null}";
    let error = first_error(&[("d.yaml", removed), ("b.yaml", BASE)], Some("staging"));
    assert!(error.contains("no environment `staging`"), "{error}");
}

#[test]
fn typos_in_environments_are_errors_even_if_none_is_chosen() {
    for (environments, hint) in
        [("{stagin: null}", "`staging`"), ("{ci: {worklaod: {}}}", "`workload`")]
    {
        let drill = format!("extends: b.yaml\nenvironments: {environments}");
        let error = first_error(&[("d.yaml", &drill), ("b.yaml", BASE)], None);
        assert!(error.starts_with("d.yaml:2:") && error.contains(hint), "{error}");
    }
}

#[test]
fn paths_start_at_the_file_that_has_them() {
    let base = "target: {docker: {compose: [../c.yaml, here.yaml]}}\n\
                workload: {rate: {file: r.csv}, client: {http: {tls: {ca: ca.pem}, login: {json: {key: ca.pem, password: {file: p}}}}}}\n\
                tests: [{run: [./t.sh]}, {run: [./t.sh], in: api}]\nsetup: [{run: [./t.sh]}]";
    let drill = "extends: ../base.yaml\nchecks: [regression: {baseline: b.json}]";
    let others = ["c.yaml", "here.yaml", "s/ca.pem", "s/t.sh"].map(|name| (name, ""));
    let files = [&[("s/db/d.yaml", drill), ("s/base.yaml", base)], &others[..]].concat();
    let outline = with_input(&files, None, Outline::read);
    let text = outline.sources.text();
    for part in [
        "[../../c.yaml, here.yaml]",
        "{file: ../r.csv}",
        "{ca: ../ca.pem}",
        "{key: ca.pem, password: {file: ../p}}",
        "{run: [../t.sh]}\n  - {run: [./t.sh], in: api}\nsetup:\n  - {run: [./t.sh]}",
        "{baseline: b.json}",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn errors_name_the_file_and_the_line_of_the_value() {
    let base = BASE.replace("20/s", "fast");
    let error = first_error(&[("s/db/d.yaml", "extends: ../b.yaml"), ("s/b.yaml", &base)], None);
    assert!(error.starts_with("s/b.yaml:4:49: ") && error.contains("rate: fast"), "{error}");
    let error =
        first_error(&[("d.yaml", "extends: b.yaml"), ("b.yaml", "target: {\nlease: [")], None);
    assert!(error.starts_with("b.yaml:2:"), "{error}");
    let error = first_error(&[("d.yaml", "\nextends: b.yaml"), ("b.yaml", "lease: 2s")], None);
    assert!(error.starts_with("d.yaml:2:1: ") && error.contains("target"), "{error}");
}

#[test]
fn broken_links_are_refused() {
    let large = format!("description: {}", "x".repeat(600_000));
    let many = format!("requires: [{}]", "a,".repeat(30_000));
    for (drill, base, expected) in [
        (
            "extends: b.yaml".to_string(),
            "extends: ./d.yaml",
            "b.yaml:1:10: the files extend each other in a circle: d.yaml -> b.yaml -> d.yaml",
        ),
        ("extends: x.yaml".into(), "", "d.yaml:1:10: cannot read x.yaml"),
        ("extends: /b.yaml".into(), "", "expected a relative path"),
        ("extends: [b.yaml]".into(), "", "expected the path of one file, found a list"),
        (format!("extends: b.yaml\n{large}"), &large, "more than 1048576 bytes"),
        (format!("extends: b.yaml\n{many}"), &many, "more than 50000 values"),
        (
            "extends: b.yaml".into(),
            "environments: {a: {name: x}}",
            "b.yaml:1:20: an environment cannot have `name`",
        ),
    ] {
        let error = first_error(&[("d.yaml", &drill), ("b.yaml", base)], None);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn file_that_is_no_scenario_is_not_quoted() {
    for text in ["root:x:0:0:private", "name: private\nservices: {}", "private: [", "[private]", ""]
    {
        let errors = read(&[("d.yaml", "extends: b"), ("b", text)], None).unwrap_err();
        assert_eq!(errors.len(), 1);
        let error = errors[0].render();
        assert!(error.contains("b is not a scenario") && !error.contains("private"), "{error}");
    }
}

#[test]
fn secrets_of_a_base_are_redacted() {
    let base = "target: {local: {}}\nworkload: {model: register, rate: 1/s, client: {redis: {password: s3cr3t-of-base}}}\n\
                environments: {ci: {workload: {client: {redis: {password: s3cr3t-of-ci}}}}}";
    let drill = "extends: b.yaml\ndescription: uses s3cr3t-of-base";
    for (environment, line) in [(None, 2), (Some("ci"), 3)] {
        let outline =
            with_input(&[("d.yaml", drill), ("b.yaml", base)], environment, Outline::read);
        let sources = outline.sources;
        assert!(!sources.text().contains("s3cr3t"), "{}", sources.text());
        let places: Vec<String> =
            sources.in_clear_text().iter().map(|secret| sources.label(secret.place)).collect();
        assert_eq!(places, [format!("b.yaml:{line}")]);
    }
}

#[test]
fn overrides_apply_last_and_cannot_extend() {
    let memory = Memory([("b.yaml".into(), BASE.into())].into());
    let with = |path: &str, value: &str| {
        Scenario::read(&Input {
            files: &memory,
            environment: Some("staging"),
            overrides: &[(path.into(), value.into())],
            ..Input::new("d.yaml", "extends: b.yaml")
        })
    };
    let rate = |scenario: Scenario| scenario.workload.unwrap().rate;
    let written = BASE.replace("20/s", "7/s");
    assert_eq!(
        rate(with("workload.rate", "7/s").unwrap()),
        rate(read(&[("b.yaml", &written)], None).unwrap())
    );
    assert!(with("extends", "c.yaml").unwrap_err()[0].message.contains("--set cannot change"));
}
