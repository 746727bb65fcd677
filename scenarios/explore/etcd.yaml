# yaml-language-server: $schema=../scenario.schema.json
#
# Needs `etcd` on the PATH. Run: firedrill explore scenarios/explore/etcd.yaml --budget 10m
name: etcd
description: No fault makes etcd lose a write, or answer with an old value.
labels: {system: etcd}

requires: [etcd]

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    command:
      - etcd
      - --name={name}
      - --data-dir={data}
      - --listen-client-urls=http://{listen.client}
      - --advertise-client-urls=http://{address.client}
      - --listen-peer-urls=http://{listen.peer}
      - --initial-advertise-peer-urls=http://{address.peer}
      - --initial-cluster={peers}
      - --initial-cluster-state=new
      - --initial-cluster-token=firedrill
    peers: "{name}=http://{address.peer}"
    ready: {port: client, timeout: 30s}

workload: {client: etcd, model: register, rate: 50/s, keys: 5}

checks:
  - linearizable
  - lost-writes
  - recovery: {within: 15s, from: heal}
