# yaml-language-server: $schema=../../scenario.schema.json
#
# THIS DRILL FAILS, as intended: with `appendfsync everysec`, Redis loses up to a second of acknowledged writes.
#
# Needs Docker, and the image: scenarios/images/build redis
# Run: firedrill run scenarios/power-loss/docker/redis.yaml
# With the safe setting, it passes: set APPENDFSYNC=always in the environment.
name: redis
description: Redis keeps all acknowledged writes in a power loss.
labels: {system: redis, expected: fail}

target:
  docker: {compose: compose.yaml, profiles: [redis], ports: {client: 6379}}

workload: {client: redis, model: set, rate: 100/s, keys: 5}

faults:
  - {at: 6s, for: 1s, inject: {power-loss: {nodes: all}}}

checks:
  - lost-writes

recover: 3s
