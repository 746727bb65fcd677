# yaml-language-server: $schema=scenario.schema.json
#
# Four faults against three etcd members in three zones: the leader is killed, a follower is frozen, the leader is
# isolated, and a whole zone is lost. No acknowledged write may be lost. The same drill runs on three targets:
#
# - local processes; needs `etcd` on the PATH:
#     firedrill run scenarios/etcd-anywhere.yaml
# - containers; needs Docker:
#     scenarios/images/build etcd
#     firedrill run scenarios/etcd-anywhere.yaml --target docker
# - pods; needs a cluster with three zones, and the agent image where the cluster can pull it:
#     kubectl apply -f scenarios/kubernetes/manifests/etcd.yaml
#     firedrill run scenarios/etcd-anywhere.yaml --target kubernetes
name: etcd-anywhere
description: etcd loses its leader, a follower's time, a link and a zone, and no acknowledged write.
labels: {system: etcd}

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
      - --pre-vote=true
    peers: "{name}=http://{address.peer}"
    ready: {port: client, timeout: 30s}

targets:
  - docker: {compose: etcd/compose-three.yaml, zone_label: dc, ports: {client: 2379, peer: 2380}}
  - kubernetes:
      namespace: default
      statefulset: etcd
      ports: {client: 2379, peer: 2380}
      agent_image: firedrill/agent:0.2.0

workload:
  client: etcd
  model: register
  rate: 100/s
  keys: 20
  timeout: 1s

faults:
  - {at: 5s, for: 12s, inject: {kill: {nodes: leader}}}
  - {at: 25s, for: 12s, inject: {pause: {nodes: follower}}}
  - {at: 42s, for: 12s, inject: {partition: {isolate: leader}}}
  - {at: 61s, for: 12s, inject: {datacenter-loss: {zone: one, how: nodes}}}

recover: 15s

checks:
  - linearizable
  - lost-writes: {at_most: 0}
  - convergence
  - recovery: {within: 10s}
  - redundancy: {within: 60s}
  - availability: {at_least: 50%}

blast_radius: {nodes: 1, zones: 1}
