//! Tests the laws of [`Dns::join`] with random values, and that the tests detect joins that break them. Also tests
//! name patterns.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::*;

const NAMES: [&str; 6] =
    ["db.example.com", "a.b.example.com", "example.com", "com", "other.net", "notexample.com"];

fn pattern() -> impl Strategy<Value = NamePattern> {
    let texts = ["*", "*.com", "*.example.com", "db.example.com", "other.net", "*.b.example.com"];
    (0..texts.len()).prop_map(move |n| texts[n].parse().unwrap())
}

fn resolution() -> impl Strategy<Value = Resolution> {
    let v4 = (0..3_u8).prop_map(|n| Resolution::Wrong(IpAddr::from([10, 0, 0, n])));
    let v6 = (0..3_u16).prop_map(|n| Resolution::Wrong(IpAddr::from([0xfd, 0, 0, 0, 0, 0, 0, n])));
    prop_oneof![v4, v6, Just(Resolution::Error), Just(Resolution::Silence)]
}

fn dns() -> impl Strategy<Value = Dns> {
    prop::collection::btree_map(pattern(), resolution(), 0..4).prop_map(|names| Dns { names })
}

/// Returns true if no fault in `a` is stronger than in `b`, for patterns and for names.
fn is_at_most(a: &Dns, b: &Dns) -> bool {
    let pattern = |(pattern, is): (&NamePattern, &Resolution)| Some(is) <= b.names.get(pattern);
    a.names.iter().all(pattern) && NAMES.iter().all(|name| a.resolution(name) <= b.resolution(name))
}

type Join = fn(Dns, Dns) -> Dns;

fn broken_law(join: Join, a: &Dns, b: &Dns, c: &Dns) -> Option<&'static str> {
    let joined = |a: &Dns, b: &Dns| join(a.clone(), b.clone());
    let ab = joined(a, b);
    match () {
        _ if ab != joined(b, a) => Some("commutative"),
        _ if joined(&ab, c) != joined(a, &joined(b, c)) => Some("associative"),
        _ if joined(a, a) != *a => Some("idempotent"),
        _ if joined(a, &Dns::default()) != *a => Some("default is neutral"),
        _ if !is_at_most(a, &ab) || !is_at_most(b, &ab) => Some("never weaker than either side"),
        _ => None,
    }
}

fn search(join: Join) -> Result<(), String> {
    let config = Config { cases: 512, failure_persistence: None, ..Config::default() };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(config, rng);
    let law = |(a, b, c): (Dns, Dns, Dns)| match broken_law(join, &a, &b, &c) {
        None => Ok(()),
        Some(law) => Err(TestCaseError::fail(law)),
    };
    runner.run(&(dns(), dns(), dns()), law).map_err(|error| error.to_string())
}

#[test]
fn join_obeys_its_laws() {
    search(Dns::join).unwrap();
}

#[test]
fn join_where_later_fault_wins_is_detected() {
    fn later_wins(mut a: Dns, b: Dns) -> Dns {
        a.names.extend(b.names);
        a
    }
    assert!(search(later_wins).unwrap_err().contains("commutative"));
}

#[test]
fn join_where_weaker_fault_wins_is_detected() {
    fn milder_wins(mut a: Dns, b: Dns) -> Dns {
        for (pattern, resolution) in b.names {
            let held = a.names.entry(pattern).or_insert(resolution);
            *held = resolution.min(*held);
        }
        a
    }
    assert!(search(milder_wins).unwrap_err().contains("never weaker"));
}

#[test]
fn join_that_drops_one_sided_faults_is_detected() {
    fn shared(a: Dns, b: Dns) -> Dns {
        let both = a.clone().join(b.clone()).names.into_iter();
        let names = both
            .filter(|(pattern, _)| a.names.contains_key(pattern) && b.names.contains_key(pattern));
        Dns { names: names.collect() }
    }
    assert!(search(shared).is_err());
}

#[test]
fn strongest_matching_pattern_applies() {
    let forged = Resolution::Wrong([10, 0, 0, 1].into());
    let dns_with = |all: &[(&str, Resolution)]| Dns {
        names: all.iter().map(|(p, r)| (p.parse().unwrap(), *r)).collect(),
    };
    let dns = dns_with(&[("*", forged), ("*.example.com", Resolution::Silence)]);
    assert_eq!(dns.resolution("db.example.com"), Some(Resolution::Silence));
    assert_eq!(dns.resolution("example.com"), Some(forged));
    let dns = dns_with(&[("*", Resolution::Error), ("db.example.com", forged)]);
    assert_eq!(dns.resolution("db.example.com"), Some(Resolution::Error));
    assert_eq!(Dns::default().resolution("db.example.com"), None);
    assert_eq!(dns_with(&[("*.net", forged)]).resolution("db.example.com"), None);
}

#[test]
fn pattern_matches_its_names() {
    for (pattern, name, matches) in [
        ("*", "anything.at.all", true),
        ("*", "", true),
        ("*.example.com", "db.example.com", true),
        ("*.example.com", "a.b.EXAMPLE.com", true),
        ("*.example.com", "example.com", false),
        ("*.example.com", ".example.com", false),
        ("*.example.com", "notexample.com", false),
        ("*.example.com", "db.example.com.org", false),
        ("db.example.com", "DB.example.com", true),
        ("db.example.com", "a.db.example.com", false),
        ("db", "db", true),
        ("*.example.com", "\u{e9}xample.com", false),
    ] {
        let matched = pattern.parse::<NamePattern>().unwrap().matches(name);
        assert_eq!(matched, matches, "{pattern} {name}");
    }
}

#[test]
fn invalid_pattern_is_refused_with_message() {
    let long = "a".repeat(LABEL_MAX + 1);
    let longer = ["a".repeat(LABEL_MAX).as_str(); 4].join(".");
    let invalid = ["", ".", "Db.example.com", "db.example.com.", "*.", "*example.com", "a.*.com"];
    let invalid = invalid.into_iter().chain(["*.*", "a..b", "-a", "a-", "a b", "ex\u{e4}mple.com"]);
    for text in invalid.chain([long.as_str(), longer.as_str()]) {
        let error = text.parse::<NamePattern>().unwrap_err().to_string();
        assert!(error.contains(&format!("invalid name pattern `{text}`: write `*`")), "{error}");
    }
    let valid = ["*", "db", "*.example.com", "_etcd._tcp.example.com", "xn--exmple-cua.com", "1.2"];
    for text in valid {
        assert_eq!(text.parse::<NamePattern>().unwrap().to_string(), text);
    }
}

#[test]
fn dns_survives_serialization() {
    let text = r#"{"names":{"*":"error","*.example.com":"silence","db":{"wrong":"10.0.0.1"}}}"#;
    let dns: Dns = serde_json::from_str(text).unwrap();
    assert_eq!(serde_json::to_string(&dns).unwrap(), text);
    let error = serde_json::from_str::<Dns>(r#"{"names":{"DB":"error"}}"#).unwrap_err();
    assert!(error.to_string().contains("invalid name pattern `DB`"), "{error}");
    assert_eq!(serde_json::from_str::<Dns>("{}").unwrap(), Dns::default());
}
