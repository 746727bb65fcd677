# yaml-language-server: $schema=../scenario.schema.json
#
# DNS lookups of the members' names fail for 20 s. Existing connections continue to work; new ones fail.
#
# Needs a cluster with three zones that runs etcd: kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/dns-gone.yaml --set target.kubernetes.agent_image=IMAGE
name: dns-gone
description: etcd does not need its names while it is connected.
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
  - {at: 5s, for: 20s, inject: {dns: {nodes: all, answer: error}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  - availability: {at_least: 99%}

recover: 15s
