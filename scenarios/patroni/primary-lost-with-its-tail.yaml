# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: it shows how asynchronous replication loses data. The primary is isolated from its
# replicas for a few seconds and then killed. Nothing else has the commits that it acknowledged in between. A replica
# still takes over, because its lag is below maximum_lag_on_failover. The check `lost-writes` reports how many commits
# were lost and how old they are.
#
# Needs Docker, and the images: scenarios/images/build etcd patroni
# Run: firedrill run scenarios/patroni/primary-lost-with-its-tail.yaml
name: primary-lost-with-its-tail
description: PostgreSQL with asynchronous replication loses what it acknowledged and had not replicated.
labels: {system: patroni}

target:
  docker:
    compose: compose.yaml
    zone_label: dc
    services: [pg1, pg2, pg3]       # no faults for the etcd members, which store Patroni's leader key
    ports: {client: 5432}

workload:
  client: {postgres: {user: postgres, password: firedrill}}
  model: set
  rate: 100/s
  keys: 5
  timeout: 1s

faults:
  - {at: 5s, for: 6s, inject: {partition: {isolate: leader}}}
  - {at: 10s, for: 40s, inject: {kill: {nodes: leader}}}

checks:
  - lost-writes: {at_most: 0}
  - convergence
  # The leader key in etcd expires after 20 s (ttl). Only then can a replica take over.
  - recovery: {within: 35s}

recover: 25s
# Both faults hit the same node. But firedrill looks up the leader only when each fault starts, so the plan must allow
# for two different nodes.
blast_radius: {nodes: 2, zones: 2}
