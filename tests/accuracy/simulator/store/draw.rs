//! Draws a system and a scenario from a seed. Some scenarios are written with care for their system. The others have
//! arbitrary timings, rates and limits, or aim at a case that those rarely reach.

use super::Millis;
use super::cache::CachePolicy;
use super::defects::Defect;
use super::scenario::{Check, Fault, Model, Scenario};
use super::system::{Gateway, System};
use crate::simulator::dice::Dice;
use crate::simulator::drill::Interference;

/// The time of the first fault, which leaves room for the steady state.
const FIRST_FAULT: Millis = 3_500.0;

const MODELS: [Model; 7] = [
    Model::Set,
    Model::Register,
    Model::Counter,
    Model::Log,
    Model::Queue,
    Model::Bank,
    Model::ListAppend,
];

/// Everything that a seed decides.
#[derive(Debug, Clone)]
pub struct Setup {
    pub system: System,
    pub scenario: Scenario,
    pub interference: Option<Interference>,
}

pub fn setup(seed: u64) -> Setup {
    let mut dice = Dice::new(seed);
    let model = MODELS[seed as usize % MODELS.len()];
    let mut system = system(&mut dice, model);
    let mut scenario = if dice.chance(0.4) {
        careful_scenario(&mut dice, &system, model, seed)
    } else {
        arbitrary_scenario(&mut dice, &system, model, seed)
    };
    // Separate dice, so that the share of a variant does not change the seeds without it.
    let mut variants = Dice::new(!seed);
    add_cache(&mut variants, &mut system, model);
    let sparse_share = if system.has(Defect::KeepsDeadBackend) { 0.6 } else { 0.02 };
    if system.nodes > 1 && variants.chance(sparse_share) {
        scenario = sparse_scenario(&mut variants, &system, scenario);
    } else if system.nodes > 1 && variants.chance(0.06) {
        scenario = overlapping_scenario(&mut variants, &system, scenario);
    } else if system.nodes > 1 && seed % 20 == 7 {
        scenario = first_drill(&mut variants, &system, scenario);
    }
    if system.defect.is_none()
        && system.cache.is_none()
        && ![Model::Bank, Model::Register].contains(&model)
        && dice.chance(0.25)
    {
        // Such a store promises only that it loses nothing. About half of the operations are writes.
        system.apply_time = (dice.between(1_500.0, 5_000.0) / scenario.rate).min(200.0).round();
    } else {
        scenario.checks.extend(data_checks(&mut dice, model));
    }
    if model == Model::Bank {
        scenario.checks.retain(|check| !matches!(check, Check::LostWrites { .. }));
    }
    if system.has(Defect::Crashes) || dice.chance(0.2) {
        scenario.checks.push(Check::NodeDeaths { max: dice.pick(&[0, 0, 1]) });
    }
    if dice.chance(0.4) {
        let percent = dice.pick(&[30.0, 60.0, 90.0, 99.0]);
        let limit = dice.between(50.0, 1_000.0);
        scenario
            .checks
            .extend([Check::FaultedAvailability { percent }, Check::FaultedLatency { limit }]);
    }
    let interference = dice.chance(0.15).then(|| interference(&mut dice, &scenario));
    let mut machine = Dice::new(seed ^ 1 << 63);
    let stalls = machine.chance(0.25).then(|| Interference::short_stalls(&mut machine));
    if machine.chance(0.2) {
        system.tail = machine.between(40.0, 150.0);
    }
    let setup = Setup { system, scenario, interference: interference.or(stalls) };
    if model == Model::Register && setup.system.has(Defect::LosesWrites) && variants.chance(0.4) {
        return with_small_loss(&mut variants, setup);
    }
    match seed % 100 {
        99 => with_hidden_outage(&mut variants, setup),
        98 => with_hidden_stale_reads(&mut variants, setup),
        _ => setup,
    }
}

