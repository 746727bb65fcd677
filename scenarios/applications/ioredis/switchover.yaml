# yaml-language-server: $schema=../../scenario.schema.json
#
# Redis hands the role of the primary to its replica. The old primary keeps its connections, and refuses their writes.
#
# Needs Redis and Node.js. Run it from the root of the repository:
#
#   npm install --prefix target/node express ioredis && export NODE_PATH=$PWD/target/node/node_modules
#   firedrill run scenarios/applications/ioredis/switchover.yaml
#
# An application that stays with the old primary fails the drill: --set target.local.env.DEFECT=stays
name: switchover
description: The application follows a planned switchover of Redis.
labels: {system: ioredis}

requires: [node, redis-server, redis-cli]

target:
  local:
    groups:
      api: {command: [node, scenarios/applications/ioredis/server.cjs, "{listen.client}", "{peers.db}"]}
      db:
        count: 2
        ports: [redis]
        command: [redis-server, --bind, "{listen.redis.host}", --port, "{listen.redis.port}", --dir, "{data}",
                  --replica-announce-ip, "{address.redis.host}", --replica-announce-port, "{address.redis.port}",
                  --repl-diskless-sync-delay, "0", --protected-mode, "no"]
groups:
  db: {port: redis, client: redis}

initialize:
  - run: [redis-cli, -u, "redis://{nodes.db2.redis}", replicaof, "{nodes.db1.redis.host}", "{nodes.db1.redis.port}"]

workload:
  model: set
  rate: 40/s
  keys: 5
  client:
    http:
      operations:
        insert: {post: "/lists/{key}", json: {text: "{value}"}}
        elements: {get: "/lists/{key}", values: "$[*]"}

faults:
  - at: 5s
    inject:
      switchover: {moves: db/leader, steps: [redis-cli, -e, -u, "redis://{db/leader.redis}", failover]}

checks:
  - lost-writes
  - recovery: {within: 5s}
