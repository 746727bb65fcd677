//! Searches simulated systems. Some of them fail only now and then.

use std::collections::BTreeSet;

use crate::schedule::Step;
use crate::shrink::passes_to_reject;
use crate::trial::Failure;
use crate::*;
use firedrill_judge::{CaseKind, Code};
use firedrill_record::inventory::{Inventory, Node, NodeId};
use firedrill_report::{CaseReport, RunReport, Status};
use firedrill_scenario::fault::SeededRng;
use firedrill_scenario::{Scenario, Target};
use firedrill_text::quantity::Span;

const STORE: &str = "name: s
target: {local: {zones: {dc1: 2, dc2: 2, dc3: 1}}}
workload: {client: store, model: set, rate: 10/s}
checks: [lost-writes, {Recovery: {within: 5s}}, {availability: {at_least: 50%}}]
explore: {faults: [kill, pause, {partition: {}}]}
";
const SHOP: &str = "name: s
target: {docker: {project: shop, ports: {client: 80}}}
workload: {client: http, model: requests, rate: 10/s}
checks: [{recovery: {within: 30s}}]
";
const CHAT: &str = "name: s
target:
  local:
    groups:
      api: &three {count: 3, command: [server]}
      cache: *three
      db: *three
      mail: *three
      search: *three
workload: {client: http, model: requests, rate: 10/s, group: api}
checks: [{recovery: {within: 5s}}]
explore: {faults: [kill, pause, reset]}
";
/// The traffic between the groups of `CHAT`.
const CALLS: [(&str, &str); 2] = [("api", "cache"), ("api", "db")];
const SURVIVED: Outcome = Outcome::Survived {
    recovery: None,
    counts_from_heal: false,
    after_outage: false,
    ignored: vec![],
};

fn shop(names: &str) -> Inventory {
    let node = |name: &str| Node {
        id: NodeId::new(name),
        zone: if name.ends_with('3') { "b" } else { "a" }.into(),
        endpoints: Default::default(),
    };
    Inventory::new(names.split(' ').map(node).collect())
}

/// Local nodes are fresh, and containers are running.
fn try_space(text: &str) -> Result<&'static Space<'static>, String> {
    let scenario = Box::leak(Box::new(Scenario::parse("s.yaml", text, &[]).unwrap()));
    let (inventory, is_fresh) = match &scenario.target.value {
        Target::Local(local) => (local.inventory(), true),
        _ => (shop("api1 api2 db1 db2 db3 lb"), false),
    };
    if text == CHAT {
        for node in inventory.ids() {
            let group = node.as_str().trim_end_matches(char::is_numeric);
            scenario.members.entry(group.into()).or_default().push(node.clone());
        }
    }
    let support = Support { is_fresh, cannot: &|_, _| None, accept: &|_| Ok(()) };
    let space = Space::new(scenario, Box::leak(Box::new(inventory)), support);
    Ok(Box::leak(Box::new(space.map_err(|error| error.render())?)))
}

fn space(text: &str) -> &'static Space<'static> {
    try_space(text).unwrap()
}

fn failed(code: Code) -> Outcome {
    Outcome::Failed(vec![Failure {
        check: "set".into(),
        code,
        summary: "<b>lost</b>".into(),
        line: None,
    }])
}

fn explore(
    space: &Space,
    seed: u64,
    shard: &str,
    count: usize,
    mut system: impl FnMut(&Schedule) -> Outcome,
) -> Exploration {
    let shard = shard.parse().unwrap();
    let search = Search::new(space, seed, shard);
    let mut all = Exploration::new(space, seed, shard, &[]);
    while let Some(proposal) = search.next(&all.trials, &[])
        && all.trials.len() < count
    {
        let outcome = system(&proposal.schedule);
        let ended_s = all.trials.len() as f64;
        all.trials.push(Trial {
            served: None,
            proposal,
            outcome,
            groups: BTreeSet::new(),
            calls: CALLS.map(|(caller, server)| (caller.into(), server.into())).into(),
            folder: "trials/x".into(),
            ended_s,
        });
    }
    all.findings = search.findings(&all.trials);
    all
}

fn describe(search: &Exploration) -> Vec<String> {
    search.trials.iter().map(|trial| search.matrix.describe(&trial.proposal.schedule)).collect()
}

