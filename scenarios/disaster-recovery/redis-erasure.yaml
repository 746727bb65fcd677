# yaml-language-server: $schema=../scenario.schema.json
#
# Elements that were erased after the backup stay erased, because the restore replays a log of erasures. Without that
# step, the drill FAILS: --set 'faults.0.inject.disaster.restore.1.run=["true"]'
#
# Needs Redis (Debian: redis-server). Run it from the root of the repository:
#   firedrill run scenarios/disaster-recovery/redis-erasure.yaml
name: redis-erasure
description: A restore brings back no erased data.
labels: {system: redis}

requires: [redis-server]

target:
  local:
    groups:
      db:
        command: [redis-server, --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}",
                  --repl-diskless-sync-delay, "0"]
      log:
        command: [scenarios/disaster-recovery/erasures, server, "{data}", "{listen.log}", "{peers.db}"]
        ports: [log]

workload: {client: redis, model: set, rate: 50/s, keys: 5}

backup: {run: [./backup.sh, "{backups}", "{nodes.db.client.host}", "{nodes.db.client.port}"], at: 5s}

faults:
  - at: 11s
    inject:
      disaster:
        nodes: db
        restore:
          - {name: copy the snapshot, run: [./restore.sh, "{backups}", "{data}"]}
          - {name: replay the erasures, run: [./erasures, replay, "{data}", "{nodes.log.log}"]}

checks:
  - erasure: {within: 1s}
  - data-loss: {at_most: 10s}

recover: 4s
