//! Drills the store without a bug: with random faults of every kind and each model in turn, every check must pass.
//!
//! `FIREDRILL_SEEDS=100` sets the number of drills, `FIREDRILL_FIRST_SEED` the first seed.

use super::drill::{conclusive, map_parallel};

/// Each model with its checks. `convergence` cannot compare the replicas of a queue.
const MODELS: [(&str, &str); 7] = [
    ("register", "linearizable, lost-writes, convergence"),
    ("counter", "linearizable, counter, convergence"),
    ("set", "linearizable, set, lost-writes, convergence"),
    ("queue", "linearizable, queue, lost-writes"),
    ("log", "linearizable, log, lost-writes, convergence"),
    ("bank", "bank, convergence"),
    ("list-append", "list-append, lost-writes, convergence"),
];

fn scenario(seed: u64) -> String {
    let (model, checks) = MODELS[(seed % MODELS.len() as u64) as usize];
    // With `fail_fast`, the checks that run during the drill must pass as well.
    let fast = matches!(model, "register" | "log");
    format!(
        "name: clean-{model}
target: {{local: {{zones: {{dc1: 2, dc2: 2, dc3: 1}}}}}}
workload: {{client: store, model: {model}, workers: 12, rate: 150/s, keys: 10}}
# Lax, because the machine may be busy with anything.
steady_state: {{window: 500ms, success: 10%, rate: 10%}}
faults:
  - every: 200ms..1s
    from: 1s
    until: 7s
    for: 300ms..1500ms
    choose:
      - kill: {{nodes: one}}
      - kill: {{nodes: all}}
      - kill: {{nodes: leader}}
      - stop: {{nodes: leader}}
      - pause: {{nodes: leader}}
      - restart: {{nodes: follower}}
  - every: 200ms..1s
    from: 1s
    until: 7s
    for: 300ms..1500ms
    choose:
      - partition: {{isolate: leader}}
      - partition: {{isolate: one, direction: from}}
      - partition: {{halves: [minority, majority]}}
      - partition: {{majorities-ring: all}}
      - latency: {{nodes: one, latency: 50ms, jitter: 20ms}}
      - reset: {{nodes: leader}}
recover: 2s
fail_fast: {fast}
checks: [{checks}]
"
    )
}

fn from_environment(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name}={text}: not a number")),
        Err(_) => default,
    }
}

fn assert_seeds_pass(count: u64) {
    let first = from_environment("FIREDRILL_FIRST_SEED", 1);
    let seeds: Vec<u64> = (first..first + from_environment("FIREDRILL_SEEDS", count)).collect();
    assert!(!seeds.is_empty(), "no seeds, no proof");
    let failures = map_parallel(&seeds, |seed| {
        let result = conclusive(&scenario(*seed), *seed, &[]);
        if !result.passed() && !result.has_only_unknown_dequeues() {
            eprintln!("seed {seed}: {:?}", result.not_passed());
            return Some(result.describe());
        }
        result.remove_folder();
        None
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    println!("{} of {} seeds passed", seeds.len() - failures.len(), seeds.len());
    assert!(failures.is_empty(), "{} of {}:\n{}", failures.len(), seeds.len(), failures.join("\n"));
}

#[test]
fn checks_of_each_model_pass_without_a_bug() {
    assert_seeds_pass(MODELS.len() as u64);
}

mod long {
    use super::*;

    #[test]
    fn checks_pass_without_a_bug_for_any_seed() {
        assert_seeds_pass(20);
    }
}
