# yaml-language-server: $schema=../scenario.schema.json
#
# The leader's datacenter is cut off from the others, but clients still reach every member. The old leader has lost its
# majority and must stop answering. The other members elect a new leader.
#
# Needs Docker, and the image: scenarios/images/build etcd
# Run: firedrill run scenarios/etcd/leader-datacenter-cut.yaml
extends: base.yaml
description: An etcd leader that is cut off with its datacenter answers nobody, and its successor has every write.

faults:
  # Clients reach both sides, so a stale read from an isolated member is detected.
  - {at: 5s, for: 15s, inject: {datacenter-partition: {zone: leader, clients: everywhere}}}

checks:
  # A client of an isolated member times out once, then switches to the next member.
  - recovery: {within: 15s, from: heal}
  - availability: {at_least: 30%}

recover: 20s
blast_radius: {nodes: 2, zones: 1}
