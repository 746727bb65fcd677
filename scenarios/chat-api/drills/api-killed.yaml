# yaml-language-server: $schema=../../scenario.schema.json
extends: base.yaml
description: The other API server takes over from one that crashes.
labels: {tier: pr}
faults: [{at: 5s, for: 15s, inject: {kill: {nodes: api/one}}}]
checks: [recovery: {within: 10s}]
