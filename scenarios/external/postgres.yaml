# yaml-language-server: $schema=../scenario.schema.json
#
# A database that firedrill does not run fails over, and its name moves to the new primary. docs/external.md explains
# it. Needs PostgreSQL, openssl and user namespaces. Run it from the root of the repository:
#
#   scenarios/external/provider firedrill run scenarios/external/postgres.yaml
#
# If the standby lags, the drill fails: LAG=3 scenarios/external/provider firedrill run ...
name: postgres
description: The provider's failover loses no write, and takes at most 15 s.
labels: {system: postgres}

target:
  external:
    nodes: {db: "db.test:25432"}

workload:
  client: {postgres: {user: drill, tls: {ca: external-db/first/server.crt}}}
  model: set
  rate: 20/s

faults:
  - at: 5s
    inject:
      switchover:
        steps: [{run: [scenarios/external/provider, fail-over], until: [scenarios/external/provider, has-moved]}]

checks: [lost-writes, {recovery: {within: 15s}}]
