# yaml-language-server: $schema=scenario.schema.json
#
# A follower is frozen (SIGSTOP): its connections stay open, but it does not answer, like a machine that is swapping
# heavily. The other four nodes are a healthy majority, so clients should hardly notice. After the heal, the frozen
# node must catch up and must not answer from its old state.
#
# Run: firedrill run scenarios/follower-paused.yaml
name: follower-paused
description: A frozen follower costs no availability worth the name, and catches up afterwards.

# Five nodes of firedrill's embedded store, as local processes in three simulated datacenters. Nothing to install.
target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}        # dc1: n1 n2, dc2: n3 n4, dc3: n5

workload:
  client: store
  model: counter
  rate: 200/s
  keys: 10

faults:
  - {at: 5s, for: 8s, inject: {pause: {nodes: follower}}}

checks:
  - counter
  - convergence
  - recovery: {within: 5s, from: heal}
  - availability: {at_least: 60%}

blast_radius: {nodes: 1}
