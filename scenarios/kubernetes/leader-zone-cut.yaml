# yaml-language-server: $schema=../scenario.schema.json
#
# The leader's zone is cut off from the other zones and from the clients.
#
# Needs a cluster with three zones that runs etcd: kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/leader-zone-cut.yaml --set target.kubernetes.agent_image=IMAGE
name: leader-zone-cut
description: etcd elects another leader while its zone is cut off, and heals.
labels: {system: etcd}

target:
  kubernetes:
    namespace: default
    selector: app=etcd
    ports: {client: 2379, peer: 2380}
    agent_image: firedrill/agent:0.2.0

workload:
  client: etcd
  model: register
  rate: 200/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 15s, inject: {datacenter-loss: {zone: leader, how: cut}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  # Followers start an election after 1 s to 2 s without a heartbeat (election-timeout), and again after a split vote.
  - recovery: {within: 10s}
  - availability: {at_least: 40%}

recover: 15s
blast_radius: {nodes: 1, zones: 1}
