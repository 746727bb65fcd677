# yaml-language-server: $schema=../../scenario.schema.json
extends: base.yaml
description: The database keeps accepting messages without one of its standbys.
labels: {tier: nightly}
faults: [{at: 5s, for: 20s, inject: {kill: {nodes: db/follower}}}]
checks:
  - recovery: {within: 15s}
  - redundancy: {group: db, within: 60s}
