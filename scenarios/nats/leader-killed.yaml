# yaml-language-server: $schema=../scenario.schema.json
#
# The leader of a JetStream stream with three replicas is killed. The other two nodes elect a new one, and subscribers
# resume after their last message.
#
# Needs NATS on the PATH (Debian: nats-server, in /usr/sbin).
#
#   firedrill run scenarios/nats/leader-killed.yaml
#
# Core NATS stores nothing, and has no leader. Subscribers miss the messages that are sent while they reconnect, and the
# drill fails:
#
#   firedrill run scenarios/nats/leader-killed.yaml --set workload.client=nats --set faults.0.inject.kill.nodes=one
name: leader-killed
description: JetStream delivers every acknowledged message, although the leader of the stream dies.
labels: {system: nats}

requires: [nats-server]

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    peers: "nats://{address.peer}"
    command: [nats-server, --name, "{name}", --addr, "{listen.client.host}", --port, "{listen.client.port}",
              --jetstream, --store_dir, "{data}", --cluster_name, drill, --cluster, "nats://{listen.peer}",
              --cluster_advertise, "{address.peer}", --routes, "{peers}"]

workload:
  client: {nats: {jetstream: {replicas: 3}}}
  model: messages
  rate: 100/s
  keys: 5               # subjects
  subscribers: 6        # for each subject
  # NATS 2.9 places one in three new consumers on the dead node, and never answers these requests. That is the same with
  # its own clients, so subscribers need many attempts.
  reconnect: {max_backoff: 250ms}

faults:
  - {at: 5s, for: 35s, inject: {kill: {nodes: leader}}}

checks:
  - delivery: {guarantee: at-least-once, order: publisher, within: 10s}
  - reconnect: {within: 30s}

blast_radius: {nodes: 1}