fn is(space: &Space, step: &Step, text: &str) -> bool {
    space.matrix.cells[step.cell].description.starts_with(text)
}

#[test]
fn seed_fixes_the_order_of_singles_pairs_and_mixes() {
    let run = |seed| explore(space(STORE), seed, "1/1", 40, |_| SURVIVED);
    let search = run(1);
    assert_eq!(search.matrix.columns, ["leader", "follower", "leader's zone", "all nodes"]);
    let stages = search.trials.chunk_by(|a, b| a.proposal.stage == b.proposal.stage);
    let stages: Vec<_> = stages.map(|all| (all[0].proposal.stage, all.len())).collect();
    assert_eq!(stages, [(Stage::Single, 10), (Stage::Pair, 20), (Stage::Mix, 10)]);
    let pairs = describe(&search)[10..30].concat();
    assert!(pairs.contains(", meanwhile ") && pairs.contains(", then "));
    assert!(search == run(1) && describe(&search) != describe(&run(2)));
    assert_eq!(search.verdict(), Status::Pass);
    assert!(
        report::cases(&search, "x").cases[0]
            .summary
            .contains("10 of 10 single faults, 20 pairs and 10 mixes")
    );
}

#[test]
fn failure_that_recurs_only_sometimes_is_shrunk_to_its_cause() {
    let space = space(STORE);
    let is_cause = |schedule: &Schedule| {
        let mut steps = schedule.steps.iter();
        steps.any(|step| is(space, step, "pause the leader") && step.length >= Span::secs(2))
            && steps.any(|step| is(space, step, "pause"))
    };
    let is_exact = |seed: &u64| {
        let mut draw = SeededRng::new(*seed, "system");
        let system = |schedule: &Schedule| {
            if is_cause(schedule) && draw.below(10) < 7 {
                failed(Code::LostWrite)
            } else {
                SURVIVED
            }
        };
        let search = explore(space, *seed, "1/1", 200, system);
        let [finding] = &search.findings[..] else { panic!("seed {seed}: {:?}", search.findings) };
        assert!(is_cause(&finding.schedule) && finding.reproduced >= 2 && finding.runs <= 10);
        finding.is_minimal
            && matches!(finding.schedule.steps[..], [first, _] if first.length < Span::secs(4))
    };
    let exact = (0..10).filter(is_exact).count();
    assert!(exact >= 7, "{exact}");
}

#[test]
fn any_budget_returns_the_smallest_confirmed_faults() {
    let space = space(STORE);
    // The single fault on a follower passes by chance, so the search finds a wider one first.
    let result = |count| {
        let mut has_failed = false;
        let search = explore(space, 1, "1/1", count, |schedule| {
            let has = |text| {
                schedule
                    .steps
                    .iter()
                    .any(|step| is(space, step, text) && step.length >= Span::secs(2))
            };
            has_failed |= has("kill all");
            if has("kill all") || has_failed && has("kill one follower") {
                failed(Code::LostWrite)
            } else {
                SURVIVED
            }
        });
        search
            .findings
            .first()
            .map(|finding| (space.matrix.describe(&finding.schedule), finding.reproduced))
    };
    let mut results: Vec<_> = (1..50).filter_map(result).collect();
    assert_eq!(results.last().unwrap().1, 10);
    results.dedup_by(|a, b| a.0 == b.0);
    let expected = [
        ("kill all nodes for 10s", 1),
        ("kill one follower for 10s", 2),
        ("kill one follower for 5s", 2),
        ("kill one follower for 2s 500ms", 2),
    ];
    assert_eq!(results, expected.map(|(faults, count)| (faults.to_string(), count)));
}

#[test]
fn rarer_failures_need_more_passes() {
    assert_eq!(
        [(3, 0), (3, 2), (3, 7), (2, 8)]
            .map(|(failures, passes)| passes_to_reject(failures, passes)),
        [3, 5, 10, 10]
    );
}

