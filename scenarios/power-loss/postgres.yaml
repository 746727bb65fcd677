# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: with `fsync=off`, PostgreSQL loses all that the kernel has not written by itself.
#
# Needs root, and PostgreSQL (Debian: postgresql). Run it from the root of the repository:
#   firedrill run scenarios/power-loss/postgres.yaml
# With the safe setting, it passes: --set target.local.env.FSYNC=on
name: postgres
description: PostgreSQL keeps all acknowledged writes in a power loss.
labels: {system: postgres, expected: fail}

requires: [psql]

target:
  local:
    nodes: {db: dc1}
    command: [scenarios/power-loss/postgres, "{data}", "{listen.client}"]
    env: {FSYNC: "off"}
    ports: [client]
    ready: {timeout: 1m}

workload: {client: postgres, model: set, rate: 50/s, workers: 10, keys: 5}

faults:
  - {at: 6s, for: 1s, inject: {power-loss: {nodes: all}}}

checks:
  - lost-writes

recover: 6s
