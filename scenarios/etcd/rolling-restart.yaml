# yaml-language-server: $schema=../scenario.schema.json
#
# The members are stopped and started one after the other, as in an upgrade.
#
# Needs Docker, and the image: scenarios/images/build etcd
# Run: firedrill run scenarios/etcd/rolling-restart.yaml
extends: base.yaml
name: rolling-restart
description: A rolling restart of all five etcd members under load costs no acknowledged write.

faults:
  - {at: 5s, for: 50s, inject: {rolling-restart: {nodes: all, down: 2s, pause: 6s}}}

checks:
  - recovery: {within: 10s, from: heal}
  - availability: {at_least: 70%}

recover: 15s
blast_radius: {nodes: 1}