#[test]
fn failure_without_a_fault_and_a_single_failure_are_findings() {
    let always = explore(space(STORE), 1, "1/1", 20, |_| failed(Code::Duplicate));
    assert!(matches!(&always.findings[..], [finding] if finding.schedule.steps.is_empty()));
    let mut outcome = failed(Code::Duplicate);
    let once = explore(space(STORE), 1, "1/1", 20, |_| std::mem::replace(&mut outcome, SURVIVED));
    assert!(
        report::result(&once, "x").contains("reproduced 1 of 10 times")
            && once.verdict() == Status::Fail
    );
    assert!(!report::page(&once).unwrap().contains("<b>"));
}

#[test]
fn shards_split_the_order_and_merge_their_findings() {
    let space = space(STORE);
    let shard = |name, count| Exploration {
        is_merged: true,
        ..explore(space, 3, name, count, |_| SURVIVED)
    };
    let mut merged = shard("1/2", 20);
    assert_eq!(merged.verdict(), Status::Inconclusive);
    merged.merge(shard("0/2", 20)).unwrap();
    merged.trials.sort_by_key(|trial| trial.proposal.position);
    assert_eq!((describe(&merged), merged.verdict()), (describe(&shard("1/1", 40)), Status::Pass));
    assert_eq!(merged.merge(shard("2/2", 1)), Err(MergeError::Duplicate(2)));
    assert_eq!(
        merged.merge(explore(space, 4, "2/2", 1, |_| SURVIVED)),
        Err(MergeError::Differs("another seed"))
    );

    let system = |schedule: &Schedule| match schedule.steps.first() {
        Some(step) if is(space, step, "kill") => failed(Code::LostWrite),
        Some(step) if is(space, step, "pause") => failed(Code::Duplicate),
        _ => SURVIVED,
    };
    let mut merged = explore(space, 3, "1/2", 60, system);
    merged.merge(explore(space, 3, "2/2", 60, system)).unwrap();
    let names: Vec<_> =
        report::cases(&merged, "x").cases.into_iter().map(|case| case.name).collect();
    assert_eq!(names, ["set: lost-write", "set: duplicate", "search"]);
    assert_eq!(Exploration::parse(&serde_json::to_string(&merged).unwrap()), Some(merged));
}

#[test]
fn parallel_trials_differ_unless_several_runs_are_needed() {
    let space = space(STORE);
    let trials = explore(space, 1, "1/1", 1, |_| failed(Code::Duplicate)).trials;
    let mut running = vec![];
    for _ in 0..4 {
        running.push(Search::new(space, 1, Shard::default()).next(&trials, &running).unwrap());
    }
    assert_eq!(
        running.iter().map(|next| next.position).collect::<Vec<_>>(),
        [None, None, Some(1), Some(2)]
    );
}

#[test]
fn running_system_keeps_its_majorities_and_small_groups() {
    let victims = |text: &str| {
        let space = space(text);
        let mut all = BTreeSet::new();
        for trial in explore(space, 1, "1/1", 220, |_| SURVIVED).trials {
            let plan = space.plan(&trial.proposal.schedule).unwrap();
            for at in plan.changes() {
                let active =
                    plan.faults.iter().filter(|fault| (fault.at..fault.end()).contains(&at));
                let nodes = active
                    .flat_map(|fault| fault.possible_effects(&plan.inventory))
                    .flat_map(|effect| effect.victims);
                all.insert(
                    nodes
                        .map(|node| node.to_string())
                        .collect::<BTreeSet<_>>()
                        .into_iter()
                        .collect::<Vec<_>>()
                        .join("+"),
                );
            }
        }
        all.into_iter().collect::<Vec<_>>().join(" ")
    };
    assert_eq!(victims(SHOP), " db1 db2 db3");
    assert_eq!(
        victims(&format!("{SHOP}explore: {{nodes: [api, db1, a], faults: [kill]}}")),
        " api1 api1+db1 api2 api2+db1 db1"
    );
    assert_eq!(
        victims(&format!(
            "{SHOP}explore: {{nodes: [api, lb], faults: [kill]}}\nblast_radius: {{nodes: 1}}"
        )),
        " api1 api2 lb"
    );

    let space = space(SHOP);
    assert_eq!(space.lengths.high, Span::secs(33));
    let search = explore(space, 1, "1/1", 5, |_| failed(Code::LostWrite));
    assert!(search.trials.iter().all(|trial| trial.proposal.stage == Stage::Single));
    let smaller = Topology::new(space.scenario, &shop("db1 db2"), false).unwrap();
    assert!(
        search.trials.iter().all(|trial| space.spares(&trial.proposal.schedule, &smaller).is_err())
    );
}

