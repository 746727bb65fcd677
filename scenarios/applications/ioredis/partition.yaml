# yaml-language-server: $schema=../../scenario.schema.json
#
# Each datacenter has an API server and a Redis server. dc2 has the replica, so its users write in dc1. During a
# partition they cannot, and nothing is lost. switchover.yaml says what it needs:
#
#   firedrill run scenarios/applications/ioredis/partition.yaml
#
# If the team promotes the replica, both sides accept writes, and the failback loses those of dc2:
#
#   --set 'faults.0.failover=[{run: [redis-cli, -u, "redis://{nodes.db2.redis}", replicaof, "no", one]}]'
name: partition
description: A partition between the datacenters loses no note, and does not disturb the east.
labels: {system: ioredis}

requires: [node, redis-server, redis-cli]

target:
  local:
    groups:
      api:
        zones: {dc1: 1, dc2: 1}
        command: [node, scenarios/applications/ioredis/regional.cjs, "{listen.client}", "{zone_peers.db}",
                  "{nodes.db1.redis}"]
      db:
        zones: {dc1: 1, dc2: 1}
        ports: [redis]
        command: [redis-server, --bind, "{listen.redis.host}", --port, "{listen.redis.port}", --dir, "{data}",
                  --repl-diskless-sync-delay, "0", --protected-mode, "no"]
links:
  - {between: [dc1, dc2], latency: 20ms}

initialize:
  - run: &follow [redis-cli, -u, "redis://{nodes.db2.redis}", replicaof, "{nodes.db1.redis.host}", "{nodes.db1.redis.port}"]

workload:
  model: set
  rate: 40/s
  keys: 5
  regions: {east: [dc1], west: [dc2]}
  client:
    http:
      operations:
        insert: {post: "/lists/{key}", json: {text: "{value}"}}
        elements: {get: "/lists/{key}", values: "$[*]"}

faults:
  - at: 5s
    for: 8s
    inject: {datacenter-partition: {zone: dc1}}
    failback: [{name: demote dc2, run: *follow}]

checks:
  - lost-writes: {wait: 15s}
  - convergence
  - availability: {at_least: 99%, region: east}
