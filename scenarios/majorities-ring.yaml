# yaml-language-server: $schema=scenario.schema.json
#
# A partition in which every node still reaches a majority, but no two nodes reach the same one. Several nodes can win
# elections in turn. Transactions over several keys must stay strictly serializable.
#
# Run: firedrill run scenarios/majorities-ring.yaml
name: majorities-ring
description: Transactions stay serializable while every node sees a different majority.

# Five nodes of firedrill's embedded store, as local processes in three simulated datacenters. Nothing to install.
target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}        # dc1: n1 n2, dc2: n3 n4, dc3: n5

workload:
  client: store
  model: list-append            # transactions that append to and read several lists
  rate: 150/s
  keys: 10

faults:
  - at: 5s
    for: 10s
    inject: {partition: {majorities-ring: all}}

checks:
  - list-append
  - lost-writes: {at_most: 0}
  - convergence
  - recovery: {within: 8s, from: heal}
  - availability: {at_least: 20%}
