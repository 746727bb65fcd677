# yaml-language-server: $schema=../scenario.schema.json
#
# The push gateway of Matrix Synapse answers with errors, and then loses its answers. Synapse repeats each notification
# with the same `event_id`, by which a gateway can tell repetitions.
#
# Needs PostgreSQL (Debian: postgresql), and Synapse on the PATH. Run it from the root of the repository:
#
#   python3 -m venv target/synapse && . target/synapse/bin/activate && pip install matrix-synapse psycopg2-binary
#   firedrill run scenarios/matrix/pusher.yaml
name: pusher
description: Matrix Synapse sends one notification for each message, although its push gateway fails.
labels: {system: matrix}

requires: [synapse_homeserver, psql, python3]

target:
  local:
    groups:
      synapse:
        command: [scenarios/matrix/synapse, "{data}", "{listen.client}", "{peers.database}"]
        env: {http_proxy: "http://{peers.gateway}"}   # leads push.example.com to the gateway
        ready: {timeout: 90s}
      database:
        ports: [sql]
        command: [scenarios/matrix/postgres, "{data}", "{listen.sql}", asynchronous]
      gateway:
        ports: [http]
        command: [python3, scenarios/chat-api/provider.py, "{listen.http}"]
dependencies:
  push: {group: gateway}

workload:
  model: set
  rate: 3/s
  keys: 1
  timeout: 3s
  client:
    http:
      url: "http://{address}/_matrix/client/v3"
      headers: {Authorization: "Bearer {token}"}
      prepare:
        - post: /register
          json: {password: "{run}", auth: {type: m.login.dummy}}
          capture: {receiver: $.access_token}
        - post: /register
          json: {password: "{run}", auth: {type: m.login.dummy}}
          capture: {token: $.access_token}
        - {post: /createRoom, json: {preset: public_chat}, for_each: key, capture: {room: $.room_id}}
        - {post: "/join/{room}", json: {}, for_each: key, headers: {Authorization: "Bearer {receiver}"}}
        - post: /pushers/set
          headers: {Authorization: "Bearer {receiver}"}
          json:
            kind: http
            app_id: drill
            pushkey: drill
            app_display_name: drill
            device_display_name: drill
            lang: en
            data: {url: "http://push.example.com/_matrix/push/v1/notify"}
      operations:
        insert: {put: "/rooms/{room}/send/m.room.message/{id}", json: {msgtype: m.text, body: "{value}"}}
        elements:
          get: "/rooms/{room}/messages?dir=f&limit=100"
          values: "$.chunk[*].content.body"
          next: {token: $.end, query: from}

faults:
  - {at: 8s, for: 4s, inject: {dependency: {to: push, status: 503}}}
  - {at: 25s, for: 4s, inject: {dependency: {to: push, lose: answer}}}

checks:
  - calls: {to: push, guarantee: exactly-once, idempotency_key: {json: notification.event_id}, within: 20s}
