# yaml-language-server: $schema=../scenario.schema.json
#
# The leader's data disk is full for 15 s. etcd exits when it cannot write, and Docker restarts it until there is space
# again. The other members elect a new leader, and no acknowledged write is lost.
#
# Needs Docker, and the image: scenarios/images/build etcd
# Run: firedrill run scenarios/etcd/disk-full.yaml
extends: base.yaml
description: An etcd leader whose disk is full gives way to another, and comes back with every write.

target: {docker: {compose: compose-small-disks.yaml, services: [n1, n2, n3, n4, n5]}}
workload: {rate: 100/s}

faults:
  - {at: 5s, for: 15s, inject: {disk-full: {nodes: leader, path: /var/lib/etcd}}}

checks:
  - recovery: {within: 15s, from: heal}
  - availability: {at_least: 50%}
  # etcd exits by itself when the disk is full. This check counts each of these exits.
  - node-deaths: {at_most: 20}

recover: 30s
blast_radius: {nodes: 1, zones: 1}
