# yaml-language-server: $schema=../../scenario.schema.json
#
# The restore runs on this machine, and firedrill copies its `{data}` into the volume.
#
# Needs Docker, and the image: scenarios/images/build redis
# Run: firedrill run scenarios/disaster-recovery/docker/redis.yaml
name: redis
description: Redis is restored after the loss of its volume.
labels: {system: redis}

target:
  docker: {compose: compose.yaml, profiles: [redis], ports: {client: 6379}}

workload: {client: redis, model: set, rate: 50/s, keys: 10}

backup:
  run: [sh, -c, "redis-cli save && install -m 644 dump.rdb {backups}/"]
  in: all
  every: 4s

faults:
  - at: 11s
    inject:
      disaster:
        nodes: all
        restore: [../restore.sh, "{backups}", "{data}"]

checks:
  - data-loss: {at_most: 8s}
  - recovery: {within: 1m}

recover: 5s
