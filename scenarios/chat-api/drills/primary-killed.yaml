# yaml-language-server: $schema=../../scenario.schema.json
extends: base.yaml
name: primary-killed
description: A standby replaces the database's primary, and has every message.
labels: {tier: nightly}
faults: [{at: 5s, for: 35s, heal_when: recovered, inject: {kill: {nodes: db/leader}}}]
checks:
  - recovery: {within: 30s}
  - redundancy: {group: db, within: 60s}