/// The runner stalls during a failover. Its workers wait for their starts, and make them afterwards.
fn with_hidden_outage(dice: &mut Dice, Setup { system, scenario, .. }: Setup) -> Setup {
    let nodes = 3;
    let gateway = Gateway::Refuses;
    let failover = dice.between(1_500.0, 2_000.0);
    let system = System { nodes, gateway, failover, cache: None, defect: None, ..system };
    let faults = vec![Fault { kind: "kill", nodes: "leader", at: FIRST_FAULT, length: 5_000.0 }];
    let checks = vec![Check::Availability { percent: 95.0 }];
    let recover = 10_000.0;
    let scenario = Scenario {
        nodes,
        rate: 40.0,
        timeout: 3_000.0,
        workers: None,
        faults,
        checks,
        recover,
        ..scenario
    };
    let stall =
        Interference::RunnerStall { at: FIRST_FAULT + dice.between(100.0, 600.0), length: 2_500.0 };
    Setup { system, scenario, interference: Some(stall) }
}

/// The runner stalls for more than a fifth of the fault, just while a new leader has old data.
fn with_hidden_stale_reads(dice: &mut Dice, setup: Setup) -> Setup {
    let Setup { system, scenario, .. } = with_hidden_outage(dice, setup);
    let defect = Some(Defect::StaleAfterFailover);
    let defect_size = 300.0;
    let system = System { defect, defect_size, apply_time: 0.0, refusal_time: 0.0, ..system };
    let checks = vec![Check::Model(Model::Set)];
    let scenario = Scenario { model: Model::Set, rate: 100.0, checks, ..scenario };
    let at = FIRST_FAULT + system.failover - 150.0;
    let length = dice.between(1_400.0, 1_800.0);
    Setup { system, scenario, interference: Some(Interference::RunnerStall { at, length }) }
}

/// Loses only writes that were acknowledged during a slow kill. Later writes wait, and overwrite the registers.
fn with_small_loss(dice: &mut Dice, Setup { system, scenario, .. }: Setup) -> Setup {
    let kill_time = Some(250.0);
    let defect_size = dice.between(30.0, 100.0);
    let nodes = 3;
    let gateway = Gateway::Queues;
    let latency = dice.between(1.0, 5.0);
    let system = System {
        nodes,
        kill_time,
        defect_size,
        gateway,
        latency,
        tail: 0.0,
        cache: None,
        ..system
    };
    let faults = vec![Fault { kind: "kill", nodes: "leader", at: FIRST_FAULT, length: 3_000.0 }];
    let rate = dice.between(30.0, 60.0);
    let checks = vec![Check::LostWrites { max: 0 }];
    let scenario =
        Scenario { nodes, rate, timeout: 3_000.0, workers: None, faults, checks, ..scenario };
    Setup { system, scenario, interference: None }
}

fn data_checks(dice: &mut Dice, model: Model) -> Vec<Check> {
    match model {
        Model::Register => vec![Check::Linearizable, Check::Sessions, Check::Convergence],
        // Reading from a queue changes it, so its replicas are not compared.
        Model::Queue => vec![Check::Model(model)],
        Model::Set if dice.chance(0.5) => {
            vec![Check::Model(model), Check::Linearizable, Check::Convergence]
        }
        _ => vec![Check::Model(model), Check::Convergence],
    }
}

fn system(dice: &mut Dice, model: Model) -> System {
    let data_defect =
        if model == Model::Bank { Defect::TearsTransfers } else { Defect::LosesWrites };
    let defect = dice
        .chance(0.65)
        .then(|| if dice.chance(0.25) { data_defect } else { dice.pick(&Defect::ALL) });
    System {
        nodes: dice.pick(&[1, 3, 3, 3, 3, 5, 5]),
        latency: dice.between(1.0, 40.0),
        tail: 0.0,
        failover: match defect {
            Some(Defect::SlowFailover) => dice.between(4_000.0, 20_000.0),
            _ => dice.between(100.0, 2_000.0),
        },
        kill_time: None,
        startup: dice.between(50.0, 2_000.0),
        catch_up: dice.between(50.0, 2_000.0),
        apply_time: 0.0,
        gateway: dice.pick(&[Gateway::Refuses, Gateway::Discards, Gateway::Queues]),
        cache: None,
        refusal_time: dice.pick(&[0.0, 0.0, 0.0, 400.0]),
        defect,
        defect_size: dice.between(500.0, 6_000.0),
    }
}

