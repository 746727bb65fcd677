# yaml-language-server: $schema=../scenario.schema.json
#
# One of two gateways of a WebSocket chat is killed. Its subscribers connect to the other one, and resume from a Redis
# stream after their last message.
#
# Needs Redis (Debian: redis-server), and two libraries for Python 3.15. Run it from the root of the repository:
#
#   python3 -m venv target/chat && . target/chat/bin/activate && pip install aiohttp redis
#   firedrill run scenarios/chat/gateway-killed.yaml
#
# With Redis publish/subscribe alone, subscribers miss the messages that are sent while they reconnect, and it fails:
#
#   firedrill run scenarios/chat/gateway-killed.yaml --set target.local.groups.gateway.command.4=pubsub
name: gateway-killed
description: Every acknowledged message of a chat reaches every subscriber, although a gateway dies.
labels: {system: chat}

requires: [python3, redis-server]

target:
  local:
    groups:
      gateway:
        count: 2
        command: [python3, scenarios/chat/gateway.py, "{listen.client}", "{peers.redis}", stream]
      redis:
        ports: [redis]
        command: [redis-server, --bind, "{listen.redis.host}", --port, "{listen.redis.port}", --dir, "{data}"]

workload:
  model: messages
  rate: 50/s
  keys: 5              # channels
  subscribers: 20      # for each channel
  client:
    websocket:
      url: "ws://{address}/rooms/{key}?after={cursor}"
      publish: {post: "/rooms/{key}/messages", json: {text: "{value}"}}
      receive: {value: "$.text", cursor: "$.id"}
faults:
  - {at: 10s, for: 12s, inject: {kill: {nodes: gateway/one}}}
checks:
  - delivery: {guarantee: at-least-once, order: publisher, within: 5s}
  - reconnect: {within: 10s}
