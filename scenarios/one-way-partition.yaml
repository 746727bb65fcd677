# yaml-language-server: $schema=scenario.schema.json
#
# A network can fail in one direction only. Messages from the leader to the other nodes are lost; messages from them to
# the leader still arrive. The other nodes must elect a new leader, and the old one must step down.
#
# Run: firedrill run scenarios/one-way-partition.yaml
name: one-way-partition
description: A leader that is not heard any more is replaced, though it hears everybody.

# Five nodes of firedrill's embedded store, as local processes in three simulated datacenters. Nothing to install.
target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}        # dc1: n1 n2, dc2: n3 n4, dc3: n5

workload:
  client: store
  model: set
  rate: 200/s
  keys: 10

faults:
  - at: 5s
    for: 10s
    inject: {partition: {isolate: leader, direction: to}}   # to: only messages from the leader are lost

checks:
  - set
  - lost-writes: {at_most: 0}
  - convergence
  - recovery: {within: 5s, from: heal}
  - availability: {at_least: 30%}

blast_radius: {nodes: 1}
