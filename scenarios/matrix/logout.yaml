# yaml-language-server: $schema=../scenario.schema.json
#
# Tokens that were logged out stay invalid, and the others valid, when Synapse and its database are killed.
#
# Needs the same as primary-lost.yaml. Run: firedrill run scenarios/matrix/logout.yaml
name: logout
description: Matrix Synapse never accepts a token after its logout.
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
  model: access
  rate: 10/s
  timeout: 3s
  client:
    http:
      url: "http://{address}/_matrix/client/v3"
      operations:
        grant:
          post: /register
          json: {username: "{name}", password: "{password}", auth: {type: m.login.dummy}}
          capture: {token: $.access_token}
        use: {get: /account/whoami, headers: {Authorization: "Bearer {token}"}}
        revoke: {post: /logout, json: {}, headers: {Authorization: "Bearer {token}"}}

faults:
  - {at: 15s, for: 2s, inject: {kill: {nodes: all}}}

checks:
  - revocation: {within: 2s}
  - recovery: {within: 1m, from: heal}
