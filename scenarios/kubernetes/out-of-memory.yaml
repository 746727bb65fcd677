# yaml-language-server: $schema=../scenario.schema.json
#
# Redis reaches the memory limit of its container, and the kernel kills it. With an append-only file, it returns with
# all that it has acknowledged. With snapshots alone, as by default, it does not:
#   --set target.kubernetes.statefulset=redis-snapshots
#
# Needs the image of scenarios/images/build redis, and the servers:
#   kubectl apply -f scenarios/kubernetes/manifests/redis.yaml
# Needs the agent image where the cluster can pull it: firedrill image --tag IMAGE --push
# Run: firedrill run scenarios/kubernetes/out-of-memory.yaml --set target.kubernetes.agent_image=IMAGE
name: out-of-memory
description: Redis with an append-only file loses nothing in an OOM kill.
labels: {system: redis}

target:
  kubernetes:
    namespace: default
    statefulset: redis
    ports: {client: 6379}
    agent_image: firedrill/agent:0.2.0

workload: {client: redis, model: set, rate: 50/s, keys: 5}

faults:
  - {at: 5s, for: 5s, inject: {memory-stress: {nodes: all, oom: true}}}

checks:
  - lost-writes: {at_most: 0}
  # The kubelet may wait 10 s before it starts a container again.
  - recovery: {within: 20s}

recover: 10s
