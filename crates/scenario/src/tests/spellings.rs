//! Tests of values as people write them: units, quotes, letter case, and characters that only look right.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use regex::Regex;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;
use firedrill_core::condition::ClockSkew;
use firedrill_text::quantity::{Bandwidth, Bytes, Cpus, Rate, Ratio, SpanRange, Throughput};

/// Whether a scenario can contain this value where it expects a `T`.
fn reads<T: DeserializeOwned>(yaml: &str) -> bool {
    let root = yaml::tree::read(yaml, 0, &mut yaml::tree::Ids::default());
    root.is_ok_and(|root| source::recover::decode::<T>(root, &Sources::default()).is_ok())
}

/// The schema of a quantity, as an editor applies it.
struct Rule {
    name: &'static str,
    schema: Value,
    pattern: Regex,
}

impl Rule {
    fn named(name: &'static str) -> Rule {
        let schema = schema()["definitions"][name].clone();
        let pattern = Regex::new(schema["pattern"].as_str().unwrap()).unwrap();
        Rule { name, schema, pattern }
    }

    /// `number`: how YAML writes numbers.
    fn allows(&self, yaml: &str, number: &Regex) -> bool {
        let quoted = yaml.strip_prefix('"').and_then(|text| text.strip_suffix('"'));
        if quoted.is_some() || !number.is_match(yaml.trim()) {
            return self.pattern.is_match(quoted.unwrap_or(yaml));
        }
        let n: f64 = yaml.trim().parse().unwrap();
        let limit = |keyword: &str, holds: fn(&f64, &f64) -> bool| {
            self.schema[keyword].as_f64().is_none_or(|limit| holds(&n, &limit))
        };
        self.schema["type"] == json!(["string", "number"])
            && limit("minimum", f64::ge)
            && limit("maximum", f64::le)
            && limit("exclusiveMinimum", f64::gt)
            && limit("exclusiveMaximum", f64::lt)
    }
}

const UNITS: &str = "ns us µs ms msec s sec secs seconds m min minutes M h hr hours d day w \
    % /s /sec /second /m /min /h rps qps ops/s requests/s bit kbit Mbit gbit mbps kbit/s \
    B kB KB MB GB TB KiB MiB GiB TiB Mi Gi M G b bytes MB/s MiB/s kB/sec MB/m x /x %% -";

fn number() -> impl Strategy<Value = String> {
    let limits = ["0", "0.0", "1", "24", "24.0", "25", "100", "100.5", "1000000", "60000001"];
    let any = prop_oneof!["[0-9]{1,7}", r"[0-9]{0,3}\.[0-9]{1,2}", "0{1,2}[0-9]"];
    prop_oneof![3 => any, 1 => prop::sample::select(limits.to_vec()).prop_map(String::from)]
}

/// A number with a unit, with or without spaces, quotes and capital letters.
fn spelling() -> impl Strategy<Value = String> {
    let units: Vec<&str> = UNITS.split_whitespace().chain([""]).collect();
    let unit = prop::sample::select(units);
    let unit = (unit, any::<bool>())
        .prop_map(|(unit, capital)| if capital { unit.to_uppercase() } else { unit.to_string() });
    let part = (number(), " ?", unit).prop_map(|(number, space, unit)| number + &space + &unit);
    let small = "([1-9]|1\\.5) ?(s|Sec|MIN|m|h) ?";
    let several = (small, small).prop_map(|(first, second)| first + &second);
    let range = "[1-9](s|m)?\\.\\.[1-9]h";
    let text = prop_oneof![6 => part, 1 => several, 1 => range];
    (text, any::<bool>())
        .prop_map(|(text, quoted)| if quoted { format!("\"{text}\"") } else { text })
}

/// A schema can neither add the parts of a duration nor compare the ends of a range. All else must agree.
#[test]
fn schema_allows_exactly_the_quantities_that_can_be_read() {
    type Reads = fn(&str) -> bool;
    let rules: [(Rule, Reads); 8] = [
        (Rule::named("Duration"), reads::<Span>),
        (Rule::named("DurationOrRange"), reads::<SpanRange>),
        (Rule::named("Percentage"), reads::<Ratio>),
        (Rule::named("Rate"), reads::<Rate>),
        (Rule::named("Bandwidth"), reads::<Bandwidth>),
        (Rule::named("Bytes"), reads::<Bytes>),
        (Rule::named("BytesPerSecond"), reads::<Throughput>),
        (Rule::named("ClockSkew"), reads::<ClockSkew>),
    ];
    let number = Regex::new(r"^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)$").unwrap();
    let config = Config { cases: 4000, failure_persistence: None, ..Config::default() };
    let agree = TestRunner::new(config).run(&spelling(), |text| {
        for (rule, reads) in &rules {
            prop_assert_eq!(reads(&text), rule.allows(&text, &number), "{}: {}", rule.name, text);
        }
        Ok(())
    });
    agree.unwrap();
}