/// Gives some systems a cache, and replaces the defect of some of those with a stale cache.
fn add_cache(dice: &mut Dice, system: &mut System, model: Model) {
    let has_single_keys =
        [Model::Set, Model::Register, Model::Counter, Model::Log].contains(&model);
    // These defects need reads that reach the store.
    let needs_reads = system.has(Defect::StaleReads) || system.has(Defect::KeepsDeadBackend);
    if !has_single_keys || needs_reads || !dice.chance(0.3) {
        return;
    }
    system.cache = Some(dice.pick(&[CachePolicy::Invalidate, CachePolicy::Refresh]));
    // Only registers have the check `sessions`. A slow failover would remain as a second defect.
    let stale_share = if model == Model::Register { 0.4 } else { 0.2 };
    if !system.has(Defect::SlowFailover) && dice.chance(stale_share) {
        system.defect = Some(Defect::StaleCache);
    }
}

fn fault(dice: &mut Dice, system: &System, at: Millis, length: Millis) -> Fault {
    let nodes = match system.nodes {
        1 => "all",
        _ => dice.pick(&["leader", "leader", "leader", "follower", "follower", "all"]),
    };
    let kinds = ["kill", "pause", "restart", "partition"];
    let kind = dice.pick(if nodes == "all" { &kinds[..3] } else { &kinds });
    Fault { kind, nodes, at, length }
}

/// Draws a scenario whose limits the system would meet without its defect.
fn careful_scenario(dice: &mut Dice, system: &System, model: Model, seed: u64) -> Scenario {
    let within = system.failover.min(2_000.0) + dice.between(2_400.0, 3_000.0);
    let after_heal = within + system.startup;
    let mut faults = vec![];
    let mut at = FIRST_FAULT + dice.between(1.0, 1_000.0);
    for _ in 0..dice.pick(&[1, 1, 2]) {
        let length = within + dice.between(500.0, 2_000.0);
        faults.push(fault(dice, system, at, length));
        at += length + after_heal + system.catch_up + 500.0;
    }
    let is_survivable = faults.iter().all(|fault| fault.nodes != "all");
    let mut checks = vec![
        Check::Recovery { within: after_heal, from_heal: true, fault: None },
        Check::Availability { percent: if is_survivable { 70.0 } else { 25.0 } },
        Check::LostWrites { max: 0 },
        Check::Redundancy { within: after_heal + system.catch_up },
    ];
    if is_survivable {
        let spares_leader = faults.iter().all(|fault| fault.nodes == "follower");
        let is_prompt = spares_leader || system.gateway == Gateway::Refuses;
        checks.push(Check::Recovery { within, from_heal: false, fault: None });
        checks.push(Check::Latency { percentile: if is_prompt { 99 } else { 50 }, limit: 300.0 });
    }
    Scenario {
        seed,
        nodes: system.nodes,
        model,
        rate: dice.between(40.0, 60.0),
        timeout: dice.between(500.0, 2_000.0),
        workers: None,
        recover: after_heal + 500.0,
        faults,
        checks,
    }
}

fn arbitrary_scenario(dice: &mut Dice, system: &System, model: Model, seed: u64) -> Scenario {
    let mut faults = vec![];
    let mut at = FIRST_FAULT + dice.between(1.0, 1_000.0);
    for _ in 0..dice.pick(&[1, 1, 2, 2, 3]) {
        let length = dice.between(200.0, 10_000.0);
        faults.push(fault(dice, system, at, length));
        at += if dice.chance(0.4) {
            dice.between(length / 10.0, length)
        } else {
            length + dice.between(300.0, 8_000.0)
        };
    }
    let checks = vec![
        Check::Recovery { within: dice.between(300.0, 15_000.0), from_heal: false, fault: None },
        Check::Recovery { within: dice.between(300.0, 8_000.0), from_heal: true, fault: None },
        Check::Availability { percent: dice.pick(&[50.0, 70.0, 80.0, 90.0, 95.0, 99.0, 99.9]) },
        Check::Latency {
            percentile: dice.pick(&[50, 90, 99, 100]),
            limit: dice.between(20.0, 5_000.0),
        },
        Check::LostWrites { max: dice.pick(&[0, 0, 3]) },
        Check::Redundancy { within: dice.between(300.0, 10_000.0) },
    ];
    Scenario {
        seed,
        nodes: system.nodes,
        model,
        rate: dice.between(1.0, 100.0),
        timeout: dice.between(100.0, 5_000.0),
        workers: dice.chance(0.2).then(|| dice.between(1.0, 20.0) as u32),
        recover: dice.between(1_000.0, 10_000.0),
        faults,
        checks,
    }
}

