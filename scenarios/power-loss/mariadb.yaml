# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: with `innodb_flush_log_at_trx_commit=2`, MariaDB syncs its log once a second.
#
# Needs root, and MariaDB (Debian: mariadb-server). Run it from the root of the repository:
#   firedrill run scenarios/power-loss/mariadb.yaml
# With the safe setting, it passes: --set target.local.env.FLUSH_LOG=1
name: mariadb
description: MariaDB keeps all acknowledged writes in a power loss.
labels: {system: mariadb, expected: fail}

requires: [mariadb-install-db]

target:
  local:
    nodes: {db: dc1}
    command: [scenarios/power-loss/mariadb, "{data}", "{listen.client}"]
    env: {FLUSH_LOG: "2"}
    ports: [client]
    ready: {timeout: 1m}

workload: {client: {mysql: {user: root}}, model: set, rate: 50/s, workers: 10, keys: 5}

faults:
  - {at: 6s, for: 1s, inject: {power-loss: {nodes: all}}}

checks:
  - lost-writes

recover: 6s
