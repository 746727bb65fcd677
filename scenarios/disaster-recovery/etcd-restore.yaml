# yaml-language-server: $schema=../scenario.schema.json
#
# All three members of etcd lose their data, and are restored from one snapshot.
#
# Needs etcd and etcdctl 3.4 or 3.5 (Debian: etcd-server, etcd-client). With 3.6, restore with etcdutl.
# Run: firedrill run scenarios/disaster-recovery/etcd-restore.yaml
name: etcd-restore
description: An etcd cluster is restored from its latest snapshot.
labels: {system: etcd}

requires: [etcd, etcdctl]

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    command:
      - etcd
      - --name={name}
      - --data-dir={data}/etcd
      - --listen-client-urls=http://{listen.client}
      - --advertise-client-urls=http://{address.client}
      - --listen-peer-urls=http://{listen.peer}
      - --initial-advertise-peer-urls=http://{address.peer}
      - --initial-cluster={peers}
    peers: "{name}=http://{address.peer}"

workload: {client: etcd, model: set, rate: 50/s, keys: 20}

backup:
  run: [etcdctl, "--endpoints={nodes.n1.client}", snapshot, save, "{backups}/snapshot.db"]
  every: 4s

faults:
  - at: 11s
    inject:
      disaster:
        nodes: all
        restore: [etcdctl, snapshot, restore, "{backups}/snapshot.db", "--name={name}", "--data-dir={data}/etcd",
                  "--initial-cluster={peers}", "--initial-advertise-peer-urls=http://{address.peer}"]

checks:
  - data-loss: {at_most: 8s}
  - recovery: {within: 30s}
  - convergence

recover: 4s
