//! Tests of selections within groups, of their leaders and limits, and of errors that involve groups.

use super::*;

const HEAD: &str = "name: app
target:
  local:
    groups:
      lb: {command: [lb, '{peers.api}']}
      api: {zones: {dc1: 1, dc2: 1}, ports: [http], command: [api, '{nodes.db1.sql.host}']}
      db: {zones: {dc1: 2, dc2: 2, dc3: 1}, ports: [sql], command: [db]}
workload: {client: http, model: requests, rate: 10/s}
groups: {db: {port: 5432, client: postgres}}
";

fn plan(text: &str, seed: u64) -> Result<Plan, String> {
    let scenario = Scenario::parse("app.yaml", text, &[]).map_err(render_all)?;
    let Target::Local(local) = scenario.target.value.clone() else { panic!("not local") };
    let scenario = scenario.with_members(local.members());
    build(&scenario, &local.inventory(), seed, &|_, _| None).map_err(render_all)
}

fn with_fault(fault: &str) -> String {
    format!("{HEAD}faults: [{{at: 5s, for: 5s, inject: {{{fault}}}}}]\n")
}

/// The effect of a fault if db3 leads.
fn effect(fault: &str, seed: u64) -> Effect {
    let plan = plan(&with_fault(fault), seed).unwrap();
    let plan: Plan = serde_json::from_str(&serde_json::to_string(&plan).unwrap()).unwrap();
    let leaders = [(Some("db".to_string()), NodeId::new("db3").into())].into();
    plan.faults[0].bind(&plan.inventory, &leaders).unwrap()
}

fn victims(fault: &str, seed: u64) -> String {
    effect(fault, seed).victims.iter().map(NodeId::as_str).collect::<Vec<_>>().join(" ")
}

#[test]
fn fixed_selections_stay_in_their_group() {
    for (nodes, expected) in [
        ("db/leader", "db3"),
        ("db/Leader", "db3"),
        ("db/followers", "db1 db2 db4 db5"),
        ("api/all", "api1 api2"),
        ("{group: api}", "api1 api2"),
        ("{group: db, zone: dc1}", "db1 db2"),
        ("{zone: leader, group: db}", "db3 db4"),
        ("{zone: db/leader}", "api2 db3 db4"),
        ("[lb, db/leader, api/api2]", "api2 db3 lb"),
    ] {
        assert_eq!(victims(&format!("kill: {{nodes: {nodes}}}"), 1), expected, "{nodes}");
    }
    assert_eq!(victims("datacenter-loss: {zone: dc1}", 1), "api1 db1 db2 lb");
    assert_eq!(victims("datacenter-loss: {zone: db/leader}", 1), "api2 db3 db4");
    let partition = effect("partition: {halves: [api/all, db/leader]}", 1);
    assert_eq!(partition.what, "partition api1, api2 | db3 (dc2)");
}

#[test]
fn random_selections_count_only_their_group() {
    for seed in 0..20 {
        for (nodes, count) in [
            ("db/one", 1),
            ("db/minority", 2),
            ("db/majority", 3),
            ("[db/follower, db/leader]", 2),
            ("{group: db, count: 4}", 4),
            ("{group: db, percent: 40%}", 2),
        ] {
            let found = victims(&format!("kill: {{nodes: {nodes}}}"), seed);
            assert_eq!(
                (found.matches("db").count(), found.len()),
                (count, count * 4 - 1),
                "{found}"
            );
        }
        for shape in ["halves: [db/all, db/minority]", "majorities-ring: db/all", "bridge: db/one"]
        {
            let conditions = effect(&format!("partition: {{{shape}}}"), seed).conditions;
            assert!(conditions.keys().all(|node| node.as_str().starts_with("db")), "{shape}");
            assert!(conditions.len() >= 4, "{shape}");
        }
    }
}

#[test]
fn blast_radius_limits_each_group() {
    let plan = |first: &str, second: &str| {
        let step =
            |nodes| format!("  - {{at: 5s, for: 5s, inject: {{kill: {{nodes: {nodes}}}}}}}\n");
        let limits = "blast_radius: {groups: {db: 1, lb: 0}}";
        plan(&format!("{HEAD}{limits}\nfaults:\n{}{}", step(first), step(second)), 1)
    };
    assert!(plan("api/all", "db/leader").is_ok());
    let error = plan("db1", "db/leader").unwrap_err();
    assert!(
        error.contains("2 nodes of group db could be affected at once at 5s, limit 1"),
        "{error}"
    );
    assert!(plan("db1", "lb/one").unwrap_err().contains("1 node of group lb"));
}

