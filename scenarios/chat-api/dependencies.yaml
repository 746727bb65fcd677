# yaml-language-server: $schema=../scenario.schema.json
#
# The services that a chat API calls get slow, answer with errors, and lose their answers. Needs Docker:
#
#   scenarios/images/build patroni
#   firedrill run scenarios/chat-api/dependencies.yaml
#
# It fails with each defect of the API: set DEFECT to no-timeout, endless-retries, no-retry or no-idempotency-key.
name: dependencies
description: A chat API stays fast and notifies once for each message, whatever the services that it calls do.
target:
  docker:
    compose: compose-dependencies.yaml
    ports: {client: {api: 8080}}
dependencies:
  sms: {host: sms.example.com, port: 443}
  push: {group: push-gateway, port: 8080}
  users: {group: users, port: 8080}
workload:
  model: set
  rate: 15/s
  keys: 5
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}, status: 201}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
faults:
  - {at: 5s, for: 3s, inject: {dependency: {to: sms, from: api/all, latency: 5s}}}
  - {at: 9s, for: 3s, inject: {dependency: {to: users, latency: 700ms}}}
  - {at: 13s, for: 3s, inject: {dependency: {to: users, path: /v1/profile, status: 503}}}
  - {at: 17s, for: 3s, inject: {dependency: {to: push, status: 429, headers: {Retry-After: 2}}}}
  - {at: 24s, for: 3s, inject: {dependency: {to: push, lose: answer}}}
recover: 3s
checks:
  - latency: {of: insert, p99: 600ms}
  - calls: {to: users, at_most: 3x}
  - calls: {to: push, guarantee: exactly-once, idempotency_key: {header: Idempotency-Key}, retry_after: true}
