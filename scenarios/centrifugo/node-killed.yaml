# yaml-language-server: $schema=../scenario.schema.json
#
# One of two nodes of Centrifugo is killed. Its subscribers connect to the other one, and recover from their last
# offset. node-killed-library.yaml is the same drill through Centrifugo's own client.
#
# Needs Redis and Go. Run it from the root of the repository:
#
#   GOBIN=$PWD/target/centrifugo/bin go install github.com/centrifugal/centrifugo/v6@v6.9.1
#   PATH=$PWD/target/centrifugo/bin:$PATH firedrill run scenarios/centrifugo/node-killed.yaml
#
# Without a history, messages have no offset, and the drill fails:
#
#   --set target.local.env.RECOVERY=false --set 'workload.client.websocket.receive={}' \
#     --set 'workload.client.websocket.send.1.subscribe={channel: "room{key}"}'
name: node-killed
description: Every acknowledged message reaches every subscriber, although a node dies.
labels: {system: centrifugo}

requires: [centrifugo, redis-server]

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
  reconnect: {backoff: 1s, max_backoff: 2s}
  client:
    websocket:
      url: "ws://{address}/connection/websocket"
      send:
        - {id: 1, connect: {}}
        - {id: 2, subscribe: {channel: "room{key}", recover: true, offset: "{cursor}", epoch: "{epoch}"}}
      confirm: $.subscribe
      replies:
        - {to: $.subscribe, capture: {epoch: $.subscribe.epoch}}
        - {to: {equals: "{}"}, send: "{}"}
      receive: {value: $..data.text, cursor: $..offset, first_cursor: 0}
      gap: "$[?@.was_recovering && !@.recovered]"
      publish: {post: /api/publish, json: {channel: "room{key}", data: {text: "{value}"}}, refused: $.error}

faults:
  - {at: 6s, for: 12s, inject: {kill: {nodes: node/one}}}

checks:
  - delivery: {guarantee: exactly-once, within: 5s, announced_gaps: 0}
  - reconnect: {within: 10s}