#[test]
fn blast_radius_counts_a_group_on_either_side() {
    let plan =
        |fault| plan(&format!("{}blast_radius: {{groups: {{db: 2}}}}", with_fault(fault)), 1);
    for fault in
        ["partition: {halves: [db/all, api/all]}", "latency: {between: [lb, db/all], latency: 1s}"]
    {
        assert!(plan(fault).unwrap_err().contains("5 nodes of group db"), "{fault}");
    }
    for fault in
        ["partition: {halves: [db/minority, db/majority]}", "partition: {isolate: api/all}"]
    {
        assert!(plan(fault).is_ok(), "{fault}");
    }
}

#[test]
fn errors_name_the_line_and_the_remedy() {
    let fault = |nodes: &str| with_fault(&format!("kill: {{nodes: {nodes}}}"));
    let with = |line: &str| format!("{HEAD}{line}\n");
    for (text, line, expected) in [
        (fault("bd/one"), 10, ["unknown group `bd`", "db"]),
        (fault("bd/leader"), 10, ["unknown group `bd`", "db"]),
        (fault("db"), 10, ["is a group", "`db/all`"]),
        (fault("db/api1"), 10, ["group `db`: unknown node `api1`", "db1"]),
        (fault("lb/minority"), 10, ["group `lb`: cannot choose a minority", "1 of 1"]),
        (fault("{group: api, zone: db/leader}"), 10, ["`dc3` if `db5` is the leader", "dc1"]),
        (fault("leader"), 10, ["nothing finds it", "`db/leader`"]),
        (fault("api/leader"), 10, ["leader of group `api`", "give `groups.api` a `client`"]),
        (with("checks: [{redundancy: {within: 1s}}]"), 10, ["needs a client", "{group: db}"]),
        (with("checks: [{convergence: {group: api}}]"), 10, ["client for group `api`", "api: {"]),
        (with("checks: [{latency: {of: insert, max: 1s}}]"), 10, ["no operation `insert`", ""]),
        (with("checks: [{latency: {group: db, max: 1s}}]"), 10, ["unknown field `group`", ""]),
        (with("blast_radius: {groups: {bd: 1}}"), 10, ["unknown group `bd`", "db"]),
        (with("initialize: [{run: [a, '{nodes.db9.sql}']}]"), 10, ["{nodes.db9.sql}", "plan"]),
        (with("initialize: [{run: [a], in: api/leader}]"), 10, ["`initialize` needs", "api"]),
        (with("initialize: [{run: [a], in: db9}]"), 10, ["unknown node `db9`", "db1"]),
        (HEAD.replace("{db: {port", "{bd: {port"), 9, ["unknown group `bd`", "db"]),
        (HEAD.replace("5432", "pg"), 9, ["group `db` has no port `pg`", "sql"]),
        (HEAD.replace("postgres", "http"), 9, ["`http` knows neither", "leader: {http"]),
        (HEAD.replace("ports: [http], ", ""), 8, ["api, lb all have the port", "group: NAME"]),
        (HEAD.replace("peers.api", "peers.apy"), 5, ["unknown group `apy`", "api"]),
        (HEAD.replace("db1.sql", "db1.pg"), 6, ["`pg`", "sql"]),
        (HEAD.replace("lb: {", "lb: {nodes: {db1: a}, "), 5, ["`db1` is in two groups", "`nodes`"]),
        (HEAD.replace("lb: {", "lb: {count: 4000000000, "), 5, ["1 to 50 nodes", ""]),
        (
            HEAD.replace("    groups:", "    command: [a]\n    groups:"),
            4,
            ["`command`", "into a group"],
        ),
    ] {
        let error = plan(&text, 1).unwrap_err();
        assert_eq!(error.matches("app.yaml:").count(), 1, "{error}");
        assert!(error.contains(&format!("app.yaml:{line}:")), "{error}");
        assert!(expected.iter().all(|part| error.contains(part)), "{error}");
    }
}

#[test]
fn fault_may_name_a_node_by_its_alias() {
    let scenario = Scenario::parse("app.yaml", &with_fault("kill: {nodes: pod-x}"), &[]).unwrap();
    let Target::Local(local) = scenario.target.value.clone() else { panic!("not local") };
    let inventory = local.inventory().with_aliases([("pod-x".into(), "db2".into())].into());
    let plan = build(&scenario.with_members(local.members()), &inventory, 1, &|_, _| None).unwrap();
    let effect = plan.faults[0].bind(&plan.inventory, &Default::default()).unwrap();
    assert_eq!(effect.victims, [NodeId::new("db2")]);
}
