# yaml-language-server: $schema=../scenario.schema.json
#
# The chat application loses dc1. The team's runbook moves it to dc2, lets dc1 rejoin, and then switches back.
# docs/failover.md explains it. Needs Docker:
#
#   scenarios/images/build patroni
#   firedrill run scenarios/datacenters/failover.yaml
name: failover
description: The runbook brings the chat back in dc2 within 15 s, and the way back loses nothing.
labels: {system: chat}

target:
  docker:
    compose: compose.yaml
    zone_label: zone
    ports: {client: {lb: 80}}
    groups: {api: [api1, api2], db: [db1, db2]}
groups:
  db: {port: 5432, client: {postgres: {user: drill}}}
workload:
  model: set
  rate: 20/s
  keys: 5
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}

faults:
  - at: 8s
    for: 20s
    inject: {datacenter-loss: {zone: dc1, how: dark}}
    failover:
      - {name: decide, wait: 3s}
      - {name: fence, stop: db1}
      - {name: promote, in: db2, run: [pg_ctl, promote], until: [ops, is-primary]}
      - {name: point dc2 at db2, in: api2, run: [ops, use, db2]}
    failback:
      - {name: point dc1 at db2, in: api1, run: [ops, use, db2]}
      - {name: rewind, in: db1, run: [ops, follow, db2]}
      - {start: db1, in: db1, until: [ops, is-following], timeout: 1m}
  - after: previous
    inject:
      switchover:
        moves: db/leader
        steps:
          - {stop: db2}
          - {name: promote, in: db1, run: [pg_ctl, promote]}
          - {name: point all at db1, in: api/all, run: [ops, use, db1]}
          - {name: follow, in: db2, run: [ops, follow, db1]}
          - {start: db2}

checks:
  - recovery: {within: 15s}
  - data-loss: {at_most: 5s}
  - redundancy: {group: db, within: 30s}