#[test]
fn service_is_judged_after_the_heal_only_without_a_majority() {
    let space = space(STORE);
    for trial in explore(space, 1, "1/1", 40, |_| SURVIVED).trials {
        let Proposal { schedule, stage, .. } = trial.proposal;
        let set = space.overrides(&schedule);
        assert_eq!(
            Scenario::parse("s.yaml", STORE, &set).unwrap().faults.len(),
            schedule.steps.len()
        );
        if stage == Stage::Single {
            let paths = set[2..]
                .iter()
                .map(|(path, value)| format!("{path}={value}"))
                .collect::<Vec<_>>()
                .join(" ");
            let is_total = is(space, &schedule.steps[0], "kill all");
            assert_eq!(
                paths,
                if is_total {
                    "checks.1.recovery.from=heal checks.2.availability.when=recovered"
                } else {
                    ""
                }
            );
        }
    }
}

#[test]
fn inconclusive_trials_prevent_a_pass() {
    let verdict = |doubt, spoiled: &[usize]| {
        let mut numbers = 0..;
        let system = |_: &Schedule| {
            if spoiled.contains(&numbers.next().unwrap()) {
                Outcome::Inconclusive(doubt, "why".into())
            } else {
                SURVIVED
            }
        };
        explore(space(STORE), 1, "1/1", 20, system).verdict()
    };
    assert_eq!(verdict(Doubt::Unmeasured, &[0, 15]), Status::Pass);
    assert_eq!(verdict(Doubt::Unmeasured, &[0, 1]), Status::Inconclusive);
    assert_eq!(verdict(Doubt::Suspect, &[15]), Status::Inconclusive);
    assert_eq!(explore(space(STORE), 1, "1/1", 0, |_| SURVIVED).verdict(), Status::Inconclusive);
}

#[test]
fn trial_survives_only_with_a_passed_check() {
    let doubt = |cases: &[(CaseKind, Code)]| {
        let mut report =
            RunReport { run: Some("r".into()), cases: vec![], ..RunReport::aborted("s", "s", "") };
        let fault = r#"{"id": 0, "fault": "kill", "what": "", "line": 0, "nodes": [], "planned_at_s": 0, "planned_for_s": 1, "injected": {"issued_s": 0, "effective_s": 0, "proof": []}}"#;
        report.faults.push(serde_json::from_str(fault).unwrap());
        report.cases.extend(cases.iter().map(|&(kind, code)| CaseReport {
            kind,
            code,
            ..CaseReport::new("c", code.verdict().into(), "")
        }));
        if let Outcome::Inconclusive(doubt, _) = Outcome::of(&report, false) {
            Some(doubt)
        } else {
            None
        }
    };
    let passed = (CaseKind::Check, Code::Ok);
    assert_eq!(doubt(&[passed, (CaseKind::Check, Code::NotInterrupted)]), None);
    assert_eq!(doubt(&[(CaseKind::Check, Code::NotInterrupted)]), Some(Doubt::Unmeasured));
    assert_eq!(
        doubt(&[passed, (CaseKind::Injection, Code::FaultNotProven)]),
        Some(Doubt::Unmeasured)
    );
    assert_eq!(doubt(&[passed, (CaseKind::Heal, Code::FaultNotProven)]), Some(Doubt::Suspect));
    assert_eq!(
        doubt(&[passed, (CaseKind::Drill, Code::NodeDied), (CaseKind::Drill, Code::RunnerBusy)]),
        Some(Doubt::Suspect)
    );
}

