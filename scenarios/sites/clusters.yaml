# yaml-language-server: $schema=../scenario.schema.json
#
# The chat application runs in two clusters behind NAT, and loses the one with its primary. docs/sites.md explains it.
# As root, from the root of the repository:
#
#   tests/lab/with-sites kubernetes kubernetes firedrill run scenarios/sites/clusters.yaml
name: clusters
description: The runbook brings the chat back in the other cluster within 15 s, and then returns it.
labels: {system: chat}

target:
  sites:
    east:
      kubernetes:
        context: east
        namespace: chat
        groups: {api: {deployment: api}, db: {statefulset: db}}
        ports: {client: {api: 8080}}
        agent_image: lab.local/firedrill:sites
      gateways: ["198.19.0.11:5432"]
    west:
      kubernetes:
        context: west
        namespace: chat
        groups: {api: {deployment: api}, db: {statefulset: db}}
        ports: {client: {api: 8080}}
        agent_image: lab.local/firedrill:sites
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
    inject: {datacenter-loss: {zone: east}}
    failover:
      - {name: fence, stop: [east-api/all, east-db/all]}
      - {name: promote, in: west-db/all, run: [pg_ctl, promote], until: [ops, is-primary]}
      - {name: point west at its database, in: west-api/all, run: [ops, use, db]}
    failback:
      # No command can run in a pod that is down, so the database rewinds itself when it starts.
      - {name: rejoin, start: east-db/all, in: east-db/all, until: [ops, is-following], timeout: 2m}
  - after: previous
    inject:
      switchover:
        moves: db/leader
        steps:
          - {stop: west-db/all}
          - {name: promote, in: east-db/all, run: [pg_ctl, promote]}
          - {name: point west at east, in: west-api/all, run: [ops, use, 198.19.0.11]}
          - {name: rejoin, start: west-db/all, in: west-db/all, until: [ops, is-following], timeout: 2m}
          - {start: east-api/all}

checks:
  - recovery: {within: 15s}
  - data-loss: {at_most: 2s}
