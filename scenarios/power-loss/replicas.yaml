# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: three replicas that do not sync lose writes if all lose power at once.
#
# Needs root.
# Run: firedrill run scenarios/power-loss/replicas.yaml
# They survive the loss of one: --set faults.0.inject.power-loss.nodes=leader
name: replicas
description: Replication alone keeps all acknowledged writes in a power loss.
labels: {system: store, expected: fail}

target:
  local: {zones: {dc1: 3}, bugs: [no-fsync]}

workload: {client: store, model: set, rate: 100/s, keys: 5}

faults:
  - {at: 6s, for: 1s, inject: {power-loss: {nodes: all}}}

checks:
  - lost-writes

recover: 6s
