# yaml-language-server: $schema=../scenario.schema.json
#
# The primary is killed. Replication is asynchronous, so commits that it acknowledged but had not yet replicated are
# lost: at this rate, a few at most. Patroni promotes a replica only if its lag is below maximum_lag_on_failover.
#
# Needs Docker, and the images: scenarios/images/build etcd patroni
# Run: firedrill run scenarios/patroni/primary-killed-asynchronous.yaml
name: primary-killed-asynchronous
description: PostgreSQL under Patroni goes on after its primary was killed; the tail of its commits may be lost.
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
  - {at: 5s, for: 40s, inject: {kill: {nodes: leader}}}

checks:
  - lost-writes: {at_most: 20}
  - convergence
  # The leader key in etcd expires after 20 s (ttl). Only then can a replica take over.
  - recovery: {within: 35s}
  - availability: {at_least: 50%}

recover: 25s
blast_radius: {nodes: 1, zones: 1}
