# yaml-language-server: $schema=scenario.schema.json
#
# Several faults at once: while one node is down, the network gets slow, and then the leader freezes. All active faults
# apply to a node together, and each one is healed on its own.
#
# Run: firedrill run scenarios/overlapping-faults.yaml
name: overlapping-faults
description: Several troubles at once, but a majority lives - no acknowledged write is lost.

# Five nodes of firedrill's embedded store, as local processes in three simulated datacenters. Nothing to install.
target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}        # dc1: n1 n2, dc2: n3 n4, dc3: n5

workload:
  client: store
  model: register
  rate: 200/s
  keys: 20

faults:
  - {at: 5s, for: 12s, inject: {kill: {nodes: n5}}}
  - {at: 8s, for: 12s, inject: {latency: {nodes: all, latency: 20ms, jitter: 5ms}}}
  - {at: 11s, for: 4s, inject: {pause: {nodes: leader}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - recovery: {within: 6s, from: heal}
  - availability: {at_least: 40%}
