# yaml-language-server: $schema=../../scenario.schema.json
#
# THIS DRILL FAILS, as intended: with `fsync=off`, PostgreSQL loses all that the kernel has not written by itself.
#
# Needs Docker, and the image: scenarios/images/build patroni
# Run: firedrill run scenarios/power-loss/docker/postgres.yaml
# With the safe setting, it passes: set FSYNC=on in the environment.
name: postgres
description: PostgreSQL keeps all acknowledged writes in a power loss.
labels: {system: postgres, expected: fail}

target:
  docker: {compose: compose.yaml, profiles: [postgres], ports: {client: 5432}, ready: {timeout: 1m}}

workload: {client: postgres, model: set, rate: 50/s, workers: 10, keys: 5}

faults:
  - {at: 6s, for: 1s, inject: {power-loss: {nodes: all}}}

checks:
  - lost-writes

recover: 6s
