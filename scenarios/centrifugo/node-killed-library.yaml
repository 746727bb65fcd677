# yaml-language-server: $schema=../scenario.schema.json
#
# One of two nodes of Centrifugo is killed. The subscribers use its official JavaScript client, which connects to the
# other node and recovers by itself. So the drill also tests that library and its settings.
#
# Needs Redis, Go and Node.js. Run it from the root of the repository:
#
#   GOBIN=$PWD/target/centrifugo/bin go install github.com/centrifugal/centrifugo/v6@v6.9.1
#   npm install --prefix target/centrifugo centrifuge@5 ws && export NODE_PATH=$PWD/target/centrifugo/node_modules
#   PATH=$PWD/target/centrifugo/bin:$PATH firedrill run scenarios/centrifugo/node-killed-library.yaml
#
# Without a history, the drill fails: --set target.local.env.RECOVERY=false
name: node-killed-library
description: Every acknowledged message reaches every subscriber of the official client, although a node dies.
labels: {system: centrifugo}

requires: [centrifugo, node, redis-server]

target:
  local:
    env: {RECOVERY: "true"}
    groups:
      node:
        count: 2
        command: [scenarios/centrifugo/centrifugo, "{listen.client.host}", "{listen.client.port}", "{peers.redis}"]
      redis:
        ports: [redis]
        command: [redis-server, --bind, "{listen.redis.host}", --port, "{listen.redis.port}", --dir, "{data}"]

workload:
  model: messages
  rate: 20/s
  keys: 2               # channels
  subscribers: 4        # for each channel
  client: {exec: {command: [node, scenarios/centrifugo/client.cjs]}}

faults:
  - {at: 6s, for: 12s, inject: {kill: {nodes: node/one}}}

checks:
  - delivery: {guarantee: exactly-once, within: 5s, announced_gaps: 0}
  - reconnect: {within: 10s}
