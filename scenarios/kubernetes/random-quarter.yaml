# yaml-language-server: $schema=../scenario.schema.json
#
# Random faults for 15 minutes. The seed determines every fault, its node and its time. The result contains the seed,
# and `--seed N` repeats the same plan. Two independent series of faults run at the same time; the blast radius
# prevents them from taking down the majority together.
#
# Needs a cluster with three zones that runs etcd: kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/random-quarter.yaml --set target.kubernetes.agent_image=IMAGE
name: random-quarter
description: A quarter of an hour of random trouble within the blast radius loses no acknowledged write.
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
  - every: 10s..30s             # pods and nodes
    from: 10s
    until: 14m
    for: 5s..20s
    choose:
      - kill: {nodes: one}
      - crash: {nodes: one}
      - stop: {nodes: leader}
      - pause: {nodes: one}
      - evict: {nodes: one}
      - drain: {nodes: one}
  - every: 10s..40s             # links
    from: 10s
    until: 14m
    for: 5s..20s
    choose:
      - partition: {isolate: one}
      - partition: {isolate: one, direction: from}
      - reset: {nodes: one}
      - dns: {nodes: one, answer: error}

duration: 15m
blast_radius: {nodes: 1}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  - availability: {at_least: 30%}
