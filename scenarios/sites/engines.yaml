# yaml-language-server: $schema=../scenario.schema.json
#
# The chat application runs on two Docker hosts behind NAT, and loses the one with its primary. docs/sites.md explains
# it. As root, from the root of the repository:
#
#   tests/lab/with-sites docker docker firedrill run scenarios/sites/engines.yaml
name: engines
description: The runbook brings the chat back on the other Docker host within 15 s, and then returns it.
labels: {system: chat}

target:
  sites:
    east:
      docker: {engine: "unix:///dev/shm/sites/east/docker.sock", project: chat, ports: {client: {api: 8080}}}
      gateways: ["198.19.0.11:5432"]
    west:
      docker: {engine: "unix:///dev/shm/sites/west/docker.sock", project: chat, ports: {client: {api: 8080}}}
      gateways: ["198.19.0.12:5432"]
groups:
  db: {port: 5432, client: {postgres: {user: drill}}}
links:
  - {between: [east, west], latency: 20ms}
workload:
  model: set
  rate: 20/s
  keys: 5
  regions: {east: [east, west], west: [west, east]}
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}

faults:
  - at: 5s
    for: 20s
    inject: {datacenter-loss: {zone: east, how: dark}}
    failover:
      - {name: fence, stop: [east-api, east-db]}
      - {name: promote, in: west-db, run: [pg_ctl, promote], until: [ops, is-primary]}
      - {name: point west at its database, in: west-api, run: [ops, use, db]}
    failback:
      - {name: rewind, in: east-db, run: [ops, follow, 198.19.0.12]}
      - {start: east-db, in: east-db, until: [ops, is-following], timeout: 1m}
  - after: previous
    inject:
      switchover:
        moves: db/leader
        steps:
          - {stop: west-db}
          - {name: promote, in: east-db, run: [pg_ctl, promote]}
          - {name: point west at east, in: west-api, run: [ops, use, 198.19.0.11]}
          - {name: follow, in: west-db, run: [ops, follow, 198.19.0.11]}
          - {start: west-db, in: west-db, until: [ops, is-following], timeout: 1m}
          - {start: east-api}

checks:
  - recovery: {within: 15s}
  - data-loss: {at_most: 2s}
