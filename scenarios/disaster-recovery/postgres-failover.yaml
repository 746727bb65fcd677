# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended. WAL archiving works on the first primary, but is off on the standby. All is well after
# the failover, until the restore: it ends where the first primary died. Matrix.org had such a gap in September 2025.
#
# Needs PostgreSQL (Debian: postgresql). Run it from the root of the repository:
#   firedrill run scenarios/disaster-recovery/postgres-failover.yaml
# With archiving on the standby, it passes: --set target.local.env.STANDBY_ARCHIVES=on
name: postgres-failover
description: PostgreSQL can still be restored after a failover.
labels: {system: postgres, expected: fail}

requires: [psql]

target:
  local:
    nodes: {primary: dc1, standby: dc2}
    command: [scenarios/disaster-recovery/postgres, server, "{data}", "{listen.client}", "{backups}"]
    env: {ROLE: "{name}", PRIMARY: "{nodes.primary.client}", STANDBY_ARCHIVES: "off"}
    ports: [client]
    ready: {timeout: 1m}

workload: {client: postgres, model: set, rate: 50/s, keys: 5}

backup: {run: [./postgres, backup, "{nodes.primary.client}", "{backups}"]}

faults:
  - {at: 15s, for: 30s, inject: {kill: {nodes: primary}}}
  - at: 35s
    inject:
      disaster: {nodes: standby, restore: [./postgres, restore, "{backups}", "{data}"]}

checks:
  - data-loss: {at_most: 8s}
  - recovery: {within: 20s}
