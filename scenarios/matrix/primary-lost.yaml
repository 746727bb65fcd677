# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: Matrix Synapse loses messages that it has acknowledged. Its PostgreSQL primary is cut
# off from an asynchronous standby, and dies 4 s later. The standby is promoted, without the messages of those seconds.
#
# Needs PostgreSQL (Debian: postgresql), and Synapse on the PATH. Run it from the root of the repository:
#
#   python3 -m venv target/synapse && . target/synapse/bin/activate && pip install matrix-synapse psycopg2-binary
#   firedrill run scenarios/matrix/primary-lost.yaml
#
# With a synchronous standby, Synapse acknowledges nothing during the cut, and the drill passes:
#
#   firedrill run scenarios/matrix/primary-lost.yaml --set target.local.groups.primary.command.3=synchronous
name: primary-lost
description: Matrix Synapse keeps every acknowledged message when its database fails over.
labels: {system: matrix}

requires: [synapse_homeserver, psql]

target:
  local:
    groups:
      synapse:
        # The standby comes first, so that Synapse prefers it to the old primary once it is promoted.
        command: [scenarios/matrix/synapse, "{data}", "{listen.client}", "{peers.standby},{peers.primary}"]
        ready: {timeout: 90s}
      primary:
        ports: [sql]
        command: [scenarios/matrix/postgres, "{data}", "{listen.sql}", asynchronous]
      standby:
        ports: [sql]
        command: [scenarios/matrix/postgres, "{data}", "{listen.sql}", standby, "{peers.primary}"]
        ready: {timeout: 90s}

workload:
  model: set
  rate: 5/s
  keys: 2                       # rooms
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
        elements:
          get: "/rooms/{room}/messages?dir=f&limit=10"
          values: "$.chunk[*].content.body"
          next: {token: $.end, query: from}

faults:
  - {at: 5s, for: 10s, inject: {partition: {halves: [primary, standby]}}}
  # Synapse restarts too. Otherwise its caches would refer to the lost events, and it would answer 500 to new messages.
  - {at: 9s, for: 8s, inject: {kill: {nodes: [primary, synapse]}}}

checks:
  - lost-writes: {wait: 5s}
  - recovery: {within: 30s, from: heal}
