# yaml-language-server: $schema=../scenario.schema.json
#
# Patroni hands the role of the primary to a standby, as before a maintenance. It needs the same as
# chat-primary-lost.yaml:
#
#   firedrill run scenarios/chat-api/switchover.yaml
#   firedrill run scenarios/chat-api/switchover.yaml --target kubernetes
name: switchover
description: A planned switchover of PostgreSQL loses no message.
target:
  docker:
    compose: compose.yaml
    ports: {client: {lb: 80}}
    groups: {api: [api1, api2], db: [pg1, pg2, pg3]}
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
  - at: 10s
    inject:
      switchover:
        moves: db/leader
        steps:
          - name: ask Patroni
            in: db/leader
            run: [curl, --silent, --fail-with-body, --json, '{"leader": "{name}"}', "localhost:8008/switchover"]
checks:
  - lost-writes: {wait: 5s}
  - recovery: {within: 20s}
  - redundancy: {group: db, within: 60s}

targets:
  - kubernetes:
      namespace: default
      groups: {api: {deployment: api}, db: {statefulset: pg}, etcd: {deployment: etcd}}
      service: lb
      agent_image: firedrill/agent:0.2.0
