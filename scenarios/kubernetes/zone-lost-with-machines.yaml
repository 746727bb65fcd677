# yaml-language-server: $schema=../scenario.schema.json
#
# The leader's zone is lost with its nodes: firedrill kills the etcd pods there, and no replacement starts before the
# heal. To power off the nodes instead, set the target's `node_commands`.
#
# Needs a cluster with three zones that runs etcd: kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/zone-lost-with-machines.yaml --set target.kubernetes.agent_image=IMAGE
name: zone-lost-with-machines
description: Two zones of three go on, and the third loses nothing.
labels: {system: etcd}

target:
  kubernetes:
    namespace: default
    statefulset: etcd
    ports: {client: 2379, peer: 2380}
    agent_image: firedrill/agent:0.2.0

workload:
  client: etcd
  model: register
  rate: 200/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 20s, inject: {datacenter-loss: {zone: leader, how: nodes}}}

recover: 15s

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  - recovery: {within: 10s}
  - availability: {at_least: 50%}
