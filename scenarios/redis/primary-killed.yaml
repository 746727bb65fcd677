# yaml-language-server: $schema=../scenario.schema.json
#
# The primary is killed together with its Sentinel. The other two Sentinels promote a replica. Replication is
# asynchronous, so the last writes that the primary acknowledged may be lost. At this rate these are a few at most; a
# check that allows none would fail occasionally.
#
# Needs Docker, and the image: scenarios/images/build redis
# Run: firedrill run scenarios/redis/primary-killed.yaml
name: primary-killed
description: Redis with Sentinel goes on within seconds after its primary was killed.
labels: {system: redis}

target:
  docker: {compose: compose.yaml, zone_label: dc, ports: {client: 6379, sentinel: 26379}}

workload:
  client: redis
  model: set
  rate: 200/s
  keys: 5
  timeout: 500ms

faults:
  - {at: 5s, for: 15s, inject: {kill: {nodes: leader}}}

checks:
  - lost-writes: {at_most: 20}
  - convergence
  # The Sentinels wait 2 s for the primary (down-after), agree that it is down, and promote a replica.
  - recovery: {within: 10s}
  - availability: {at_least: 70%}

recover: 20s
blast_radius: {nodes: 1, zones: 1}
