# yaml-language-server: $schema=../scenario.schema.json
#
# Five etcd members in three datacenters lose the datacenter of their leader. The other members elect a new leader.
#
# Needs Docker, and the image: scenarios/images/build etcd
# Run: firedrill run scenarios/etcd/leader-datacenter-loss.yaml
name: leader-datacenter-loss
description: etcd survives the loss of its leader's datacenter, and no acknowledged write is lost.
labels: {system: etcd}

target:
  docker: {compose: compose.yaml, zone_label: dc, ports: {client: 2379, peer: 2380}}

workload:
  client: etcd
  model: register
  rate: 200/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 15s, inject: {datacenter-loss: {zone: leader, how: dark}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  # Followers start an election after 1 s to 2 s without a heartbeat (election-timeout), and again after a split vote.
  - recovery: {within: 10s}
  - redundancy: {within: 60s}     # both lost members are listed, healthy and caught up again
  - availability: {at_least: 50%}

recover: 15s
blast_radius: {nodes: 2, zones: 1}
