# yaml-language-server: $schema=../scenario.schema.json
#
# Each datacenter has a broker for its own users. A bridge carries the messages across, and queues them during a
# partition. Needs Mosquitto on the PATH. Run it from the root of the repository:
#
#   firedrill run scenarios/mosquitto/bridge.yaml
#
# A bridge with a clean session loses them: --set 'target.local.groups.west.command.5=cleansession true'
name: bridge
description: Two bridged brokers deliver every message after a partition.
labels: {system: mosquitto}

requires: [mosquitto]

target:
  local:
    groups:
      east:
        zones: {dc1: 1}
        command: [scenarios/mosquitto/broker, "{data}", "{listen.client}"]
      west:
        zones: {dc2: 1}
        command: [scenarios/mosquitto/broker, "{data}", "{listen.client}", connection east, "address {peers.east}",
                  cleansession false, "topic # both 1", keepalive_interval 5, restart_timeout 1]
links:
  - {between: [dc1, dc2], latency: 20ms}

workload:
  client: {mqtt: {qos: 1, persistent: true}}
  model: messages
  rate: 20/s
  keys: 3
  regions: {east: [dc1], west: [dc2]}

faults:
  - {at: 5s, for: 15s, inject: {datacenter-partition: {zone: dc1}}}

checks:
  - delivery: {within: 15s, from: heal, order: none}
  - availability: {at_least: 99%}
