# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: with `appendfsync everysec`, Redis loses up to a second of acknowledged writes.
#
# Needs root, and Redis (Debian: redis-server).
# Run: firedrill run scenarios/power-loss/redis.yaml
# With the safe setting, it passes: --set target.local.env.APPENDFSYNC=always
name: redis
description: Redis keeps all acknowledged writes in a power loss.
labels: {system: redis, expected: fail}

requires: [redis-server]

target:
  local:
    nodes: {db: dc1}
    command: [sh, -c, 'exec redis-server --appendonly yes --appendfsync "$APPENDFSYNC" "$@"', redis-server,
              --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}"]
    env: {APPENDFSYNC: everysec}
    ports: [client]

workload: {client: redis, model: set, rate: 100/s, keys: 5}

faults:
  - {at: 6s, for: 1s, inject: {power-loss: {nodes: all}}}

checks:
  - lost-writes

recover: 3s
