# yaml-language-server: $schema=../scenario.schema.json
#
# The runbook moves the name chat.test from dc1 to dc2, and users follow when their resolvers do. `own-names` gives
# firedrill its own /etc/hosts. Needs Docker on this machine. Run it from the root of the repository:
#
#   scenarios/images/build patroni
#   scenarios/datacenters/own-names firedrill run scenarios/datacenters/dns.yaml
#
# With a long TTL, the drill fails: --set workload.dns_cache=40s
name: dns
description: All users follow the name to dc2 within 15 s.
labels: {system: chat}

target:
  docker:
    compose: compose.yaml
    zone_label: zone
    ports: {client: {api1: 8080, api2: 8080}}
initialize:
  - run: [scenarios/datacenters/own-names, --point, chat.test, "{nodes.api1.client.host}"]
workload:
  model: set
  rate: 20/s
  keys: 5
  dns_cache: 5s
  client:
    http:
      url: http://chat.test:8080
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}

faults:
  - at: 5s
    for: 25s
    inject: {datacenter-loss: {zone: dc1, how: dark}}
    failover:
      - {name: fence, stop: [db1, api1]}
      - {name: promote, in: db2, run: [pg_ctl, promote], until: [ops, is-primary]}
      - {name: point dc2 at db2, in: api2, run: [ops, use, db2]}
      - {name: move the name, run: [scenarios/datacenters/own-names, --point, chat.test, "{nodes.api2.client.host}"]}

checks:
  - recovery: {within: 15s}
