# yaml-language-server: $schema=../../scenario.schema.json
#
# The restore runs in a new container with the node's image and volumes.
#
# Needs Docker, and the image: scenarios/images/build etcd
# Run: firedrill run scenarios/disaster-recovery/docker/etcd.yaml
name: etcd
description: etcd is restored after the loss of its volume.
labels: {system: etcd}

target:
  docker: {compose: compose.yaml, profiles: [etcd], ports: {client: 2379}}

workload: {client: etcd, model: set, rate: 50/s, keys: 10}

backup:
  run: [etcdctl, snapshot, save, "{backups}/snapshot.db"]
  in: all
  every: 4s

faults:
  - at: 11s
    inject:
      disaster:
        nodes: all
        restore: [{run: [etcdctl, snapshot, restore, "{backups}/snapshot.db", --data-dir=data], in: all}]

checks:
  - data-loss: {at_most: 8s}
  - recovery: {within: 1m}

recover: 5s
