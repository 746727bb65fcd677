//! Tests of the drills of a suite, and of its update.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::{ExistingSuite, Update, UpdateError};
use crate::draft::tests::{bitnami_redis, service, with_agent};
use crate::draft::{Component, Draft, Form, Origin};
use firedrill_scenario::{Files, Input, Scenario};

const BASE: &str = "base.yaml";

fn compose() -> Origin {
    Origin::Compose(vec!["c.yaml".into()])
}

impl Files for ExistingSuite {
    fn read(&self, _: &Path, _: usize) -> Result<String, String> {
        Ok(self.base.clone())
    }

    fn real_path(&self, path: &Path) -> Option<PathBuf> {
        Some(Path::new("/").join(path))
    }
}

impl ExistingSuite {
    /// The suite that `new` writes. Each drill is valid.
    fn of(origin: &Origin, components: &[Component]) -> ExistingSuite {
        let draft = Draft::new(Path::new(BASE), Form::Suite, origin, components, None).unwrap();
        let suite = ExistingSuite { base: draft.text, drills: draft.drills.into_iter().collect() };
        suite.drills.keys().for_each(|path| drop(suite.scenario(path)));
        suite
    }

    fn scenario(&self, path: &str) -> Scenario {
        let text = &self.drills[path];
        let read = Scenario::read(&Input { files: self, ..Input::new(path, text) });
        read.unwrap_or_else(|errors| panic!("{}\n{}\n{text}", errors[0].render(), self.base))
    }

    #[track_caller]
    fn assert_has(&self, name: &str, parts: &[&str]) {
        let text = &self.drills[&format!("{name}.yaml")];
        assert!(parts.iter().all(|part| text.contains(part)), "{parts:?}\n{text}");
    }

    /// The names of the drills that contain this text.
    fn having(&self, part: &str) -> Vec<&str> {
        let files = self.drills.iter().filter(|(_, text)| text.contains(part));
        files.map(|(file, _)| file.trim_end_matches(".yaml")).collect()
    }

    /// Updates it. Each drill is valid afterwards, and a second update adds nothing.
    fn apply_update(&mut self, components: &[Component]) -> Update {
        let update = self.update(Path::new(BASE), &compose(), components).unwrap();
        self.base.clone_from(&update.base);
        self.drills.extend(update.drills.clone());
        update.drills.iter().for_each(|(path, _)| drop(self.scenario(path)));
        let again = self.update(Path::new(BASE), &compose(), components).unwrap();
        assert_eq!((again.additions, again.drills), (vec![], vec![]));
        update
    }
}

fn twice(component: Component) -> Component {
    Component { replicas: 2, ..component }
}

fn in_zone(name: &str, zone: &str) -> Component {
    let labels = [("dc".into(), zone.into())].into();
    Component { labels, ..with_agent(service(name, "gw", &[8000])) }
}

fn proxy() -> Component {
    with_agent(service("lb", "haproxy", &[80])).published().after("gw1")
}

fn paths(update: &Update) -> Vec<&str> {
    update.drills.iter().map(|(path, _)| path.trim_end_matches(".yaml")).collect()
}

