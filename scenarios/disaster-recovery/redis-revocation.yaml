# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: Redis does not replicate its users. The replica refuses all that the primary has
# granted, so each of them would be locked out after a failover. The primary also forgets them when it restarts.
#
# Needs Redis (Debian: redis-server).
# Run: firedrill run scenarios/disaster-recovery/redis-revocation.yaml
name: redis-revocation
description: Redis keeps granted and revoked access on all nodes.
labels: {system: redis, expected: fail}

requires: [redis-server]

target:
  local:
    nodes: {primary: dc1, replica: dc2}
    command: [redis-server, --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}",
              --requirepass, drill, --masterauth, drill, --repl-diskless-sync-delay, "0"]
    ports: [client]

initialize:
  - run: [redis-cli, -u, "redis://default:drill@{nodes.replica.client}", replicaof, "{nodes.primary.client.host}",
          "{nodes.primary.client.port}"]

workload:
  client: {redis: {password: drill}}
  model: access
  rate: 50/s

faults:
  - {at: 6s, for: 2s, inject: {kill: {nodes: primary}}}

checks:
  - revocation: {within: 1s}

recover: 4s