/// Draws one long fault at a rate so low that no second has two requests to a dead backend.
fn sparse_scenario(dice: &mut Dice, system: &System, base: Scenario) -> Scenario {
    let backends = system.backends() as f64;
    let rate = dice.between(0.4 * backends, 0.9 * backends);
    let length = (dice.between(6.0, 9.0) * backends * 1_000.0 / rate).round();
    let at = FIRST_FAULT + dice.between(1.0, 1_000.0);
    let kind = dice.pick(&["kill", "pause", "partition"]);
    let fault = Fault { kind, nodes: dice.pick(&["leader", "follower"]), at, length };
    let within = system.failover.min(2_000.0) + dice.between(2_000.0, 4_000.0);
    let checks = vec![
        Check::Recovery { within, from_heal: false, fault: None },
        Check::LostWrites { max: 0 },
    ];
    let recover = dice.between(2_000.0, 5_000.0);
    Scenario { rate, workers: None, recover, faults: vec![fault], checks, ..base }
}

/// Draws a fault of the leader while a follower is away, and judges only that fault. Three members then have no
/// majority until the heal of the follower, which comes well within the limit.
fn overlapping_scenario(dice: &mut Dice, system: &System, base: Scenario) -> Scenario {
    let at = FIRST_FAULT + dice.between(1.0, 1_000.0);
    let lead = dice.between(300.0, 2_000.0);
    let overlap = dice.between(300.0, 2_000.0);
    let back = overlap + system.startup + system.failover.min(2_000.0);
    let within = back + dice.between(1_000.0, 2_000.0);
    let length = within + dice.between(500.0, 2_000.0);
    let faults = vec![
        Fault { nodes: "follower", ..fault(dice, system, at, lead + overlap) },
        Fault { nodes: "leader", ..fault(dice, system, at + lead, length) },
    ];
    let checks = vec![
        Check::Recovery { within, from_heal: false, fault: Some(2) },
        Check::Recovery { within, from_heal: true, fault: Some(dice.pick(&[1, 2])) },
        Check::LostWrites { max: 0 },
    ];
    let rate = dice.between(20.0, 50.0);
    let recover = system.startup + 3_000.0;
    Scenario { rate, workers: None, recover, faults, checks, ..base }
}

/// Draws the faults of the manual's first drill: the leader is cut off and then killed, and its links are healed during
/// the failover.
fn first_drill(dice: &mut Dice, system: &System, base: Scenario) -> Scenario {
    let at = FIRST_FAULT + dice.between(1.0, 1_000.0);
    let failover = system.failover.min(2_000.0);
    let lead = (failover * 0.4).round();
    let within = failover + dice.between(2_400.0, 3_000.0);
    let faults = vec![
        Fault { kind: "partition", nodes: "n1", at, length: 2.0 * lead },
        Fault { kind: "kill", nodes: "n1", at: at + lead, length: within + 2_000.0 },
    ];
    let checks = vec![
        Check::Recovery { within, from_heal: false, fault: Some(2) },
        Check::LostWrites { max: 0 },
    ];
    let rate = 50.0;
    let timeout = 1_000.0;
    let recover = system.startup + 3_000.0;
    Scenario { rate, timeout, workers: None, recover, faults, checks, ..base }
}

fn interference(dice: &mut Dice, scenario: &Scenario) -> Interference {
    let index = dice.index(scenario.faults.len());
    let Fault { at, length, .. } = scenario.faults[index];
    let at = at + dice.between(50.0, length);
    if dice.chance(0.5) {
        Interference::EarlyHeal { fault: index as u32, at }
    } else {
        Interference::RunnerStall { at, length: dice.between(200.0, 4_000.0) }
    }
}
