# A drill through a client program of your own. It runs as it is, against a small chat server. The paths of both
# commands start at the folder in which you run firedrill.
#
#   firedrill try    shows the lines and the errors of the client
#   firedrill run    runs the drill
#
# docs/exec-client.md describes the client's methods, and docs/messages.md the checks.
name: chat-killed
description: Every acknowledged message reaches every subscriber, although the server is killed.

requires: [PROGRAM]

# Replace it with your system: local processes, a Compose file, or pods.
target:
  local:
    nodes: {chat: dc1}
    ports: [client]
    command: [PROGRAM, SERVER_FILE, "{listen.client.host}", "{listen.client.port}", "{data}"]

workload:
  client: {exec: {command: [PROGRAM, CLIENT_FILE]}}
  model: messages
  rate: 20/s
  keys: 4           # rooms; with `conversations: direct`, recipients
  subscribers: 2    # for each room, or devices of each recipient

faults:
  - {at: 5s, for: 2s, inject: {kill: {nodes: chat}}}

checks:
  - delivery: {guarantee: at-least-once, within: 5s}
  - reconnect: {within: 10s, from: heal}
