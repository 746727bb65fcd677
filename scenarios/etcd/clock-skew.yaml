# yaml-language-server: $schema=../scenario.schema.json
#
# The leader's clock is set back by an hour, then a follower's clock is set forward by a year. etcd measures time with
# the monotonic clock, so clients must not notice.
#
# Needs Docker on x86-64, and the image: scenarios/images/build etcd
# Run: firedrill run scenarios/etcd/clock-skew.yaml
name: clock-skew
description: etcd does not care what time it is.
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
  - {at: 5s, for: 8s, inject: {clock-skew: {nodes: leader, offset: -1h}}}
  - {at: 18s, for: 8s, inject: {clock-skew: {nodes: follower, offset: +365days}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - recovery: {within: 3s}
  - availability: {at_least: 99%}

blast_radius: {nodes: 1, zones: 1}
