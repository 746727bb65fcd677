# yaml-language-server: $schema=scenario.schema.json
#
# Random faults for one minute. The seed determines every fault, its node and its time. The result contains the seed,
# and `--seed N` repeats the same plan. Two independent series of faults run at the same time. The blast radius
# prevents them from taking down the majority: a fault that would exceed it is left out of the plan.
#
# Run: firedrill run scenarios/random-hour-in-small.yaml
name: random-hour-in-small
description: A minute of random trouble within the blast radius loses no acknowledged write.

# Five nodes of firedrill's embedded store, as local processes in three simulated datacenters. Nothing to install.
target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}        # dc1: n1 n2, dc2: n3 n4, dc3: n5

workload:
  client: store
  model: register
  rate: 200/s
  keys: 20

faults:
  - every: 2s..5s               # processes
    from: 4s
    until: 48s
    for: 1s..4s
    choose:
      - kill: {nodes: one}
      - stop: {nodes: leader}
      - pause: {nodes: one}
      - restart: {nodes: follower}
  - every: 2s..6s               # links
    from: 4s
    until: 48s
    for: 1s..5s
    choose:
      - partition: {isolate: one}
      - partition: {isolate: one, direction: from}
      - latency: {nodes: one, latency: 50ms, jitter: 20ms}
      - reset: {nodes: one}

recover: 12s

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - availability: {at_least: 30%}

blast_radius: {nodes: 2}
