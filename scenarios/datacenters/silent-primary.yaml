# yaml-language-server: $schema=../scenario.schema.json
#
# An API server loses the datacenter of its database, and must move to the standby. No packet tells it so: only the
# time-outs of its driver, psycopg2, end the wait.
#
#   scenarios/images/build patroni
#   firedrill run scenarios/datacenters/silent-primary.yaml
#
# With the driver's defaults, the drill fails, although `how: kill` would pass: TIMEOUTS= firedrill run ...
name: silent-primary
description: The API leaves a database that has gone silent within 12 s.
labels: {system: postgres}

target:
  docker: {compose: compose-reader.yaml, zone_label: zone, ports: {client: {api: 8080}}}
workload: {client: http, model: requests, rate: 20/s}
faults:
  - {at: 5s, for: 15s, inject: {datacenter-loss: {zone: dc1, how: dark}}}
checks:
  - recovery: {within: 12s}
