# yaml-language-server: $schema=../scenario.schema.json
#
# Redis is restored from a snapshot that is taken every 4 s.
#
# Needs Redis (Debian: redis-server).
# Run: firedrill run scenarios/disaster-recovery/redis-restore.yaml
name: redis-restore
description: Redis is restored from its latest snapshot.
labels: {system: redis}

requires: [redis-server]

target:
  local:
    nodes: {db: dc1}
    command: [redis-server, --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}",
              --repl-diskless-sync-delay, "0", --appendonly, "no"]
    ports: [client]

workload: {client: redis, model: set, rate: 50/s, keys: 5}

backup: {run: [./backup.sh, "{backups}", "{listen.client.host}", "{listen.client.port}"], every: 4s}

faults:
  - at: 11s
    inject:
      disaster: {nodes: all, restore: [./restore.sh, "{backups}", "{data}"]}

checks:
  - data-loss: {at_most: 8s}
  - recovery: {within: 30s}
  - set

recover: 4s
