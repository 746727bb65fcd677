# yaml-language-server: $schema=scenario.schema.json
#
# Five etcd nodes in three datacenters lose the datacenter of their leader, and later split into a minority and a
# majority.
#
# Needs `etcd` on the PATH (Debian: apt-get install etcd-server). The flags work with etcd 3.4, 3.5 and 3.6.
# Run: firedrill run scenarios/etcd-five.yaml
name: etcd-five
description: etcd survives the loss of its leader's datacenter.
labels: {system: etcd}

requires: [etcd]                # without it, the drill is reported as skipped

target:
  local:
    zones: {dc1: 2, dc2: 2, dc3: 1}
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
  - {at: 5s, for: 12s, inject: {datacenter-loss: {zone: leader, how: dark}}}
  - {at: 29s, for: 12s, inject: {partition: {halves: [minority, majority]}}}

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  # Followers start an election after 1 s to 2 s without a heartbeat (--election-timeout), and again after a split
  # vote. Without --pre-vote, which is off by default in 3.4, an isolated member keeps starting elections. When it
  # reconnects, its higher term deposes the leader, so the heal costs another election.
  - recovery: {within: 10s}
  - availability: {at_least: 30%}

blast_radius: {nodes: 2, zones: 1}
