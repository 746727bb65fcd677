# yaml-language-server: $schema=scenario.schema.json
#
# The nodes are restarted one after the other, as in an upgrade. Each is down for 1 s, and the next one follows after 4
# s. No message may be lost, duplicated or reordered.
#
# Run: firedrill run scenarios/rolling-restart.yaml
name: rolling-restart
description: An upgrade, one node after the other, loses, doubles and reorders no message.

# Five nodes of firedrill's embedded store, as local processes in three simulated datacenters. Nothing to install.
target:
  local: {zones: {dc1: 2, dc2: 2, dc3: 1}}        # dc1: n1 n2, dc2: n3 n4, dc3: n5

workload:
  client: store
  model: log                    # messages are appended, and read from an offset
  rate: 200/s
  keys: 5

faults:
  - at: 5s
    for: 30s                    # long enough for five restarts of 1 s and four pauses of 4 s
    inject: {rolling-restart: {nodes: all, down: 1s, pause: 4s}}

checks:
  - log
  - lost-writes: {at_most: 0}
  - convergence
  - recovery: {within: 4s}
  - availability: {at_least: 60%}

blast_radius: {nodes: 1}