#[test]
fn quoted_numbers_and_booleans_are_read() {
    for text in ["20", "\"20\"", "' 20 '", "2_0"] {
        assert!(reads::<u32>(text) && reads::<Cpus>(text), "{text}");
    }
    for (text, expected) in [("True", true), ("\"yes\"", true), ("ON", true), ("'No'", false)] {
        let text = format!("{{local: {{}}}}\nfail_fast: {text}");
        let scenario = Scenario::parse("s.yaml", &SMALL.replace("{local: {}}", &text), &[]);
        assert_eq!(scenario.unwrap().fail_fast.unwrap().value, expected, "{text}");
    }
    assert!(!reads::<bool>("1") && !reads::<u32>("\"many\"") && !reads::<u32>("\"\""));
    let ports = "{docker: {compose: c, ports: {client: \"2379\", db: {a: \"1\"}}}}";
    let scenario = Scenario::parse("s.yaml", &SMALL.replace("{local: {}}", ports), &[]).unwrap();
    let Target::Docker(docker) = &scenario.target.value else { panic!("not docker") };
    let by_service = BTreeMap::from([("a".to_string(), 1)]);
    let expected =
        [("client", ContainerPort::Same(2379)), ("db", ContainerPort::ByService(by_service))];
    assert_eq!(docker.ports, expected.map(|(name, port)| (name.to_string(), port)).into());
    // Texts keep their spelling.
    let scenario = set(&[("labels", "{version: 1.20, on: no}")]).unwrap();
    assert_eq!((&*scenario.labels["version"], &*scenario.labels["on"]), ("1.20", "no"));
}

/// The same scenario in another letter case, bound to the nodes of its target.
fn planned(text: &str) -> Result<crate::plan::Plan, String> {
    let scenario = Scenario::parse("small.yaml", text, &[]).unwrap();
    let Target::Local(local) = &scenario.target.value else { panic!("not local") };
    let inventory = local.inventory();
    let scenario = scenario.match_names(&inventory);
    let plan = crate::plan::build(&scenario, &inventory, 1, &|_, _| None);
    plan.map_err(|found| found[0].render())
}

#[test]
fn names_ignore_letter_case() {
    let text = "name: small
target: {local: {zones: {dc1: 2, DC2: 1}}}
workload: {client: store, model: register, rate: 100/s, clients_in: dc1}
faults:
  - {at: 4s, for: 2s, inject: {kill: {nodes: leader}}}
  - {at: 8s, for: 2s, inject: {kill: {nodes: {zone: dc1}}}}
  - {at: 12s, for: 2s, inject: {partition: {halves: [n1, majority], direction: to}}}
  - {at: 16s, for: 2s, inject: {datacenter-loss: {zone: DC2, how: pause}}}
  - {at: 20s, for: 2s, inject: {pause: {nodes: [n1, n2]}}}
checks: [linearizable, recovery: {within: 5s, from: heal}]
";
    let other = text
        .replace("local:", "Local:")
        .replace("store", "STORE")
        .replace("register", "Register")
        .replace("clients_in: dc1", "clients_in: Dc1")
        .replace("{kill: {nodes: leader}}", "{Kill: {nodes: Leader}}")
        .replace("{zone: dc1}", "{Zone: DC1}")
        .replace("[n1, majority], direction: to", "[N1, MAJORITY], direction: To")
        .replace("zone: DC2, how: pause", "zone: dc2, how: Pause")
        .replace("[n1, n2]", "[N1, n2]")
        .replace("linearizable, recovery", "Linearizable, Recovery")
        .replace("from: heal", "from: Heal");
    assert_eq!(planned(&other), planned(text));
    assert!(planned(text).is_ok(), "{:?}", planned(text));
}

#[test]
fn exact_name_of_a_node_has_priority_over_a_word() {
    let nodes = "{local: {nodes: {Leader: a, ALL: b, n3: c}}}";
    let text = SMALL.replace("{local: {}}", nodes);
    let killed = |nodes: &str| match planned(&text.replace("n1", nodes)) {
        Ok(plan) => match &plan.faults[0].effect {
            crate::plan::Binding::Known(effect) => effect.what.clone(),
            crate::plan::Binding::Late { what, .. } => what.clone(),
        },
        Err(error) => error,
    };
    assert_eq!(killed("Leader"), "kill Leader (a)");
    assert_eq!(killed("leader"), "kill the leader");
    assert_eq!(killed("Followers"), "kill the followers");
    // Both the node and the word are similar.
    assert!(killed("LEADER").contains("unknown node `LEADER`"), "{}", killed("LEADER"));
}

#[test]
fn look_alike_characters_are_named_with_their_place() {
    let small = |from: &str, to: &str| render_errors(&SMALL.replace(from, to));
    for (errors, expected) in [
        (small("rate: 100/s", "rate: \u{201c}100/s\u{201d}"), "column 50 is a typographic quote"),
        (
            small("rate: 1", "rate\u{a0}: 1"),
            "column 48 is a no-break space (U+00A0): write a space",
        ),
        (small("  - {at", "  \u{2013} {at"), "column 3 is a typographic dash (U+2013): write `-`"),
        (small("for: 2s", "for: 2s\u{2026}3s"), "column 21 is an ellipsis (U+2026): write `..`"),
        (small("name: ", "name："), "column 5 is a full-width character (U+FF1A): write `:`"),
        (small("  - {at", "\t- {at"), "column 1 is a tab (U+0009): indent with spaces"),
    ] {
        assert!(errors.contains(expected), "{errors}");
    }
    let next = render_errors("name: x\ncommand:\n  - a\n\tb: c\n");
    assert!(next.contains("line 4: column 1 is a tab"), "{next}");
    // Text may contain them.
    let text = SMALL.replace("target:", "description: a \u{201c}b\u{201d} \u{2013} c\ntarget:");
    assert_eq!(render_errors(&text), "no mistake");
    let other = render_errors(&text.replace("rate: 100/s", "rate: fast"));
    assert!(!other.contains("typographic"), "{other}");
}

#[test]
fn list_without_brackets_is_reported_with_the_notation() {
    let command = "{local: {command: my-server --port 1}}";
    let errors = render_errors(&SMALL.replace("{local: {}}", command));
    assert!(errors.contains("expected a list, found `my-server --port 1`"), "{errors}");
    assert!(errors.contains("`[one, two]`"), "{errors}");
}
