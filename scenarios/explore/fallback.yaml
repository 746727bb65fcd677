# yaml-language-server: $schema=../scenario.schema.json
#
# A defect that needs two faults at once. While its database is away, the gateway stores messages in a spool. While both
# are away, it acknowledges them nevertheless. Needs Python and Redis. Run it from the root of the repository:
#
#   firedrill explore scenarios/explore/fallback.yaml --budget 5m --jobs 4
name: fallback
description: No acknowledged message is lost.

requires: [python3, redis-server]

target:
  local:
    groups:
      gateway:
        count: 1
        command: [python3, scenarios/explore/fallback_gateway.py, "{listen.client}",
                  "{nodes.db1.client}", "{nodes.spool1.client}"]
      db: &redis
        count: 1
        command: [redis-server, --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}",
                  --appendonly, "yes", --protected-mode, "no"]
      spool: *redis
      # These have nothing to do with messages.
      sessions: *redis
      statistics: *redis

workload:
  group: gateway
  model: set
  rate: 30/s
  keys: 2
  client:
    http:
      operations:
        insert: {post: "/{key}/{value}"}
        elements: {get: "/{key}", values: "$[*]"}

checks: [{lost-writes: {wait: 5s}}]

explore: {for: 1s..3s, nodes: [db, spool, sessions, statistics]}
recover: 2s