#[test]
fn invalid_limits_are_refused_with_their_place() {
    for (limits, expected) in [
        ("{faults: [kil]}", "s.yaml:5:20: unknown fault `kil`"),
        ("{faults: [disaster]}", "does not choose `disaster`"),
        ("{faults: [{kill: {nodes: all}}]}", "remove `nodes`"),
        ("{faults: [disk-full]}", "missing field `path`"),
        ("{nodes: [dbs]}", "did you mean `db"),
        ("{nodes: []}", "at least one entry"),
        ("{nodes: [a]}", "has no fault to try: api has only one or two nodes"),
        ("{for: 0s..1s}", "from 100ms to 1h"),
    ] {
        let error = try_space(&format!("{SHOP}explore: {limits}")).err().unwrap();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn allowed_outage_must_end() {
    let text = STORE.replace(" {Recovery: {within: 5s}},", "");
    let space = space(&text);
    let cell =
        space.matrix.cells.iter().position(|cell| cell.description == "kill all nodes").unwrap();
    let schedule =
        Schedule { steps: vec![Step { cell, length: Span::secs(1), overlaps: false }], seed: 0 };
    assert!(
        Scenario::parse("s.yaml", &text, &space.overrides(&schedule))
            .unwrap()
            .has_check("recovery")
    );
}

#[test]
fn check_that_never_applies_prevents_a_pass() {
    let system = |_: &Schedule| Outcome::Survived {
        counts_from_heal: false,
        recovery: None,
        after_outage: false,
        ignored: vec!["reconnect".into()],
    };
    assert_eq!(explore(space(STORE), 1, "1/1", 3, system).verdict(), Status::Inconclusive);
    assert!(
        try_space(&SHOP.replace("30s", "30s, fault: 2")).err().unwrap().contains("remove `fault`")
    );
}

#[test]
fn overrides_that_count_as_secrets_distinguish_searches() {
    let digest = |value: &str| {
        Exploration::digest(
            space(STORE).scenario,
            &[("target.local.env.MODE".into(), value.into())],
        )
    };
    assert_ne!(digest("safe"), digest("fast"));
}

#[test]
fn service_that_is_down_at_the_end_has_not_survived() {
    let passed = CaseReport { kind: CaseKind::Check, ..CaseReport::new("set", Status::Pass, "") };
    let mut report = RunReport { cases: vec![passed], ..RunReport::aborted("s", "s", "") };
    assert_eq!(Outcome::of(&report, false), SURVIVED);
    report.recoveries = serde_json::from_str(
        r#"[{"fault": 1, "since": "heal", "from_s": 9, "ms": {"value": 1, "at_least": true}}]"#,
    )
    .unwrap();
    assert!(matches!(Outcome::of(&report, false), Outcome::Inconclusive(Doubt::Suspect, _)));
}

#[test]
fn groups_with_a_common_caller_fail_at_once_first() {
    for seed in 0..5 {
        let search = explore(space(CHAT), seed, "1/1", 30, |_| SURVIVED);
        let position =
            search.trials.iter().position(|trial| trial.proposal.stage == Stage::Pair).unwrap();
        let pairs = &describe(&search)[position..position + 3];
        assert!(position < search.matrix.cells.len() / 2, "{position}");
        assert!(pairs.iter().all(|pair| pair.contains("meanwhile")), "{pairs:?}");
        assert!(pairs[0].contains("cache") && pairs[0].contains("db"), "{pairs:?}");
        assert!(pairs[1..].iter().all(|pair| pair.contains("api")), "{pairs:?}");
    }
}

#[test]
fn candidate_without_a_verdict_is_dropped_and_new_finding_is_confirmed_first() {
    let space = space(STORE);
    let mut runs = 0;
    let search = explore(space, 1, "1/1", 60, |schedule| match schedule.steps.first() {
        Some(step) if step.length < Span::secs(2) => {
            Outcome::Inconclusive(Doubt::Unmeasured, "short".into())
        }
        Some(step) if is(space, step, "kill") => failed(Code::Duplicate),
        Some(step) if is(space, step, "pause the leader") => {
            runs += 1;
            failed(Code::LostWrite)
        }
        _ => SURVIVED,
    });
    let trials = describe(&search);
    let doubtful = search.trials.iter().zip(&trials).filter(|(trial, _)| trial.doubt().is_some());
    for (_, faults) in doubtful {
        assert_eq!(trials.iter().filter(|other| *other == faults).count().max(2), 2, "{trials:#?}");
    }
    let found = trials.iter().position(|faults| faults.starts_with("pause the leader")).unwrap();
    assert_eq!(trials[found], trials[found + 1]);
    assert!(runs > 1 && search.findings[0].schedule.steps[0].length < Span::secs(4));
}