#[test]
fn suite_asks_more_of_a_group_with_a_spare() {
    let all = [
        twice(service("api", "", &[8000])),
        twice(service("pg", "patroni", &[5432])),
        twice(service("legacy", "mariadb", &[])),
        service("jobs", "redis", &[]),
        service("dashboards", "grafana/grafana", &[3000]),
    ];
    let suite = ExistingSuite::of(&compose(), &all.map(with_agent));
    for (name, parts) in [
        ("api-crashes", ["for: 15s, inject: {kill: {nodes: api/one}}", "{within: 10s}"]),
        ("api-machine-dies", ["api/one, silent: true", "{within: 20s}"]),
        ("api-replaced", ["api/all, down: 2s, pause: 15s, recreate: true", "at_least: 100%"]),
        ("pg-crashes", ["65s, heal_when: recovered, inject: {kill: {nodes: pg/", "{within: 60s}"]),
        ("pg-hangs", ["{pause: {nodes: pg/leader}}", "{within: 60s, fault: 7}"]),
        ("pg-replaced", ["members: true", "{within: 30s}"]),
        ("legacy-crashes", ["legacy/leader", "{within: 30s, from: heal}"]),
        ("jobs-hangs", ["every: 3s, from: 2s, until: 38s, for: 3s", "previous, for: 12s"]),
        ("jobs-replaced", ["{restart: {nodes: jobs/all, recreate: true}}", "60s, from: heal"]),
    ] {
        suite.assert_has(name, &parts);
    }
    assert_eq!(suite.having("heal_when"), ["pg-crashes", "pg-hangs", "pg-machine-dies"]);
    assert_eq!(suite.having("{pause:"), ["jobs-hangs", "legacy-hangs", "pg-hangs"]);
    assert_eq!(suite.having("dashboards"), [""; 0]);
    assert_eq!(
        suite.having("tier: pr").join(" "),
        "api-crashes api-replaced jobs-crashes jobs-replaced legacy-crashes legacy-hangs pg-crashes"
    );
}

#[test]
fn small_system_has_a_short_gate() {
    let all = [service("api", "", &[8000]), service("db", "postgres", &[])];
    let suite = ExistingSuite::of(&compose(), &all.map(with_agent));
    assert_eq!(suite.having("tier: pr"), ["api-crashes", "db-crashes", "db-hangs"]);
    assert_eq!(suite.drills.len(), 8);
}

#[test]
fn only_the_main_store_must_not_hide_behind_a_cache() {
    let all = [
        service("api", "", &[8000]),
        service("db", "postgres", &[]),
        service("jobs", "redis", &[]),
    ];
    let suite = ExistingSuite::of(&compose(), &all);
    assert_eq!(suite.having("cached-reads"), ["db-replaced", "jobs-crashes", "jobs-replaced"]);
}

#[test]
fn callers_start_before_what_they_call() {
    let all = [
        service("auth", "", &[9000]),
        service("db", "postgres", &[]),
        service("gw1", "", &[8000]).after("auth"),
        proxy(),
    ];
    let steps = [
        "for: 2s, inject: {restart: {nodes: [lb/all]}}",
        "for: 10s, inject: {restart: {nodes: [gw1/all]}}",
        "for: 18s, inject: {restart: {nodes: [auth/all]}}",
        "for: 26s, inject: {restart: {nodes: [db/all]}}",
    ];
    ExistingSuite::of(&compose(), &all).assert_has("starts-in-any-order", &steps);
}

#[test]
fn base_answers_once_whether_a_group_is_only_a_cache() {
    let all = [
        service("api", "", &[8000]),
        service("cache", "redis", &[]),
        service("sessions", "memcached", &[11211]),
    ];
    let mut suite = ExistingSuite::of(&compose(), &all);
    assert_eq!(suite.base.matches("only a cache").count(), 2);
    let with_limit = |suite: &ExistingSuite| -> Vec<String> {
        let checks = |path| format!("{:?}", suite.scenario(path).checks);
        let paths = suite.drills.keys();
        paths.filter(|path| checks(path).contains("within: Span(5s)")).cloned().collect()
    };
    assert_eq!(
        with_limit(&suite),
        ["cache-crashes.yaml", "cache-hangs.yaml", "cache-replaced.yaml"]
    );
    suite.base = suite.base.replace("optional: true", "optional: false");
    assert_eq!(with_limit(&suite), [""; 0]);
}

#[test]
fn zone_is_lost_if_each_of_its_groups_has_a_spare_outside() {
    let mut all = vec![in_zone("gw1", "a"), in_zone("gw2", "b"), proxy()];
    let suite = ExistingSuite::of(&compose(), &all);
    assert!(suite.base.contains("zone_label: dc\n") && suite.base.contains("{lb: outside}"));
    assert_eq!(suite.having("datacenter-loss"), ["zone-a-is-lost", "zone-b-is-lost"]);
    suite.assert_has("zone-a-is-lost", &["for: 25s", "{zone: a}", "{within: 20s}"]);

    all.push(in_zone("auth", "a"));
    let draft = Draft::new(Path::new(BASE), Form::Suite, &compose(), &all, None).unwrap();
    assert_eq!(draft.advice, ["no drill loses the zone a, because auth has no spare outside it"]);
    assert_eq!(ExistingSuite::of(&compose(), &all).having("datacenter-loss"), ["zone-b-is-lost"]);
}

