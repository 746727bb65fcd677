# yaml-language-server: $schema=../scenario.schema.json
#
# firedrill's embedded store loses three leaders in a row: the first one's pod is deleted, the second one's zone is cut
# off, and the third one is frozen.
#
# Needs a cluster with three zones that runs the store: kubectl apply -f scenarios/kubernetes/manifests/store.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# The store runs from the same image: set `image` in the manifest.
# Run: firedrill run scenarios/kubernetes/store-leader-lost.yaml --set target.kubernetes.agent_image=IMAGE
name: store-leader-lost
description: Three leaders are lost, each in another way, and no acknowledged write.
labels: {system: store}

target:
  kubernetes:
    namespace: default
    statefulset: store
    ports: {client: 7000, peer: 7001}
    agent_image: firedrill/agent:0.2.0

workload:
  client: store
  model: register
  rate: 200/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 5s, inject: {kill: {nodes: leader}}}
  - {at: 20s, for: 12s, inject: {datacenter-partition: {zone: leader}}}
  - {at: 42s, for: 12s, inject: {pause: {nodes: leader}}}

recover: 10s

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  - recovery: {within: 10s}
