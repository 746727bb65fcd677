# yaml-language-server: $schema=../scenario.schema.json
#
# A replica of MariaDB is killed, and later its primary. Nothing promotes a replica, so clients wait for the primary.
#
# Needs Debian's package mariadb-server. The path of the command is relative to the working directory, so run this from
# the folder that contains `scenarios`:
#
#   firedrill run scenarios/mariadb/servers-killed.yaml
name: servers-killed
description: MariaDB loses no acknowledged write in a crash, and its replicas catch up.
labels: {system: mariadb}

requires: [mariadb-install-db]

target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    command: [scenarios/mariadb/server, "{index}", "{listen.client.host}", "{listen.client.port}", "{data}", "{peers}"]
    ports: [client]
    peers: "{address.client}"
    ready: {timeout: 60s}

workload:
  client: {mysql: {user: drill, password: drill-password}}
  model: set
  rate: 50/s
  keys: 5

faults:
  - {at: 5s, for: 3s, inject: {kill: {nodes: follower}}}
  - {at: 18s, for: 3s, inject: {kill: {nodes: leader}}}

checks:
  - lost-writes
  - convergence                   # each replica has the primary's rows
  - recovery: {within: 30s, from: heal}
  - redundancy: {within: 30s}     # both threads of each replica run, and it has caught up

blast_radius: {nodes: 1}
