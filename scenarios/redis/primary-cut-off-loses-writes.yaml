# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: it shows how Redis with Sentinel loses data. The primary's datacenter is cut off from
# the others, but some clients still reach it, and it continues to acknowledge their writes. Meanwhile the other
# Sentinels promote a replica. After the heal, the old primary becomes a replica of the new one and discards its own
# data, including the acknowledged writes. The check `lost-writes` reports how many were lost and how old they are. The
# Redis option min-replicas-to-write limits the loss but does not prevent it.
#
# Needs Docker, and the image: scenarios/images/build redis
# Run: firedrill run scenarios/redis/primary-cut-off-loses-writes.yaml
name: primary-cut-off-loses-writes
description: Redis with Sentinel loses acknowledged writes when its primary is cut off.
labels: {system: redis, expected: fail}

target:
  docker: {compose: compose.yaml, zone_label: dc, ports: {client: 6379, sentinel: 26379}}

workload:
  client: redis
  model: set
  rate: 200/s
  keys: 5
  timeout: 500ms

faults:
  - {at: 5s, for: 15s, inject: {datacenter-partition: {zone: leader, clients: everywhere}}}

checks:
  - lost-writes: {at_most: 0}   # fails
  - convergence
  - recovery: {within: 30s, from: heal}

recover: 30s
blast_radius: {nodes: 1, zones: 1}
