# yaml-language-server: $schema=../scenario.schema.json
#
# Messages that were redacted stay erased when Synapse and its database are killed.
#
# Needs the same as primary-lost.yaml. Run: firedrill run scenarios/matrix/redaction.yaml
name: redaction
description: Matrix Synapse never shows a redacted message again.
labels: {system: matrix}

requires: [synapse_homeserver, psql]

target:
  local:
    groups:
      synapse:
        command: [scenarios/matrix/synapse, "{data}", "{listen.client}", "{peers.db}"]
        ready: {timeout: 90s}
      db:
        ports: [sql]
        command: [scenarios/matrix/postgres, "{data}", "{listen.sql}", asynchronous]

workload:
  model: set
  rate: 5/s
  keys: 2
  timeout: 3s
  client:
    http:
      url: "http://{address}/_matrix/client/v3"
      headers: {Authorization: "Bearer {token}"}
      prepare:
        - post: /register
          json: {password: "{run}", auth: {type: m.login.dummy}}
          capture: {token: $.access_token}
        - {post: /createRoom, json: {}, for_each: key, capture: {room: $.room_id}}
      operations:
        insert:
          put: "/rooms/{room}/send/m.room.message/{id}"
          json: {msgtype: m.text, body: "{value}"}
          capture: {event: $.event_id}
        remove: {put: "/rooms/{room}/redact/{event}/{id}", json: {}}
        elements:
          get: "/rooms/{room}/messages?dir=f&limit=100"
          values: "$.chunk[*].content.body"
          next: {token: $.end, query: from}

faults:
  - {at: 10s, for: 2s, inject: {kill: {nodes: all}}}

checks:
  - erasure: {within: 2s}
  - lost-writes: {wait: 5s}
  - recovery: {within: 1m, from: heal}
