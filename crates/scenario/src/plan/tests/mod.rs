//! Tests of the plan: determinism, limits, and effects that depend on the leader.

mod groups;
mod refused;

use super::*;
use crate::fault::Leader;
use crate::{Diagnostic, Scenario, Target};
use firedrill_core::condition::{Life, Link, Peer};

const HEAD: &str = "name: drill
target: {local: {zones: {dc1: 2, dc2: 2, dc3: 1}}}
workload: {client: store, model: register, rate: 100/s}
checks: [linearizable]
";

fn render_all(errors: Vec<Diagnostic>) -> String {
    errors.iter().map(Diagnostic::render).collect::<Vec<_>>().join("\n\n")
}

fn plan(rest: &str, seed: u64) -> Result<Plan, String> {
    let scenario =
        Scenario::parse("drill.yaml", &format!("{HEAD}{rest}"), &[]).map_err(render_all)?;
    let Target::Local(local) = &scenario.target.value else { panic!("not local") };
    build(&scenario, &local.inventory(), seed, &|_, _| None).map_err(render_all)
}

const MIXED: &str = "faults:
  - {at: 10s, for: 5s, inject: {kill: {nodes: minority}}}
  - {at: 20s, for: 4s, inject: {datacenter-loss: {zone: leader, how: kill}}}
  - {every: 2s..4s, from: 30s, until: 45s, for: 1s..2s, choose: [{pause: {nodes: one}}, {reset: {nodes: one}}]}
";