fn cluster(agent_image: Option<&str>) -> Origin {
    Origin::Cluster { namespace: "chat".into(), agent_image: agent_image.map(String::from) }
}

/// A component as a StatefulSet in two zones.
fn pods(component: Component) -> Component {
    let selection = Some(("statefulset", component.name.clone()));
    let machine_zones = ["a".into(), "b".into()].into();
    Component { selection, machine_zones, ..with_agent(component) }
}

#[test]
fn suite_with_an_agent_keeps_pods_down_and_loses_a_zone() {
    let suite = ExistingSuite::of(&cluster(Some("agent:1")), &[pods(bitnami_redis())]);
    suite.assert_has("cache-redis-node-crashes", &["/leader, replace: false", "within: 75s"]);
    suite.assert_has("zone-is-lost", &["cache-redis-node/leader}", "within: 135s"]);
    assert_eq!(suite.having("gentle-kill"), [""; 0]);
}

#[test]
fn suite_without_an_agent_only_deletes_pods_until_an_update_has_one() {
    let all = [pods(bitnami_redis())];
    let suite = ExistingSuite::of(&cluster(None), &all);
    assert_eq!(suite.having(""), ["cache-redis-node-is-deleted", "cache-redis-node-replaced"]);
    assert_eq!(suite.having("gentle-kill"), ["cache-redis-node-is-deleted"]);
    let on_host = [Component { accepts_agent: false, ..all[0].clone() }];
    assert_eq!(ExistingSuite::of(&cluster(Some("agent:1")), &on_host).drills, suite.drills);

    let update = suite.update(Path::new(BASE), &cluster(Some("agent:1")), &all).unwrap();
    assert_eq!(update.additions, ["target.kubernetes.agent_image: \"agent:1\""]);
    assert_eq!(update.drills.len(), 5, "{:?}", paths(&update));
    let reason = "cache-redis-node-is-deleted.yaml: cache-redis-node-crashes asks more";
    assert_eq!(update.obsolete, [reason]);
    let edited = ExistingSuite { base: update.base, ..suite };
    assert_eq!(edited.update(Path::new(BASE), &cluster(None), &all).unwrap().drills, update.drills);
}

#[test]
fn limits_allow_for_the_product_s_defaults_and_name_them() {
    let database = |image| pods(Component { replicas: 3, ..service("pg", image, &[5432]) });
    let suite = ExistingSuite::of(&cluster(Some("agent:1")), &[database("postgresql-repmgr")]);
    suite.assert_has("pg-crashes", &["within: 120s", "`reconnect_attempts`"]);
    suite.assert_has("pg-replaced", &["within: 120s"]);

    let labels = [("cnpg.io/cluster".into(), "pg".into())].into();
    let suite =
        ExistingSuite::of(&cluster(None), &[Component { labels, ..database("postgresql") }]);
    suite.assert_has("pg-replaced", &["within: 240s", "`smartShutdownTimeout`", "tier: nightly"]);
}

#[test]
fn update_adds_members_and_drills_and_keeps_the_user_s_text() {
    let mut all = vec![in_zone("gw1", "a"), in_zone("gw2", "b"), proxy()];
    let mut suite = ExistingSuite::of(&compose(), &all);
    suite.base = suite.base.replace("rate: 20/s", "rate: 7/s # ours");
    let before = suite.clone();
    assert_eq!(suite.apply_update(&all), Update { base: before.base.clone(), ..Update::default() });

    all.extend([in_zone("gw3", "c"), with_agent(service("cache", "redis", &[]))]);
    let update = suite.apply_update(&all);
    let of_cache = ["cache-crashes", "cache-machine-dies", "cache-replaced", "cache-hangs"];
    assert_eq!(paths(&update), [&of_cache[..], &["zone-c-is-lost"]].concat());
    assert_eq!(
        update.additions,
        [
            "gw3 to target.docker.groups.gw",
            "target.docker.zones.cache: outside",
            "groups.cache: {port: 6379, client: redis, optional: true}"
        ]
    );
    let mut characters = suite.base.chars();
    assert!(before.base.chars().all(|old| characters.any(|new| new == old)), "{}", suite.base);
    assert_eq!(
        update.obsolete,
        ["starts-in-any-order.yaml: it lacks cache; remove the file, and update again"]
    );
}

