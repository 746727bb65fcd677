# yaml-language-server: $schema=../scenario.schema.json
#
# A Kubernetes node is drained as for maintenance: firedrill cordons it and evicts its etcd member. The member's pod
# stays pending until the node is uncordoned.
#
# Needs a cluster with three zones that runs etcd: kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/machine-drained.yaml --set target.kubernetes.agent_image=IMAGE
name: machine-drained
description: A member whose machine is maintained costs nobody anything.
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
  - {at: 5s, for: 20s, inject: {drain: {nodes: follower}}}

recover: 15s

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  - availability: {at_least: 95%}
