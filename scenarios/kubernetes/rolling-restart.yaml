# yaml-language-server: $schema=../scenario.schema.json
#
# The members' pods are deleted gracefully and recreated, one after the other, under load.
#
# Needs a cluster with three zones that runs etcd: kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/rolling-restart.yaml --set target.kubernetes.agent_image=IMAGE
name: rolling-restart
description: A rolling restart costs no acknowledged write.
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
  - {at: 5s, for: 60s, inject: {rolling-restart: {nodes: all, down: 2s, pause: 8s}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - redundancy: {within: 60s}
  - availability: {at_least: 50%}

recover: 15s
