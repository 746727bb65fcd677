# yaml-language-server: $schema=../scenario.schema.json
#
# A scenario without faults: `firedrill explore` chooses them. The demo store survives all, unless you switch on a bug:
#
#   firedrill explore scenarios/explore/store.yaml --budget 5m --jobs 4 --set 'target.local.bugs=[lost-fsync]'
name: store
description: No fault makes the demo store lose, repeat or hide a message.

target:
  local: {zones: {dc1: 1, dc2: 1, dc3: 1}}

workload: {client: store, model: log, rate: 100/s, keys: 3}

checks: [log, linearizable]

# The store elects a leader within a second, so short trials are enough.
explore: {for: 1s..4s}
recover: 4s
