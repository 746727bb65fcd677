# yaml-language-server: $schema=../scenario.schema.json
#
# The chat application has users near each of its two datacenters, and loses dc1. docs/regions.md explains it.
#
#   scenarios/images/build patroni
#   firedrill run scenarios/datacenters/regions.yaml
#
# If dc2 secretly uses a service in dc1, the drill fails, also for the west: USERS_OF_DC2=users1 firedrill run ...
name: regions
description: The users of both regions are served again within 10 s after the loss of dc1.
labels: {system: chat}

target:
  docker:
    compose: [compose.yaml, compose-regions.yaml]
    zone_label: zone
    ports: {client: {api1: 8080, api2: 8080}}
links:
  - {between: [dc1, dc2], latency: 20ms}
workload:
  model: set
  rate: 20/s
  keys: 5
  regions: {east: [dc1, dc2], west: [dc2, dc1]}
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}

faults:
  - at: 5s
    for: 20s
    inject: {datacenter-loss: {zone: dc1, how: dark}}
    failover:
      - {name: fence, stop: [db1, api1]}
      - {name: promote, in: db2, run: [pg_ctl, promote], until: [ops, is-primary]}
      - {name: point dc2 at db2, in: api2, run: [ops, use, db2]}

checks:
  - recovery: {within: 10s}
  - availability: {at_least: 70%, region: west}
  - data-loss: {at_most: 2s}
