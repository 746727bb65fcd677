# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended: the second version of the chat API stores messages in a format that the first one
# cannot read. Each version works alone, so only the phase `mixed` has errors.
# With the same format, it passes: --set faults.0.inject.deploy.env.FORMAT=1
#
# Needs Docker:
#
#   scenarios/images/build etcd patroni
#   firedrill run scenarios/chat-api/new-format.yaml
name: chat-new-format
description: Users can read their messages during a release.
labels: {expected: fail}
target:
  docker:
    compose: [compose.yaml, compose-draining.yaml]
    ports: {client: {lb: 80}}
    groups: {api: [api1, api2]}
workload:
  model: set
  rate: 50/s
  keys: 5
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
faults:
  - {at: 10s, inject: {deploy: {group: api, env: {FORMAT: "2"}, pause: 10s, rollback: false}}}
checks:
  - lost-writes: {wait: 5s}
  - availability: {at_least: 99.5%, when: faulted}
