# yaml-language-server: $schema=../scenario.schema.json
#
# Three etcd members are upgraded from 3.4 to 3.5, one after the other. etcd allows no downgrade once all members have
# the new version, so there is no rollback.
#
# Needs Debian's etcd-server, and Go for the newer version. Run it from the root of the repository:
#
#   scenarios/deploy/build-etcd
#   firedrill run scenarios/deploy/etcd.yaml
name: etcd-upgrade
description: A rolling upgrade of etcd loses no acknowledged write.
labels: {system: etcd}

requires: [etcd, target/new-etcd/etcd]

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    command: [etcd]
    env:
      ETCD_NAME: "{name}"
      ETCD_DATA_DIR: "{data}"
      ETCD_LISTEN_CLIENT_URLS: "http://{listen.client}"
      ETCD_ADVERTISE_CLIENT_URLS: "http://{address.client}"
      ETCD_LISTEN_PEER_URLS: "http://{listen.peer}"
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://{address.peer}"
      ETCD_INITIAL_CLUSTER: "{peers}"
    peers: "{name}=http://{address.peer}"

workload: {client: etcd, model: register, rate: 100/s, keys: 20, timeout: 1s}

faults:
  - {at: 8s, inject: {deploy: {command: [target/new-etcd/etcd], rollback: false}}}

checks:
  - linearizable
  - lost-writes
  - convergence

blast_radius: {nodes: 1}
