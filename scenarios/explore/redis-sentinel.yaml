# yaml-language-server: $schema=../scenario.schema.json
#
# THIS SEARCH FAILS, as intended: it finds a fault after which Redis with Sentinel has lost acknowledged writes.
#
# Needs Docker, and the image: scenarios/images/build redis
# Run: firedrill explore scenarios/explore/redis-sentinel.yaml --budget 15m --fail-fast
name: redis-sentinel
description: No fault makes Redis with Sentinel lose an acknowledged write.
labels: {system: redis, expected: fail}

target:
  docker: {compose: ../redis/compose.yaml, zone_label: dc, ports: {client: 6379, sentinel: 26379}}

workload: {client: redis, model: set, rate: 50/s, keys: 5, timeout: 500ms}

checks: [lost-writes]

recover: 15s
