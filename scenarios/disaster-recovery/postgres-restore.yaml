# yaml-language-server: $schema=../scenario.schema.json
#
# PostgreSQL loses its disk, and is restored from a base backup and the WAL archive. It archives every 2 s, so it loses
# about that much.
#
# Needs PostgreSQL (Debian: postgresql). Run it from the root of the repository:
#   firedrill run scenarios/disaster-recovery/postgres-restore.yaml
name: postgres-restore
description: PostgreSQL is restored from its base backup and its WAL archive.
labels: {system: postgres}

requires: [psql]

target:
  local:
    nodes: {db: dc1}
    command: [scenarios/disaster-recovery/postgres, server, "{data}", "{listen.client}", "{backups}"]
    ports: [client]
    ready: {timeout: 1m}

workload: {client: postgres, model: set, rate: 50/s, keys: 5}

backup: {run: [./postgres, backup, "{nodes.db.client}", "{backups}"]}

faults:
  - at: 20s
    inject:
      disaster: {nodes: all, restore: [./postgres, restore, "{backups}", "{data}"]}

checks:
  - data-loss: {at_most: 8s}    # the recovery point objective
  - recovery: {within: 1m}      # the recovery time objective
  - set