#[test]
fn update_names_what_is_obsolete() {
    let api = |name| service(name, "api", &[8000]);
    let gw = |name| service(name, "gw", &[9000]);
    let all = [api("api"), gw("gw1"), gw("gw2"), gw("gw3"), service("db", "postgres", &[])];
    let mut suite = ExistingSuite::of(&compose(), &all);
    suite.drills.retain(|path, _| path.ends_with("-crashes.yaml"));
    suite.drills.insert("ours-hangs.yaml".into(), "faults: [kill: {nodes: db/one}]".into());
    assert_eq!(
        suite.apply_update(&[api("api"), api("api2"), gw("gw1"), gw("gw2")]).obsolete,
        [
            "gw3 in target.docker.groups.gw: the system has no such service",
            "db in groups: the system has no such service",
            "api-crashes.yaml: its group has a spare now; remove the file, and update again",
            "db-crashes.yaml: db is no longer a group of its own",
        ]
    );
}

#[test]
fn update_follows_the_names_and_the_entry_of_the_base() {
    let mut all = vec![in_zone("gw1", "a"), in_zone("gw2", "a"), proxy()];
    let mut suite = ExistingSuite::of(&compose(), &all);
    suite.base = suite.base.replace("gw: [", "front: [").replace("{lb: 80}", "{front: 8000}");
    let crash = suite.drills["gw-crashes.yaml"].replace("gw", "front");
    suite.drills = [("first.yaml".into(), crash)].into();
    all.push(in_zone("gw3", "a"));
    let update = suite.apply_update(&all);
    assert_eq!(update.additions, ["gw3 to target.docker.groups.front"]);
    assert_eq!(paths(&update), ["front-machine-dies", "front-replaced", "starts-in-any-order"]);
}

#[test]
fn suite_of_0_1_5_gets_the_new_questions_and_keeps_its_gate() {
    let base = "target:
  docker:
    compose: ../compose.yaml
    groups:                     # each service is also a group
      gw: [gw1, gw2]
    zones: {gw1: a, gw2: b}
    ports: {client: {lb: 80}}
groups:
  cache: {port: 6379, client: redis}
workload: {rate: 20/s, model: requests, client: http}
blast_radius: {nodes: 1}
";
    let mut drills = BTreeMap::new();
    for group in ["lb", "gw", "cache"] {
        for event in ["crashes", "machine-dies", "restarts"] {
            drills.insert(format!("{group}-{event}.yaml"), format!("nodes: {group}/one"));
        }
    }
    let mut suite = ExistingSuite { base: base.into(), drills };
    let all = [in_zone("gw1", "a"), in_zone("gw2", "b"), proxy(), service("cache", "redis", &[])];
    let update = suite.apply_update(&all);
    assert_eq!(update.drills.len(), 8);
    assert_eq!(suite.having("tier: nightly").len(), 8);
    assert_eq!(update.obsolete[1], "gw-restarts.yaml: gw-replaced asks more");
    for part in ["zone_label: dc", "lb: outside", "Answer with `optional`.\n  cache: {optional: t"]
    {
        assert!(suite.base.contains(part), "{part}\n{}", suite.base);
    }
}

#[test]
fn update_refuses_the_base_of_another_target() {
    let suite = ExistingSuite { base: "target: {local: {}}".into(), ..ExistingSuite::default() };
    let error = suite.update(Path::new(BASE), &compose(), &[proxy()]).unwrap_err();
    assert_eq!(error, UpdateError::OtherTarget("docker"));
}
