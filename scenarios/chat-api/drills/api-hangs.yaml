# yaml-language-server: $schema=../../scenario.schema.json
extends: base.yaml
description: Users hardly notice an API server that hangs.
labels: {tier: pr}
faults: [{at: 5s, for: 12s, inject: {pause: {nodes: api/one}}}]
checks: [availability: {at_least: 99%}]
known_failure: {check: availability, reason: the proxy uses a hanging server until three health checks have timed out}
