# yaml-language-server: $schema=../scenario.schema.json
#
# What the drills in this folder share.
labels: {system: etcd}

target:
  docker: {compose: compose.yaml, zone_label: dc, ports: {client: 2379, peer: 2380}}

workload:
  client: etcd
  model: register
  rate: 200/s
  keys: 20
  timeout: 1s

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
