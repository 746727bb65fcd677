# yaml-language-server: $schema=../../scenario.schema.json
#
# The restore runs in a new container with the node's image and volumes.
#
# Needs Docker, and the image: scenarios/images/build patroni
# Run: firedrill run scenarios/disaster-recovery/docker/postgres.yaml
name: postgres
description: PostgreSQL is restored after the loss of its volume.
labels: {system: postgres}

target:
  docker: {compose: compose.yaml, profiles: [postgres], ports: {client: 5432}}

workload: {client: postgres, model: set, rate: 50/s, keys: 10}

backup:
  run: [/postgres, backup, "localhost:5432", "{backups}"]
  in: all

faults:
  - at: 20s
    inject:
      disaster:
        nodes: all
        restore: [{run: [/postgres, restore, "{backups}", "{data}"], in: all}]

checks:
  - data-loss: {at_most: 8s}
  - recovery: {within: 1m}

recover: 5s
