# yaml-language-server: $schema=../scenario.schema.json
#
# The connections of a Socket.IO server are reset. Its clients resume with their session and their last offset.
#
# Needs Node.js and Socket.IO. Run it from the root of the repository:
#
#   npm install --prefix target/socketio socket.io@4 && export NODE_PATH=$PWD/target/socketio/node_modules
#   firedrill run scenarios/socketio/connections-reset.yaml
#
# Without connection state recovery, messages have no offset. Clients miss those that are sent while they reconnect,
# and the drill fails:
#
#   firedrill run scenarios/socketio/connections-reset.yaml --set target.local.command.3=plain \
#     --set 'workload.client.websocket.receive={}' --set workload.client.websocket.replies.0.send=40
name: connections-reset
description: Socket.IO delivers every acknowledged message, although its connections break.
labels: {system: socketio}

requires: [node]

target:
  local:
    nodes: {chat: dc1}
    ports: [client]
    command: [node, scenarios/socketio/server.cjs, "{listen.client}", recovery]

workload:
  model: messages
  rate: 20/s
  keys: 2               # rooms
  subscribers: 4        # for each room
  reconnect: {backoff: 1s, max_backoff: 5s}
  client:
    websocket:
      url: "ws://{address}/socket.io/?EIO=4&transport=websocket"
      replies:
        - {to: {contains: '"pingInterval"'}, send: '40{"pid":"{pid}","offset":"{cursor}"}'}
        - {to: {contains: '40{"sid"'}, capture: {pid: $.pid}, send: '421["join","{key}"]'}
        - {to: {equals: "2"}, send: "3"}
      confirm: {contains: "431["}
      publish: {frame: '42{id}["say","{key}","{value}"]', ack: {contains: "43{id}["}}
      receive: {value: "$[1]", cursor: "$[2]"}

faults:
  - {at: 5s, for: 1s, inject: {reset: {nodes: chat}}}

checks:
  - delivery: {guarantee: exactly-once, within: 5s}
  - reconnect: {within: 10s, from: heal}
