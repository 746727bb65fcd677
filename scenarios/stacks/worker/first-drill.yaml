# A first drill of this system: the groups that matter most each lose one member.
#
#   firedrill plan FILE     shows which faults the drill would inject, where and when
#   firedrill try FILE      sends each request without a fault, and shows its answer
#   firedrill run FILE      runs the drill, checks the results, and writes a report
#
# `firedrill new drills/ --from SOURCE` writes stricter drills, which also test each failover.
name: first-drill
description: A Celery worker reconnects to its broker. The drill is as `firedrill new` writes it.

target:
  docker:
    # The drill uses a copy of this project, and removes it.
    compose: compose.yaml
    # The port to which the users connect.
    ports: {client: {api: 8000}}

# A group's client finds its leader and its replicas.
groups:
  redis: {port: 6379, client: redis}

# The load. See `firedrill list clients`.
workload:
  rate: 20/s
  timeout: 10s                  # how long the clients of your users wait
  # The drill passes only if the request below uses these databases.
  reaches: [redis]
  model: requests
  client:
    http:
      # CHECK: this path is a guess, because nothing names one.
      # Replace it with a request that uses the whole system. Its status must be 2xx.
      requests: [{get: "/"}]
  # To ask whether acknowledged writes are lost, use `new --api`, or these lines and `lost-writes`:
  # model: set
  # client:
  #   http:
  #     operations:
  #       insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}}
  #       elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}

# Your own tests can run under the faults, too:
# tests: [{run: [pytest], repeat: true}]

# See `firedrill list faults`. With `silent: true`, a node dies like a machine, and closes no connection.
faults:
  - {at: 5s, for: 3s, inject: {kill: {nodes: api/one}}}
  - {at: 15s, for: 3s, inject: {kill: {nodes: redis/one}}}
  - {at: 25s, for: 3s, inject: {kill: {nodes: worker/one}}}
  - {at: 35s, for: 3s, inject: {kill: {nodes: api/one, silent: true}}}
  - {at: 45s, for: 3s, inject: {kill: {nodes: redis/one, silent: true}}}
  - {at: 55s, for: 3s, inject: {kill: {nodes: worker/one, silent: true}}}

# Each fault waits until the system has recovered from the one before.
steady_state: {before: each}
blast_radius: {nodes: 1}

# See `firedrill list checks`.
checks:
  - recovery: {within: 15s, from: heal}   # without `from`: during the fault
