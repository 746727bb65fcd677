# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: by default, JetStream syncs its messages every two minutes.
#
# Needs root, and NATS 2.10 or newer. Run it from the root of the repository:
#   firedrill run scenarios/power-loss/nats.yaml
# With the safe setting, it passes: --set target.local.env.SYNC_INTERVAL=always
name: nats
description: JetStream keeps all acknowledged messages in a power loss.
labels: {system: nats, expected: fail}

requires: [nats-server]

target:
  local:
    nodes: {db: dc1}
    command: [nats-server, --config, scenarios/power-loss/nats.conf, --addr, "{listen.client.host}",
              --port, "{listen.client.port}", --store_dir, "{data}"]
    env: {SYNC_INTERVAL: '"2m"'}
    ports: [client]

workload: {client: {nats: {jetstream: {replicas: 1}}}, model: messages, rate: 50/s, keys: 2, subscribers: 1}

faults:
  - {at: 6s, for: 1s, inject: {power-loss: {nodes: all}}}

checks:
  - delivery: {guarantee: at-least-once}

recover: 6s
