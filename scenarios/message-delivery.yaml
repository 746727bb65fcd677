# yaml-language-server: $schema=scenario.schema.json
#
# A follower and then the leader are killed while 50 subscribers listen on 5 channels. Their subscribers connect to the
# other nodes, and resume after their last message.
#
# Run: firedrill run scenarios/message-delivery.yaml
#
# With a bug in the store, a resumed subscription skips messages, and the drill fails:
#
#   firedrill run scenarios/message-delivery.yaml --set 'target.local.bugs=[resume-skips]'
name: message-delivery
description: Every acknowledged message reaches every subscriber once and in order, although nodes die.

# Three nodes of firedrill's embedded store, as local processes. Nothing to install.
target:
  local: {zones: {dc1: 1, dc2: 1, dc3: 1}}

workload:
  client: store
  model: messages
  rate: 100/s
  keys: 5               # channels
  subscribers: 10       # for each channel

faults:
  - {at: 4s, for: 6s, inject: {kill: {nodes: follower}}}
  - {at: 13s, for: 6s, inject: {kill: {nodes: leader}}}
recover: 7s

checks:
  - delivery: {guarantee: exactly-once, order: publisher, within: 3s}
  - reconnect: {within: 5s}

blast_radius: {nodes: 1}
