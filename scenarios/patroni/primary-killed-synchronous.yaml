# yaml-language-server: $schema=../scenario.schema.json
#
# The primary is killed. Replication is synchronous, so the standby that takes over has every acknowledged commit.
#
# Needs Docker, and the images: scenarios/images/build etcd patroni
# Run: firedrill run scenarios/patroni/primary-killed-synchronous.yaml
name: primary-killed-synchronous
description: Synchronous PostgreSQL under Patroni loses no acknowledged commit with its primary.
labels: {system: patroni}

target:
  docker:
    compose: compose-synchronous.yaml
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
  - {at: 5s, for: 50s, inject: {kill: {nodes: leader}}}

checks:
  - lost-writes: {at_most: 0}
  - convergence
  # The leader key in etcd expires after 20 s (ttl). Only then can a replica take over. It acknowledges commits after
  # Patroni has made the other replica its synchronous standby.
  - recovery: {within: 45s}
  - availability: {at_least: 40%}

recover: 25s
blast_radius: {nodes: 1, zones: 1}
