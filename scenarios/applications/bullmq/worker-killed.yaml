# yaml-language-server: $schema=../../scenario.schema.json
#
# A worker of BullMQ is killed while it has jobs. They return to the queue when their lease of 30 s has expired.
#
# Needs Redis and Node.js. Run it from the root of the repository:
#
#   npm install --prefix target/node bullmq express ioredis && export NODE_PATH=$PWD/target/node/node_modules
#   firedrill run scenarios/applications/bullmq/worker-killed.yaml
#
# If the worker acknowledges its jobs early, the drill fails: --set target.local.env.DEFECT=early-ack
name: worker-killed
description: Each accepted job is done, although its worker crashes.
labels: {system: bullmq}

requires: [node, redis-server]

target:
  local:
    groups:
      api: {command: [node, scenarios/applications/bullmq/notes.cjs, api, "{peers.redis}", "{listen.client}"]}
      worker: {ports: [], command: [node, scenarios/applications/bullmq/notes.cjs, worker, "{peers.redis}"]}
      redis:
        ports: [redis]
        command: [redis-server, --bind, "{listen.redis.host}", --port, "{listen.redis.port}", --dir, "{data}"]

workload:
  model: set
  rate: 20/s
  keys: 5
  timeout: 2s
  client:
    http:
      operations:
        insert: {post: "/lists/{key}", json: {text: "{value}"}}
        elements: {get: "/lists/{key}", values: "$[*]"}
      visible_within: 5s

faults:
  - {at: 5s, for: 3s, inject: {kill: {nodes: worker}}}

checks: [lost-writes]
