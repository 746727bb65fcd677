# yaml-language-server: $schema=../scenario.schema.json
#
# A push provider answers 429 inside HTTPS, and then loses its answers. Needs Docker:
#
#   scenarios/images/build patroni
#   firedrill run scenarios/https/push-provider.yaml
#
# It fails with each defect of the API: set DEFECT to no-wait or no-idempotency-key.
name: push-provider
description: An API that calls its provider over HTTPS respects Retry-After, and sends each push once.
target:
  docker: {compose: compose.yaml, ports: {client: {api: 8080}}}
dependencies:
  push: {host: push.example.com, port: 443, decrypt: true, ca: provider.pem}
workload:
  model: set
  rate: 10/s
  keys: 1
  client: {http: {operations: {insert: {post: /, body: "{value}"}, elements: {get: /, values: "$[*]"}}}}
faults:
  - {at: 4s, for: 3s, inject: {dependency: {to: push, status: 429, headers: {Retry-After: 2}}}}
  - {at: 10s, for: 3s, inject: {dependency: {to: push, lose: answer}}}
recover: 3s
checks:
  - calls: {to: push, guarantee: exactly-once, idempotency_key: {header: Idempotency-Key}, retry_after: true}
