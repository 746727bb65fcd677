# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: Redis 8 reads the file of Redis 7, but after the rollback Redis 7 cannot read that of
# Redis 8. Without the rollback, it passes: --set faults.0.inject.deploy.rollback=false
#
# Needs Debian's redis-server, and that of conda-forge. Run it from the root of the repository:
#
#   micromamba create --prefix ./target/new-redis --channel conda-forge redis-server
#   firedrill run scenarios/deploy/redis.yaml
name: redis-upgrade
description: Redis can be upgraded and rolled back without a lost write.
labels: {system: redis, expected: fail}

requires: [redis-server, target/new-redis/bin/redis-server]

target:
  local:
    nodes: {db: dc1}
    command: [redis-server, --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}"]
    ports: [client]

workload: {client: redis, model: set, rate: 100/s, keys: 5}

faults:
  - at: 6s
    for: 6s
    inject:
      deploy:
        command: [target/new-redis/bin/redis-server,
                  --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}"]

checks:
  - lost-writes

recover: 3s
