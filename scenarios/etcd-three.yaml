# yaml-language-server: $schema=scenario.schema.json
#
# Three etcd nodes, one in each datacenter, lose their leader: first its process is killed, then the new leader is
# isolated.
#
# Needs `etcd` on the PATH (Debian: apt-get install etcd-server). The flags work with etcd 3.4, 3.5 and 3.6.
# Run: firedrill run scenarios/etcd-three.yaml
name: etcd-three
description: A killed etcd leader is replaced, and no acknowledged write is lost.
labels: {system: etcd}

requires: [etcd]                # without it, the drill is reported as skipped

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    # Each list item is one argument. The node binds to listen.PORT. The other nodes connect to address.PORT, a
    # firedrill proxy that injects the network faults.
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

workload:
  client: etcd
  model: register
  rate: 200/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 12s, inject: {kill: {nodes: leader}}}
  - {at: 27s, for: 12s, inject: {partition: {isolate: leader}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  # Followers start an election after 1 s to 2 s without a heartbeat (--election-timeout), and again after a split
  # vote. Without --pre-vote, which is off by default in 3.4, an isolated member keeps starting elections. When it
  # reconnects, its higher term deposes the leader, so the heal costs another election.
  - recovery: {within: 10s}
  - redundancy: {within: 30s}     # every member follows the same leader and has caught up
  - availability: {at_least: 30%}

blast_radius: {nodes: 1, zones: 1}
