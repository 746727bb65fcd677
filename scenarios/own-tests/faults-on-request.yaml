# yaml-language-server: $schema=../scenario.schema.json
#
# Run it from the root of the repository. docs/own-tests.md explains it.
name: faults-on-request
description: Faults hit the tests of a pytest suite, and spare its fixtures.
requires: [pytest, redis-server]

target:
  local:
    nodes: {db: dc1}
    ports: [client]
    command: [redis-server, --appendonly, "yes", --dir, "{data}",
              --bind, "{listen.client.host}", --port, "{listen.client.port}"]
tests:
  - name: orders
    run: [pytest, -q, --tb=short, -p, firedrill, -p, "no:cacheprovider", --junitxml=reports/orders.xml,
          scenarios/own-tests/orders_suite.py]
    faults: on-request
    junit: reports/orders.xml
faults:
  - {every: 1s..2s, for: 300ms..600ms, inject: {kill: {nodes: db}}}
