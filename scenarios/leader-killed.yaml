# yaml-language-server: $schema=scenario.schema.json
#
# The leader is killed (SIGKILL), as in a crash or by the out-of-memory killer, and restarted 6 s later.
#
# Run: firedrill run scenarios/leader-killed.yaml
name: leader-killed
description: A killed leader is replaced within seconds, and nothing that was acknowledged is lost.

# Five nodes of firedrill's embedded store, as local processes in three simulated datacenters. Nothing to install.
target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}        # dc1: n1 n2, dc2: n3 n4, dc3: n5

workload:
  client: store
  model: register
  rate: 200/s
  keys: 20

faults:
  - {at: 5s, for: 6s, inject: {kill: {nodes: leader}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - recovery: {within: 5s}
  - redundancy: {within: 10s}     # every node is healthy and caught up again after the heal
  - availability: {at_least: 60%}

blast_radius: {nodes: 1}
