# yaml-language-server: $schema=../../scenario.schema.json
#
# The latest snapshot of a running Redis is restored into another pod. Nothing is destroyed.
#
# Needs kubectl, and the server: kubectl apply -f scenarios/disaster-recovery/kubernetes/manifest.yaml
# Run: firedrill run scenarios/disaster-recovery/kubernetes/redis-copy.yaml
name: redis-copy
description: The snapshot of a running Redis can be restored.
labels: {system: redis}

requires: [kubectl]

target:
  kubernetes: {namespace: default, statefulset: redis, ports: {client: 6379}}

workload: {client: redis, model: set, rate: 20/s, keys: 5}

backup: {run: [redis-cli, save], in: all, every: 4s}

faults:
  - at: 11s
    inject:
      restore-copy:
        run: [./copy, default]
        into: {kubernetes: {namespace: default, pods: [redis-copy], ports: {client: 6379}}}
        cleanup: [kubectl, --namespace, default, delete, pod, redis-copy, --ignore-not-found, --now]

checks:
  - data-loss: {at_most: 8s}
  - recovery: {within: 2m}

recover: 2s
