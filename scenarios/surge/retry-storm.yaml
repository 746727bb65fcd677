# yaml-language-server: $schema=../scenario.schema.json
#
# THIS DRILL FAILS, as intended. The server can answer 50 requests per second, and gets 20. A short surge fills its
# queue, so requests time out, and their retries keep it overloaded after the surge has ended.
#
# Needs Python. Run it from the root of the repository: firedrill run scenarios/surge/retry-storm.yaml
# With a queue of at most 10 requests, it passes: --set target.local.command.4=10
name: retry-storm
description: A server recovers after a surge, although its clients retry.
labels: {expected: fail}

requires: [python3]

target:
  local:
    nodes: {web: dc1}
    command: [python3, scenarios/surge/server.py, "{listen.client.host}", "{listen.client.port}", "0"]
    ports: [client]

workload:
  client: http
  model: requests
  rate: 20/s
  retries: {max: 3, backoff: 100ms}

faults:
  - {at: 5s, for: 4s, inject: {surge: {factor: 5}}}

checks:
  - recovery: {within: 10s, from: heal}
