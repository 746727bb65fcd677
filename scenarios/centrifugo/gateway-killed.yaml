# yaml-language-server: $schema=../scenario.schema.json
#
# Users send their messages to one node of Centrifugo, and receive them from two others. One of those is killed, which
# only the subscribers notice. node-killed.yaml says what this drill needs:
#
#   PATH=$PWD/target/centrifugo/bin:$PATH firedrill run scenarios/centrifugo/gateway-killed.yaml
#
# With a single gateway, each message is still accepted, and arrives in the end. But no user receives one while the
# gateway is down, and the drill fails:
#
#   --set target.local.groups.gateway.count=1
name: gateway-killed
description: Users receive messages again soon after a gateway dies.
labels: {system: centrifugo}

requires: [centrifugo, redis-server]

target:
  local:
    groups:
      api:
        command: &node [scenarios/centrifugo/centrifugo, "{listen.client.host}", "{listen.client.port}", "{peers.redis}"]
      gateway: {count: 2, command: *node}
      redis:
        ports: [redis]
        command: [redis-server, --bind, "{listen.redis.host}", --port, "{listen.redis.port}", --dir, "{data}"]

workload:
  model: messages
  group: gateway
  rate: 20/s
  keys: 2               # channels
  subscribers: 4        # for each channel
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
      publish:
        post: /api/publish
        group: api
        json: {channel: "room{key}", data: {text: "{value}"}}
        refused: $.error

faults:
  - {at: 6s, for: 8s, inject: {kill: {nodes: gateway/one}}}

checks:
  - recovery: {within: 5s}
