# yaml-language-server: $schema=../scenario.schema.json
#
# No sync of the leader returns. It sends no heartbeats then, so the others elect a new leader. The pods keep running,
# and need no preparation.
#
# Needs a cluster with three zones that runs etcd: kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/leader-disk-hangs.yaml --set target.kubernetes.agent_image=IMAGE
name: leader-disk-hangs
description: An etcd leader whose disk hangs is replaced.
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
  rate: 50/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 20s, inject: {disk-stall: {nodes: leader}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - recovery: {within: 10s}

recover: 10s