#[test]
fn plan_is_stable_across_releases() {
    let text = serde_json::to_string_pretty(&plan(MIXED, 7).unwrap()).unwrap();
    assert_eq!(text, serde_json::to_string_pretty(&plan(MIXED, 7).unwrap()).unwrap());
    insta::assert_snapshot!(text, @r#"
{
  "scenario": "drill",
  "seed": 7,
  "target": "local",
  "inventory": [
    {
      "id": "n1",
      "zone": "dc1"
    },
    {
      "id": "n2",
      "zone": "dc1"
    },
    {
      "id": "n3",
      "zone": "dc2"
    },
    {
      "id": "n4",
      "zone": "dc2"
    },
    {
      "id": "n5",
      "zone": "dc3"
    }
  ],
  "load": {
    "secs": 52,
    "nanos": 562000000
  },
  "faults": [
    {
      "id": 0,
      "fault": "kill",
      "line": 6,
      "at": {
        "secs": 10,
        "nanos": 0
      },
      "length": {
        "secs": 5,
        "nanos": 0
      },
      "draw": 164404677183205,
      "effect": {
        "known": {
          "what": "kill n1, n5",
          "victims": [
            "n1",
            "n5"
          ],
          "conditions": {
            "n1": {
              "life": "killed"
            },
            "n5": {
              "life": "killed"
            }
          }
        }
      }
    },
    {
      "id": 1,
      "fault": "datacenter-loss",
      "line": 7,
      "at": {
        "secs": 20,
        "nanos": 0
      },
      "length": {
        "secs": 4,
        "nanos": 0
      },
      "draw": 8349482420497072,
      "effect": {
        "late": {
          "what": "lose the leader's zone",
          "fault": {
            "datacenter-loss": {
              "how": "kill",
              "zone": "leader"
            }
          }
        }
      }
    },
    {
      "id": 2,
      "fault": "pause",
      "line": 8,
      "at": {
        "secs": 32,
        "nanos": 500000000
      },
      "length": {
        "secs": 1,
        "nanos": 963000000
      },
      "draw": 725503679733926,
      "effect": {
        "known": {
          "what": "pause n4 (dc2)",
          "victims": [
            "n4"
          ],
          "conditions": {
            "n4": {
              "life": "paused"
            }
          }
        }
      }
    },
    {
      "id": 3,
      "fault": "pause",
      "line": 8,
      "at": {
        "secs": 37,
        "nanos": 417000000
      },
      "length": {
        "secs": 1,
        "nanos": 77000000
      },
      "draw": 3890275114229397,
      "effect": {
        "known": {
          "what": "pause n4 (dc2)",
          "victims": [
            "n4"
          ],
          "conditions": {
            "n4": {
              "life": "paused"
            }
          }
        }
      }
    },
    {
      "id": 4,
      "fault": "pause",
      "line": 8,
      "at": {
        "secs": 41,
        "nanos": 507000000
      },
      "length": {
        "secs": 1,
        "nanos": 55000000
      },
      "draw": 3446477920402371,
      "effect": {
        "known": {
          "what": "pause n1 (dc1)",
          "victims": [
            "n1"
          ],
          "conditions": {
            "n1": {
              "life": "paused"
            }
          }
        }
      }
    }
  ]
}
"#);
}

#[test]
fn seeds_give_different_plans_and_digests() {
    let (one, other) = (plan(MIXED, 7).unwrap(), plan(MIXED, 8).unwrap());
    assert_ne!(one.faults, other.faults);
    assert_ne!(one.digest(), other.digest());
    assert_eq!(one.digest().len(), 16);
    let mut moved = one.clone();
    moved.faults.iter_mut().for_each(|fault| fault.line += 1);
    assert_eq!(one.digest(), moved.digest(), "a comment above the faults changes nothing");
}

#[test]
fn plan_round_trips_through_json() {
    let mut plan = plan(MIXED, 7).unwrap();
    let text = serde_json::to_string(&plan).unwrap();
    // Only the drill needs these, so they are not stored.
    for fault in &mut plan.faults {
        fault.has_default_how = false;
        fault.series = None;
    }
    assert_eq!(serde_json::from_str::<Plan>(&text).unwrap(), plan);
}

#[test]
fn appended_fault_keeps_earlier_choices() {
    let more = format!("{MIXED}  - {{at: 50s, for: 5s, inject: {{kill: {{nodes: one}}}}}}\n");
    for seed in 0..20 {
        let before = plan(MIXED, seed).unwrap();
        let after = plan(&more, seed).unwrap();
        assert_eq!(before.faults, after.faults[..before.faults.len()], "seed {seed}");
        assert_eq!(after.faults.len(), before.faults.len() + 1);
    }
}

#[test]
fn condition_combines_active_faults() {
    let plan = plan(
        "faults:
  - {at: 10s, for: 10s, inject: {latency: {nodes: n1, latency: 10ms}}}
  - {at: 15s, for: 10s, inject: {kill: {nodes: n1}}}
  - {at: 15s, for: 2s, inject: {partition: {halves: [n1, n2]}}}
",
        1,
    )
    .unwrap();
    let at = |ms: u64| plan.condition(&NodeId::from("n1"), Duration::from_millis(ms));
    assert!(at(9_999).is_healthy());
    assert_eq!(at(10_000).life, Life::Running);
    let both = at(15_000);
    assert_eq!(both.life, Life::Killed);
    let to_n2 = both.links.to[&Peer::Node("n2".into())];
    assert_eq!((to_n2.delivery, to_n2.latency.to_string()), (Link::CUT.delivery, "10ms".into()));
    assert_eq!(at(17_000).links.to[&Peer::Node("n2".into())].delivery, Default::default());
    assert_eq!((at(20_000).life, at(20_000).links.is_healthy()), (Life::Killed, true));
    assert!(at(25_000).is_healthy());
    let changes: Vec<u64> = plan.changes().iter().map(Duration::as_secs).collect();
    assert_eq!(changes, [10, 15, 17, 20, 25]);
    assert_eq!(plan.load, Duration::from_secs(35), "the last fault, and 10s to recover");
}

#[test]
fn only_members_are_followers() {
    let [n1, n4] = ["n1", "n4"].map(NodeId::new);
    for (nodes, seed) in ["follower", "followers"].into_iter().cycle().zip(0..10) {
        let faults = format!(
            "blast_radius: {{nodes: 5, zones: 3}}\n\
             faults: [{{at: 5s, for: 5s, inject: {{pause: {{nodes: {nodes}}}}}}}]"
        );
        let plan = plan(&faults, seed).unwrap();
        let bind = |members: &[NodeId]| {
            let leader = Leader { node: n1.clone(), members: Some(members.to_vec()) };
            plan.faults[0].bind(&plan.inventory, &[(None, leader)].into())
        };
        let members = [n1.clone(), n4.clone()];
        assert_eq!(bind(&members).unwrap().victims, members[1..]);
        assert!(
            bind(&members[..1]).unwrap_err().to_string().contains("identified itself as a member")
        );
    }
}

#[test]
fn late_binding_is_deterministic_for_each_leader() {
    let plan =
        plan("faults: [{at: 5s, for: 5s, inject: {partition: {halves: [leader, {count: 2}]}}}]", 3);
    let plan = plan.unwrap();
    let fault = &plan.faults[0];
    assert!(matches!(&fault.effect, Binding::Late { what, .. } if what.contains("the leader")));
    assert!(plan.condition(&NodeId::from("n1"), Duration::from_secs(6)).is_healthy());
    for leader in plan.inventory.ids() {
        let bound = fault.bind(&plan.inventory, &led_by(leader)).unwrap();
        assert_eq!(bound.victims, std::slice::from_ref(leader));
        assert_eq!(bound, fault.bind(&plan.inventory, &led_by(leader)).unwrap());
    }
    let no_leader = fault.bind(&plan.inventory, &Leaders::new()).unwrap_err().to_string();
    assert_eq!(no_leader, "no leader is known");
    let unknown_leader =
        fault.bind(&plan.inventory, &led_by(&"n9".into())).unwrap_err().to_string();
    assert!(unknown_leader.contains("`n9`"), "{unknown_leader}");
}

#[test]
fn zone_fault_follows_moved_nodes() {
    let text = HEAD
        .replace("{local: {zones: {dc1: 2, dc2: 2, dc3: 1}}}", "{kubernetes: {selector: a=b}}")
        + "faults: [{at: 5s, for: 5s, inject: {datacenter-loss: {zone: dc1}}}]";
    let scenario = Scenario::parse("drill.yaml", &text, &[]).unwrap();
    let inventory_before = plan("faults: []", 1).unwrap().inventory;
    let plan = build(&scenario, &inventory_before, 1, &|_, _| None).map_err(render_all).unwrap();
    let victims =
        |inventory: &Inventory| plan.faults[0].bind(inventory, &Leaders::new()).map(|e| e.victims);
    let ids = |names: &[&str]| names.iter().map(|name| NodeId::from(*name)).collect::<Vec<_>>();
    assert_eq!(victims(&inventory_before).unwrap(), ids(&["n1", "n2"]));
    let moved = |zones: &[(&str, &str)]| {
        inventory_before
            .moved(&zones.iter().map(|(n, zone)| (NodeId::from(*n), zone.to_string())).collect())
    };
    assert_eq!(victims(&moved(&[("n1", "dc3"), ("n5", "dc1")])).unwrap(), ids(&["n2", "n5"]));
    let error = victims(&moved(&[("n1", "dc3"), ("n2", "dc3")])).unwrap_err().to_string();
    assert!(error.contains("dc1"), "{error}");
}

#[test]
fn rolling_restart_is_sequential() {
    let rolling = |length: &str| {
        let fault = "{rolling-restart: {nodes: all, down: 1s, pause: 4s}}";
        plan(&format!("faults: [{{at: 5s, for: {length}, inject: {fault}}}]"), 1)
    };
    let plan = rolling("21s").unwrap();
    let restarts: Vec<(u64, &str)> =
        plan.faults.iter().map(|f| (f.at.as_secs(), f.what())).collect();
    insta::assert_debug_snapshot!(restarts, @r#"
[
    (
        5,
        "restart n1 (dc1), 1 of 5",
    ),
    (
        10,
        "restart n2 (dc1), 2 of 5",
    ),
    (
        15,
        "restart n3 (dc2), 3 of 5",
    ),
    (
        20,
        "restart n4 (dc2), 4 of 5",
    ),
    (
        25,
        "restart n5 (dc3), 5 of 5",
    ),
]
"#);
    insta::assert_snapshot!(rolling("20s").unwrap_err(), @r#"
drill.yaml:5:37: restarting 5 nodes one by one takes 21s, but `for` is 20s
  |
5 | faults: [{at: 5s, for: 20s, inject: {rolling-restart: {nodes: all, down: 1s, pause: 4s}}}]
  |                                     ^
  |
  = set `for` to at least 21s
"#);
}

fn n5() -> Peer {
    Peer::Node(NodeId::new("n5"))
}

#[test]
fn upcoming_conditions_cover_all_leaders() {
    let rest = "faults:
  - {at: 5s, for: 2s, inject: {kill: {nodes: leader}}}
  - {at: 10s, for: 2s, inject: {pause: {nodes: n2}}}
  - {at: 15s, for: 2s, inject: {latency: {nodes: n5, latency: 10ms}}}
";
    let upcoming = plan(rest, 1).unwrap().upcoming();
    assert_eq!(upcoming.len(), 5);
    assert!(upcoming.values().all(|condition| condition.life == Life::Killed));
    let late = |node: &str| !upcoming[node].links.is_healthy();
    assert!(late("n5") && late("n1"), "a link is suffered at both its ends");
}

#[test]
fn possible_faults_cover_all_seeds() {
    let text = format!("{HEAD}{MIXED}");
    let scenario = Scenario::parse("drill.yaml", &text, &[]).unwrap();
    let Target::Local(local) = &scenario.target.value else { panic!("not local") };
    let inventory = local.inventory();
    let all = possible_faults(&scenario, &inventory);
    let summaries: Vec<(&str, u32, Life, bool)> = all
        .iter()
        .map(|c| (c.fault, c.line, c.condition.life, c.condition.links.is_healthy()))
        .collect();
    assert_eq!(
        summaries,
        [
            ("kill", 6, Life::Killed, true),
            ("datacenter-loss", 7, Life::Killed, true),
            ("pause", 8, Life::Paused, true),
            ("reset", 8, Life::Running, false)
        ]
    );
    // The effects of every plan must be among the conceivable ones.
    for seed in 0..20 {
        let upcoming = plan(MIXED, seed).unwrap().upcoming();
        let any =
            |predicate: &dyn Fn(&Condition) -> bool| all.iter().any(|c| predicate(&c.condition));
        for condition in upcoming.values() {
            assert!(any(&|c| c.life == condition.life), "{condition:?}");
            assert!(condition.links.is_healthy() || any(&|c| !c.links.is_healthy()));
        }
    }
}

fn led_by(node: &NodeId) -> Leaders {
    [(None, node.clone().into())].into()
}
