# yaml-language-server: $schema=../scenario.schema.json
#
# The push server ntfy is killed and started again. Its subscribers read a stream of JSON lines, and resume after the
# id of their last message.
#
# Needs ntfy on the PATH (conda-forge: ntfy).
#
#   firedrill run scenarios/ntfy/killed.yaml
#
# By default, ntfy has its messages only in memory. Users who are offline during the crash lose theirs, and the drill
# fails:
#
#   firedrill run scenarios/ntfy/killed.yaml --set target.local.command.3=--cache-file=
name: killed
description: ntfy keeps the messages of offline users across a crash.
labels: {system: ntfy}

requires: [ntfy]

target:
  local:
    nodes: {ntfy: dc1}
    ports: [client]
    command: [ntfy, serve, "--listen-http={listen.client}", "--cache-file={data}/cache.db",
              --visitor-request-limit-exempt-hosts=127.0.0.0/8]

workload:
  model: messages
  rate: 20/s
  keys: 2               # topics
  subscribers: 3        # for each topic
  client:
    http:
      publish: {post: "/{run}-{key}", body: "{value}"}
      subscribe: {get: "/{run}-{key}/json"}
      receive: {value: $.message, cursor: $.id, query: since}
      history: {get: "/{run}-{key}/json?poll=1&since=all"}

faults:
  - {at: 5s, for: 2s, inject: {kill: {nodes: ntfy}}}

checks:
  # A new message can overtake those that a returning subscriber has missed.
  - delivery: {guarantee: at-least-once, order: none, within: 5s}
  - reconnect: {within: 10s, from: heal}
