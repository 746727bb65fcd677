# yaml-language-server: $schema=../scenario.schema.json
#
# Matrix Synapse is killed and started again, while subscribers poll `/sync`. They resume with their last token.
#
# Needs PostgreSQL (Debian: postgresql), and Synapse on the PATH. Run it from the root of the repository:
#
#   python3 -m venv target/synapse && . target/synapse/bin/activate && pip install matrix-synapse psycopg2-binary
#   firedrill run scenarios/matrix/sync-restart.yaml
#
# An answer has only the last 10 events of a room. If subscribers stay away for longer, Synapse announces a gap, and the
# drill fails:
#
#   firedrill run scenarios/matrix/sync-restart.yaml --set 'workload.reconnect={backoff: 30s, jitter: 0%}'
name: sync-restart
description: Matrix Synapse delivers every acknowledged message through /sync, without a gap, across a crash.
labels: {system: matrix}

requires: [synapse_homeserver, psql]

target:
  local:
    groups:
      synapse:
        command: [scenarios/matrix/synapse, "{data}", "{listen.client}", "{peers.database}"]
        ready: {timeout: 90s}
      database:
        ports: [sql]
        command: [scenarios/matrix/postgres, "{data}", "{listen.sql}", asynchronous]

workload:
  model: messages
  rate: 3/s
  keys: 2                       # rooms
  subscribers: 2                # for each room
  timeout: 3s
  reconnect: {max_backoff: 500ms}
  client:
    http:
      url: "http://{address}/_matrix/client/v3"
      headers: {Authorization: "Bearer {token}"}
      prepare:
        - post: /register
          json: {password: "{run}", auth: {type: m.login.dummy}}
          capture: {token: $.access_token}
        - post: /createRoom
          json: {preset: public_chat, room_alias_name: "room{key}"}
          for_each: key
          capture: {room: $.room_id}
      publish:
        put: "/rooms/{room}/send/m.room.message/{id}"
        json: {msgtype: m.text, body: "{value}"}
      subscribe: {get: "/sync?timeout=3000"}
      receive:
        value: "$.rooms.join['{room}'].timeline.events[*].content.body"
        cursor: $.next_batch
        query: since
      gap: "$.rooms.join['{room}'].timeline.limited"

faults:
  - {at: 8s, for: 2s, inject: {kill: {nodes: synapse}}}

checks:
  - delivery: {guarantee: at-least-once, order: publisher, within: 5s, announced_gaps: 0}
  - reconnect: {within: 60s, from: heal}
